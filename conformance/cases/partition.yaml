area: partition
cases:
  - name: holder survives replacement of a paused leader
    clauses: [HF-2.8, HF-10.3]
    nodes: 3
    steps:
      - A: open ttl=60s
      - A: acquire orders/42 -> granted $a
      - pause leader
      - B: acquire orders/43 -> granted within=40s
      - A: check $a -> held
      - resume nodes
      - A: release $a -> ok
      - B: acquire orders/42 -> granted within=40s

  - name: leader pause does not expire sessions
    clauses: [HF-2.8, HF-2.6]
    nodes: 1
    steps:
      - 'call Acquire {"namespace":"NAMESPACE","name":"orders/42","ttl":"6s"} -> ok $a outcome=OUTCOME_GRANTED'
      - pause n1 for=7s
      - A: try orders/42 -> HELD
      - A: acquire orders/42 -> granted

  - name: quorum loss fails calls but keeps locks
    clauses: [HF-10.2]
    nodes: 3
    steps:
      - A: open ttl=60s call-timeout=4s
      - A: warm-up
      - A: acquire orders/42 -> granted $a
      - pause followers
      - A: try orders/43 -> unavailable
      - A: check $a -> held
      - resume nodes
      - A: acquire orders/43 -> granted within=40s
      - A: check $a -> held

  - name: stale read works without a quorum
    clauses: [HF-10.2, HF-9.1]
    nodes: 3
    steps:
      - A: open ttl=60s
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
      - A: open ttl=60s
      - A: acquire orders/42 -> granted $a
      - freeze A nodes=n1
      - A: acquire orders/43 -> granted
      - A: check $a -> held
