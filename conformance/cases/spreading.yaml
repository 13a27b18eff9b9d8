area: spreading
cases:
  - name: client uses the assigned follower until the assignment ends
    clauses: [HF-11.7, HF-10.14]
    nodes: 3
    steps:
      - A: open nodes=leader,followers
      - fault A any prefer=followers times=0
      - A: acquire orders/41 -> granted $a
      - start-timer
      - A: read lock orders/41 -> lock # its response names only the leader
      - A: release $a -> ok
      - A: acquire orders/42 -> granted $b
      - wire A acquire node=leader since=timer -> calls n=0
      - wire A release node=leader -> calls n=0
      - clear-faults A
      - A: release $b -> ok
      - A: acquire orders/43 -> granted
      - wire A acquire node=leader since=timer -> calls n=1

  - name: unlisted follower is used after a probe
    clauses: [HF-11.7]
    nodes: 3
    steps:
      - A: open nodes=leader
      - fault A any prefer=followers times=0
      - A: acquire orders/41 -> granted
      - wire A read node=followers within=5s -> calls done=1 max=1 # the probe
      - wait 200ms
      - A: acquire orders/42 -> granted
      - A: acquire orders/43 -> granted
      - wire A acquire node=followers -> calls min=1

  - name: client avoids an assigned follower that has failed
    clauses: [HF-11.7]
    nodes: 3
    steps:
      - A: open nodes=leader,followers
      - fault A any prefer=followers times=0
      - A: acquire orders/41 -> granted
      - A: acquire orders/42 -> granted
      - wire A acquire node=followers -> calls n=1
      - cut A nodes=followers
      - A: acquire orders/43 -> granted
      - heal A
      - start-timer
      - A: acquire orders/44 -> granted
      - A: acquire orders/45 -> granted
      - wire A acquire node=leader since=timer -> calls n=2

  - name: assigned follower carries the client through a failover
    clauses: [HF-11.7, HF-10.3]
    nodes: 3
    steps:
      - A: open ttl=2m nodes=leader,followers
      - fault A acquire prefer=followers
      - A: acquire orders/41 -> granted
      - pause leader
      - A: acquire orders/42 deadline=40s -> granted within=40s
      - start-timer
      - A: acquire orders/43 -> granted
      - wire A acquire since=timer -> calls n=1 # it does not return to the old leader
      - resume nodes

  - name: assignment is ignored without leader following
    clauses: [HF-11.7]
    nodes: 3
    steps:
      - A: open nodes=leader follow-leader=false
      - fault A any prefer=followers times=0
      - A: acquire orders/41 -> granted
      - A: acquire orders/42 -> granted
      - wire A any node=followers -> calls n=0
