area: modes
cases:
  - name: readers share a lock
    clauses: [HF-3.1]
    level: core
    steps:
      - A: acquire catalog:S -> granted $a
      - B: try catalog:S -> granted $b
      - C: try catalog:S -> granted $c
      - server lock catalog -> 3 holder mode=S
      - A: check $a -> held claims=catalog:S

  - name: writer waits for all readers
    clauses: [HF-3.1, HF-4.3]
    level: core
    steps:
      - A: acquire catalog:S -> granted $a
      - B: acquire catalog:S -> granted $b
      - C: acquire catalog -> queued $w
      - A: release $a -> ok
      - blocked $w during=150ms
      - B: release $b -> ok
      - await $w -> granted

  - name: reader does not pass a queued writer
    clauses: [HF-4.5]
    level: core
    steps:
      - A: acquire catalog:S -> granted $a
      - B: acquire catalog -> queued $w
      - C: acquire catalog:S -> queued $r
      - A: release $a -> ok
      - await $w -> granted $b
      - blocked $r during=150ms
      - B: release $b -> ok
      - await $r -> granted

  - name: queued readers are granted together
    clauses: [HF-4.3, HF-4.7]
    steps:
      - A: acquire catalog -> granted $a
      - B: acquire catalog:S -> queued $r1
      - C: acquire catalog:S -> queued $r2
      - A: release $a -> ok
      - await $r1 -> granted $b
      - await $r2 -> granted $c
      - server lock catalog -> 2 holder mode=S
      - B: check $b -> held
      - C: check $c -> held

  - name: writer excludes readers
    clauses: [HF-3.1]
    level: core
    steps:
      - A: acquire catalog -> granted
      - B: try catalog:S -> HELD

  - name: IS and IX are compatible
    clauses: [HF-3.1]
    steps:
      - A: acquire catalog:IS -> granted
      - B: try catalog:IX -> granted
      - C: try catalog:IX -> granted
      - C: try catalog:S -> HELD

  - name: SIX admits only IS
    clauses: [HF-3.1]
    steps:
      - A: acquire catalog:SIX -> granted
      - B: try catalog:IS -> granted
      - B: try catalog:S -> HELD
      - B: try catalog:IX -> HELD
      - C: try catalog:SIX -> HELD

  - name: X excludes intention modes
    clauses: [HF-3.1]
    steps:
      - A: acquire catalog -> granted
      - B: try catalog:IS -> HELD
      - B: try catalog:IX -> HELD
      - B: try catalog:SIX -> HELD

  - name: each reader gets its own token
    clauses: [HF-6.1]
    steps:
      - A: acquire catalog:S -> granted $a
      - B: acquire catalog:S -> granted $b
      - expect $b.token > $a.token

  - name: owner does not conflict with itself
    clauses: [HF-3.2]
    steps:
      - A: acquire catalog:S owner=job -> granted $a
      - A: try catalog:IX owner=job -> granted $b
      - B: try catalog:IS -> granted $c
      - C: try catalog:S -> HELD
      - A: release $b -> ok
      - C: try catalog:S -> granted
