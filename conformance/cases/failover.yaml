area: failover
cases:
  - name: holder survives a leader crash
    clauses: [HF-10.3, HF-10.1, HF-2.6, HF-6.1, HF-6.2, HF-6.5]
    level: core
    nodes: 3
    steps:
      - A: open ttl=2m
      - B: open ttl=2m
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - kill leader
      - A: acquire orders/43 -> granted $next within=60s
      - expect $next.token > $a.token
      - A: check $a -> held
      - server lock orders/42 within=20s -> 1 holder token=$a; 1 waiter
      - A: release $a -> ok
      - await $w -> granted $b
      - expect $b.token > $next.token

  - name: queue order survives a leader crash
    clauses: [HF-10.3, HF-7.5]
    nodes: 3
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w1
      - C: acquire orders/42 priority=3 -> queued $w2
      - kill leader
      - A: release $a deadline=60s -> ok within=60s
      - await $w2 -> granted $c
      - C: release $c -> ok
      - await $w1 -> granted

  - name: holder survives leadership transfers
    clauses: [HF-10.3]
    nodes: 3
    steps:
      - A: open ttl=2m
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - transfer leadership
      - transfer leadership
      - A: check $a -> held
      - A: release $a deadline=60s -> ok within=60s
      - await $w -> granted

  - name: client survives crashes as a restarted node rejoins the quorum
    clauses: [HF-10.1, HF-10.3, HF-11.7]
    nodes: 3
    steps:
      - A: open ttl=2m
      - A: acquire orders/42 -> granted $a
      - kill n1 # its first endpoint
      - A: acquire orders/43 -> granted $b within=60s
      - expect $b.token > $a.token
      - restart n1
      - kill n3
      - A: acquire orders/44 -> granted within=60s
      - A: check $a -> held

  - name: single node keeps its state after SIGKILL
    clauses: [HF-10.1, HF-10.2, HF-10.3, HF-6.2]
    level: core
    nodes: 1
    steps:
      - A: open ttl=2m
      - B: open ttl=2m
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - kill n1
      - restart n1
      - server lock orders/42 within=30s -> 1 holder token=$a; 1 waiter
      - A: check $a -> held
      - A: release $a deadline=60s -> ok within=60s
      - await $w -> granted $b
      - expect $b.token > $a.token

  - name: wait limit survives a restart
    clauses: [HF-7.5, HF-4.8]
    nodes: 1
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 wait=4s -> queued $w
      - kill n1
      - restart n1
      - await $w -> WAIT_LIMIT_REACHED after=4s within=60s

  - name: in-flight acquire executes once
    clauses: [HF-7.1, HF-7.3]
    nodes: 3
    steps:
      - A: acquire warm -> granted
      - fault A acquire delay-response=60s
      - A: acquire orders/42 -> pending $w
      - server lock orders/42 within=20s -> 1 holder
      - kill leader
      - await $w -> granted $a within=40s
      - server lock orders/42 within=30s -> 1 holder depth=1 token=$a
      - wire A acquire -> calls min=3 ids=2

  - name: state survives swapped node addresses
    clauses: [HF-10.8, HF-10.1]
    nodes: 3
    steps:
      - A: open ttl=2m
      - B: open ttl=2m
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - swap n1 n2
      - swap n2 n3
      - restart nodes
      - server lock orders/42 within=60s -> 1 holder token=$a; 1 waiter
      - A: release $a deadline=60s -> ok within=60s
      - await $w -> granted $b
      - expect $b.token > $a.token
