area: spreading
transcripts:
  - name: client uses the assigned follower until the assignment ends
    clauses: [HF-11.7, HF-10.14]
    steps:
      - A: open nodes=n1,n2,n3
      - on acquire -> granted cluster.preferred_endpoint=@n3
      - on release -> ok cluster.preferred_endpoint=@n3
      - A: acquire orders/41 -> granted $a
      - start-timer
      - A: read lock orders/41 -> lock # its response names only the leader
      - A: release $a -> ok
      - A: acquire orders/42 -> granted $b
      - clear
      - A: release $b -> ok
      - count release node=n3 -> sent n=2
      - count acquire node=n3 -> sent n=1
      - A: acquire orders/43 -> granted
      - count acquire node=n1 -> sent n=1

  - name: unlisted follower is used after a probe
    clauses: [HF-11.7]
    steps:
      - on acquire -> granted cluster.preferred_endpoint=@n3
      - on read -> hold
      - A: acquire orders/41 -> granted
      - expect read node=n3 name=holdfast stale=true -> sent $probe
      - A: acquire orders/42 -> granted
      - count any node=n3 -> sent n=1
      - respond $probe -> ok
      - A: acquire orders/43 -> granted
      - A: acquire orders/44 -> granted
      - expect acquire claims=orders/44:X node=n3 -> sent
      - count read -> sent n=1

  - name: client avoids an assigned follower that has failed
    clauses: [HF-11.7]
    steps:
      - A: open nodes=n1,n2,n3
      - on acquire -> granted cluster.preferred_endpoint=@n3
      - A: acquire orders/41 -> granted
      - A: acquire orders/42 -> granted
      - count acquire node=n3 -> sent n=1
      - cut nodes=n2,n3
      - A: acquire orders/43 -> granted within=160ms
      - heal
      - start-timer
      - A: acquire orders/44 -> granted
      - A: acquire orders/45 -> granted
      - count acquire node=n1 -> sent n=2

  - name: assigned follower carries the client through a failover
    clauses: [HF-11.7, HF-10.3]
    steps:
      - A: open ttl=10m nodes=n1,n2,n3
      - on acquire times=1 -> granted cluster.preferred_endpoint=@n3
      - A: acquire orders/41 -> granted
      - freeze nodes=n1
      - start-timer
      - on acquire times=1 -> hold # the follower forwards it to the frozen leader
      - A: acquire orders/42 -> pending $w
      - expect acquire node=n3 -> sent $m
      - advance 1s
      - elect n2
      - respond $m -> OUTCOME_UNKNOWN
      - await $w -> granted within=1500ms
      - start-timer
      - A: acquire orders/43 -> granted
      - count acquire node=n1 -> sent n=0

  - name: assignment is ignored without leader following
    clauses: [HF-11.7]
    steps:
      - A: open follow-leader=false
      - on acquire -> granted cluster.preferred_endpoint=@n3
      - A: acquire orders/41 -> granted
      - advance 1s
      - A: acquire orders/42 -> granted
      - count any node!=n1 -> sent n=0
