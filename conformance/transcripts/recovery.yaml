area: recovery
transcripts:
  - name: client never returns to the old epoch
    clauses: [HF-11.20, HF-11.21]
    steps:
      - A: open nodes=n1,n2 ttl=10m
      - A: acquire orders/42 -> granted $a
      - count any min_epoch!= -> sent n=0
      - node n2 epoch=1
      - on read node=n1 times=1 -> NO_QUORUM
      - A: read lock bills -> no holder within=60ms
      - A: check $a -> lost reason=forked # although only a read has seen the new epoch
      - on any node=n1 min_epoch=1 -> NO_QUORUM
      - start-timer
      - A: acquire bills/1 -> granted $b within=1s
      - assert $b.session != $a.session
      - cut nodes=n2
      - A: acquire bills/2 -> pending $w
      - expect events node=n1 -> sent within=30s
      - expect acquire node=n1 -> sent within=30s
      - heal
      - await $w -> granted session=$b within=10s
      - count any min_epoch!=1 -> sent n=0

  - name: response from an earlier epoch is rejected
    clauses: [HF-11.21]
    steps:
      - node n1 epoch=1
      - A: read lock orders/42 -> ok
      - on read times=1 -> ok cluster.epoch=0 lock.holders.0.owner=old
      - A: read lock orders/42 -> no holder within=60ms
      - count read -> sent n=3

  - name: new client chooses the latest epoch
    clauses: [HF-11.22]
    steps:
      - node n2 epoch=1
      - A: open nodes=n1,n2
      - on identify node=n2 delay=240ms -> ok
      - A: acquire orders/42 -> granted after=240ms before=300ms
      - count open min_epoch!=1 -> sent n=0
      - count acquire node=n1 -> sent n=0
      - count acquire node=n2 min_epoch=1 -> sent n=1
