area: partition
cases:
  - name: a leader that stands still is replaced, and a client goes on with its lock
    clauses: [HF-2.8, HF-10.3]
    nodes: 3
    story:
      - A: open ttl=15s
      - A: acquire orders/42 -> granted $a
      - pause leader
      - B: acquire orders/43 -> granted within=40s
      - never lost $a during=3s
      - A: check $a -> held
      - resume nodes
      - A: release $a -> ok
      - B: acquire orders/42 -> granted within=40s

  - name: a leader that wakes up ends no lease because of its own sleep
    clauses: [HF-2.8, HF-2.6]
    nodes: 1
    story:
      - A: open ttl=5s
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - pause n1 for=2s
      - never lost $a during=3s
      - A: check $a -> held
      - A: release $a -> ok
      - await $w -> granted

  - name: without a quorum a call fails and nothing is lost
    clauses: [HF-10.2]
    nodes: 3
    story:
      - A: open ttl=20s call-timeout=4s
      - A: acquire orders/42 -> granted $a
      - pause followers
      - A: try orders/43 -> unavailable within=12s
      - A: check $a -> held
      - resume nodes
      - A: acquire orders/43 -> granted within=40s
      - A: check $a -> held

  - name: without a quorum a stale read still answers
    clauses: [HF-10.2, HF-9.1]
    nodes: 3
    story:
      - A: open ttl=20s
      - A: acquire orders/42 -> granted $a
      - server lock orders/42 -> 1 holder
      - pause followers
      - A: read lock orders/42 stale -> lock name=orders/42
      - resume nodes
      - A: acquire orders/43 -> granted within=40s

  - name: a client that is cut off from one node goes to another
    clauses: [HF-11.7]
    nodes: 3
    story:
      - A: acquire orders/42 -> granted $a
      - cut A nodes=n1
      - A: acquire orders/43 -> granted
      - cut A nodes=n1,n2
      - A: acquire orders/44 -> granted
      - A: check $a -> held

  - name: a client whose node swallows everything goes to another in time
    clauses: [HF-11.7, HF-11.8, HF-11.1]
    nodes: 3
    story:
      - A: open ttl=20s
      - A: acquire orders/42 -> granted $a
      - freeze A nodes=n1
      - A: acquire orders/43 -> granted within=20s
      - A: check $a -> held

  - name: a client that has left a silent leader hears of its grant elsewhere
    clauses: [HF-11.7, HF-11.6]
    nodes: 3
    story:
      - A: open ttl=2m
      - B: open ttl=2m
      - fault B await-leader lose-request times=1000 # no other node reports the election
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - pause leader
      - B: acquire orders/43 -> pending $other
      - A: release $a deadline=40s -> ok within=40s
      - await $other -> granted within=40s
      - await $w -> granted within=3s
      - resume nodes

  - name: a client that only waits leaves a silent leader at its next renewal
    clauses: [HF-11.7, HF-11.1]
    nodes: 3
    story:
      - A: open ttl=2m
      - B: open ttl=12s # a renewal is due after 4 s, and may take 2
      - fault B await-leader lose-request times=1000 # no other node reports the election
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - pause leader
      - A: release $a deadline=40s -> ok within=40s
      - await $w -> granted within=5s
      - resume nodes
