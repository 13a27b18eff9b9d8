area: hierarchy
cases:
  - name: exclusive lock blocks descendants
    clauses: [HF-3.4, HF-3.3]
    level: core
    steps:
      - A: acquire orders -> granted $a
      - B: try orders/42 -> HELD
      - B: try orders/42/lines/1:S -> HELD
      - A: release $a -> ok
      - B: try orders/42 -> granted

  - name: exclusive lock blocks ancestors
    clauses: [HF-3.3, HF-3.4]
    level: core
    steps:
      - A: acquire orders/42 -> granted $a
      - B: try orders -> HELD
      - B: try orders:S -> HELD
      - A: release $a -> ok
      - B: try orders -> granted

  - name: sibling names are independent
    clauses: [HF-3.4]
    level: core
    steps:
      - A: acquire orders/1 -> granted
      - B: try orders/2 -> granted
      - C: try orders/3 -> granted

  - name: shared lock admits only readers of descendants
    clauses: [HF-3.4]
    steps:
      - A: acquire orders:S -> granted
      - B: try orders/1:S -> granted
      - C: try orders/1 -> HELD

  - name: shared lock admits only readers of ancestors
    clauses: [HF-3.3]
    steps:
      - A: acquire orders/1:S -> granted
      - B: try orders:S -> granted
      - C: try orders -> HELD

  - name: string prefix is not an ancestor
    clauses: [HF-1.3]
    steps:
      - A: acquire orders/4 -> granted
      - B: try orders/42 -> granted
      - C: try order -> granted

  - name: reads show implied claims
    clauses: [HF-3.3, HF-9.1]
    steps:
      - A: acquire a/b/c -> granted
      - B: acquire a/b/d:S -> granted
      - A: read lock a -> holder session=A mode=IX implied=true; holder session=B mode=IS implied=true
      - A: read lock a/b -> 2 holder implied=true

  - name: ancestor waits for all descendants
    clauses: [HF-3.4, HF-4.3]
    steps:
      - A: acquire orders/1 -> granted $a
      - B: acquire orders/2 -> granted $b
      - C: acquire orders -> queued $w
      - A: release $a -> ok
      - blocked $w during=150ms
      - B: release $b -> ok
      - await $w -> granted

  - name: descendant does not pass a queued ancestor
    clauses: [HF-4.5, HF-3.3]
    steps:
      - A: acquire orders/1 -> granted $a
      - B: acquire orders -> queued $w
      - C: try orders/2 -> HELD
      - A: release $a -> ok
      - await $w -> granted

  - name: implied claims are released per grant
    clauses: [HF-3.3, HF-5.3]
    steps:
      - A@job: acquire orders/1 -> granted $a
      - A@job: acquire orders/2 -> granted $b
      - A: release $a -> ok
      - B: try orders -> HELD
      - A: release $b -> ok
      - B: try orders -> granted
