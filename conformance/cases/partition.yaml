area: partition
cases:
  - name: holder survives replacement of a paused leader
    clauses: [HF-2.8, HF-10.3]
    nodes: 3
    steps:
      - A: open ttl=15s
      - A: acquire orders/42 -> granted $a
      - pause leader
      - B: acquire orders/43 -> granted within=40s
      - never lost $a during=3s
      - A: check $a -> held
      - resume nodes
      - A: release $a -> ok
      - B: acquire orders/42 -> granted within=40s

  - name: leader pause does not expire sessions
    clauses: [HF-2.8, HF-2.6]
    nodes: 1
    steps:
      - A: open ttl=5s
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - pause n1 for=2s
      - never lost $a during=3s
      - A: check $a -> held
      - A: release $a -> ok
      - await $w -> granted

  - name: quorum loss fails calls but keeps locks
    clauses: [HF-10.2]
    nodes: 3
    steps:
      - A: open ttl=20s call-timeout=4s
      - A: acquire orders/42 -> granted $a
      - pause followers
      - A: try orders/43 -> unavailable within=12s
      - A: check $a -> held
      - resume nodes
      - A: acquire orders/43 -> granted within=40s
      - A: check $a -> held

  - name: stale read works without a quorum
    clauses: [HF-10.2, HF-9.1]
    nodes: 3
    steps:
      - A: open ttl=20s
      - A: acquire orders/42 -> granted $a
      - server lock orders/42 -> 1 holder
      - pause followers
      - A: read lock orders/42 stale -> lock name=orders/42
      - resume nodes
      - A: acquire orders/43 -> granted within=40s

  - name: client fails over from a disconnected node
    clauses: [HF-11.7]
    nodes: 3
    steps:
      - A: acquire orders/42 -> granted $a
      - cut A nodes=n1
      - A: acquire orders/43 -> granted
      - cut A nodes=n1,n2
      - A: acquire orders/44 -> granted
      - A: check $a -> held

  - name: client fails over from a frozen node
    clauses: [HF-11.7, HF-11.8, HF-11.1]
    nodes: 3
    steps:
      - A: open ttl=20s
      - A: acquire orders/42 -> granted $a
      - freeze A nodes=n1
      - A: acquire orders/43 -> granted within=20s
      - A: check $a -> held

  - name: event stream leaves a paused leader after a call
    clauses: [HF-11.7, HF-11.6]
    nodes: 3
    steps:
      - A: open ttl=2m
      - B: open ttl=2m
      - fault B await-leader drop-request times=1000 # no other node reports the election
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - pause leader
      - B: acquire orders/43 -> pending $other
      - A: release $a deadline=40s -> ok within=40s
      - await $other -> granted within=40s
      - await $w -> granted within=6s # counts from the acquire, so it includes the attempt timeout of 3 s
      - resume nodes

  - name: event stream leaves a paused leader after a renewal
    clauses: [HF-11.7, HF-11.1]
    nodes: 3
    steps:
      - A: open ttl=2m
      - B: open ttl=12s # renewals are sent every 4 s and time out after 2 s
      - fault B await-leader drop-request times=1000 # no other node reports the election
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - pause leader
      - A: release $a deadline=40s -> ok within=40s
      - await $w -> granted within=7s # counts from the acquire, so it includes one renewal and its timeout
      - resume nodes
