area: clusters
cases:
  - name: mixed endpoints block acquires until resolved
    clauses: [HF-11.13]
    nodes: 3
    steps:
      - A: open nodes=n1,other
      - fault A identify delay-response=1s times=2
      - A: try first -> pending $first # FORKED, unless a busy machine delays one response by 250 ms more than the other
      - blocked $first during=300ms
      - wire A identify within=5s -> calls done=2
      - wait 500ms
      - A: try orders/42 -> FORKED
      - wire A acquire node=other -> calls n=0
      - cut A nodes=other
      - wait 2s
      - A: try retry -> pending $retry # starts the next check
      - wait 3500ms # the probe's timeout
      - A: try orders/42 -> granted

  - name: late foreign endpoint does not affect held locks
    clauses: [HF-11.13]
    nodes: 3
    steps:
      - A: open nodes=n1,other
      - freeze A nodes=other
      - A: acquire orders/42 -> granted $a
      - heal A
      - wire A identify node=other within=5s -> calls done=1
      - wait 500ms
      - A: try orders/43 -> FORKED
      - A: check $a -> held
      - A: release $a -> ok

  - name: endpoint check runs once and skips unreachable nodes
    clauses: [HF-11.13]
    nodes: 3
    steps:
      - A: open follow-leader=false
      - freeze A nodes=n2
      - cut A nodes=n3
      - A: acquire orders/42 -> granted
      - wait 4500ms # the probe's timeout, and the interval between checks
      - A: acquire orders/43 -> granted
      - wire A identify node=n1 -> calls n=1

  - name: wiped node does not bootstrap a second cluster
    clauses: [HF-10.9]
    nodes: 3
    steps:
      - A: open ttl=120s
      - A: acquire orders/42 -> granted $a
      - kill n2
      - kill n3
      - wipe n1
      - restart n1
      - B: open call-timeout=60s
      - B: acquire orders/42 -> pending $w
      - blocked $w during=3s
      - restart nodes
      - server lock orders/42 -> 1 holder token=$a; 1 waiter
      - A: release $a -> ok
      - await $w -> granted $b
      - expect $b.token > $a.token
