area: shared
cases:
  - name: readers hold together
    clauses: [HF-3.1]
    level: core
    story:
      - A: acquire catalog:S -> granted $a
      - B: try catalog:S -> granted $b
      - C: try catalog:S -> granted $c
      - server lock catalog -> 3 holder mode=S
      - A: check $a -> held claims=catalog:S

  - name: a writer waits for all readers
    clauses: [HF-3.1, HF-4.3]
    level: core
    story:
      - A: acquire catalog:S -> granted $a
      - B: acquire catalog:S -> granted $b
      - C: acquire catalog -> queued $w
      - A: release $a -> ok
      - still $w during=150ms
      - B: release $b -> ok
      - await $w -> granted

  - name: a late reader does not pass a writer that waits
    clauses: [HF-4.5]
    level: core
    story:
      - A: acquire catalog:S -> granted $a
      - B: acquire catalog -> queued $w
      - C: acquire catalog:S -> queued $r
      - A: release $a -> ok
      - await $w -> granted $b
      - still $r during=150ms
      - B: release $b -> ok
      - await $r -> granted

  - name: readers that wait together are granted together
    clauses: [HF-4.3, HF-4.7]
    story:
      - A: acquire catalog -> granted $a
      - B: acquire catalog:S -> queued $r1
      - C: acquire catalog:S -> queued $r2
      - A: release $a -> ok
      - await $r1 -> granted $b
      - await $r2 -> granted $c
      - server lock catalog -> 2 holder mode=S
      - B: check $b -> held
      - C: check $c -> held

  - name: a writer keeps readers out
    clauses: [HF-3.1]
    level: core
    story:
      - A: acquire catalog -> granted
      - B: try catalog:S -> HELD

  - name: intentions to share and to write go together
    clauses: [HF-3.1]
    story:
      - A: acquire catalog:IS -> granted
      - B: try catalog:IX -> granted
      - C: try catalog:IX -> granted
      - C: try catalog:S -> HELD

  - name: shared with the intention to write lets nobody but intended readers in
    clauses: [HF-3.1]
    story:
      - A: acquire catalog:SIX -> granted
      - B: try catalog:IS -> granted
      - B: try catalog:S -> HELD
      - B: try catalog:IX -> HELD
      - C: try catalog:SIX -> HELD

  - name: nothing goes with an exclusive lock
    clauses: [HF-3.1]
    story:
      - A: acquire catalog -> granted
      - B: try catalog:IS -> HELD
      - B: try catalog:IX -> HELD
      - B: try catalog:SIX -> HELD

  - name: each reader has a token of its own
    clauses: [HF-6.1]
    story:
      - A: acquire catalog:S -> granted $a
      - B: acquire catalog:S -> granted $b
      - expect $b.token > $a.token

  - name: an owner does not conflict with itself
    clauses: [HF-3.2]
    story:
      - A: acquire catalog:S owner=job -> granted $a
      - A: try catalog:IX owner=job -> granted $b
      - B: try catalog:IS -> granted $c
      - C: try catalog:S -> HELD
      - A: release $b -> ok
      - C: try catalog:S -> granted
