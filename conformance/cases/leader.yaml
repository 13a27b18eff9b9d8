area: leader
cases:
  - name: every node serves calls
    clauses: [HF-10.3, HF-7.1]
    nodes: 3
    steps:
      - A: open nodes=n1 follow-leader=false
      - B: open nodes=n2 follow-leader=false
      - C: open nodes=n3 follow-leader=false
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w1
      - C: acquire orders/42 -> queued $w2
      - A: release $a -> ok
      - await $w1 -> granted $b
      - B: release $b -> ok
      - await $w2 -> granted

  - name: one endpoint is sufficient
    clauses: [HF-11.7]
    nodes: 3
    steps:
      - A: open nodes=n3
      - A: acquire orders/42 -> granted

  - name: client starts with its first endpoint down
    clauses: [HF-11.7]
    nodes: 3
    steps:
      - cut A nodes=n1
      - A: acquire orders/42 -> granted $a
      - A: check $a -> held
