area: clusters
cases:
  - name: endpoints of different clusters refuse acquires until the foreign one is gone
    clauses: [HF-11.13]
    nodes: 3
    story:
      - A: open nodes=n1,other
      - fault A identify late=1s times=2
      - A: try first -> pending $first # FORKED, unless a busy machine delays one response by 250 ms more than the other
      - still $first during=300ms
      - wire A identify within=5s -> calls done=2
      - wait 500ms
      - A: try orders/42 -> FORKED
      - wire A acquire node=other -> calls n=0
      - cut A nodes=other
      - wait 2s
      - A: try retry -> pending $retry # starts the next check
      - wait 3500ms # the probe's timeout
      - A: try orders/42 -> granted

  - name: a foreign endpoint that responds late does not affect held locks
    clauses: [HF-11.13]
    nodes: 3
    story:
      - A: open nodes=n1,other
      - freeze A nodes=other
      - A: acquire orders/42 -> granted $a
      - heal A
      - wire A identify node=other within=5s -> calls done=1
      - wait 500ms
      - A: try orders/43 -> FORKED
      - A: check $a -> held
      - A: release $a -> ok

  - name: endpoints are checked once, and unreachable ones are ignored
    clauses: [HF-11.13]
    nodes: 3
    story:
      - A: open follow-leader=false
      - freeze A nodes=n2
      - cut A nodes=n3
      - A: acquire orders/42 -> granted
      - wait 4500ms # the probe's timeout, and the interval between checks
      - A: acquire orders/43 -> granted
      - wire A identify node=n1 -> calls n=1

  - name: a wiped node does not found a second cluster while the others are down
    clauses: [HF-10.9]
    nodes: 3
    story:
      - A: open ttl=120s
      - A: acquire orders/42 -> granted $a
      - kill n2
      - kill n3
      - wipe n1
      - restart n1
      - B: open call-timeout=60s
      - B: acquire orders/42 -> pending $w
      - still $w during=3s
      - restart nodes
      - server lock orders/42 -> 1 holder token=$a; 1 waiter
      - A: release $a -> ok
      - await $w -> granted $b
      - expect $b.token > $a.token
