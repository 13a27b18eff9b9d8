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
