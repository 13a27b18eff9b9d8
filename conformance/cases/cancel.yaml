area: cancel
cases:
  - name: cancelled waiter leaves the queue
    clauses: [HF-4.9]
    level: core
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - B: cancel $w
      - await $w -> CANCELLED
      - server lock orders/42 -> no waiter
      - A: release $a -> ok
      - server lock orders/42 -> no holder

  - name: cancel after the grant is a no-op
    clauses: [HF-4.9]
    steps:
      - A: acquire orders/42 -> granted $a
      - A: cancel $a
      - A: check $a -> held
      - B: try orders/42 -> HELD

  - name: grant to an unreachable cancelled caller is released
    clauses: [HF-4.9, HF-7.5]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - freeze B
      - B: cancel $w
      - await $w -> CANCELLED
      - A: release $a -> ok
      - server lock orders/42 -> 1 holder session=B
      - heal B
      - server lock orders/42 -> no holder; no waiter
      - C: try orders/42 -> granted

  - name: cancel survives a dropped response
    clauses: [HF-4.9, HF-11.7]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - fault B cancel drop-response times=2
      - B: cancel $w
      - await $w -> CANCELLED
      - server lock orders/42 -> no waiter
      - A: release $a -> ok
      - C: try orders/42 -> granted

  - name: other waiters are unaffected
    clauses: [HF-4.9]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w1
      - B: acquire orders/42 -> queued $w2
      - B: cancel $w1
      - await $w1 -> CANCELLED
      - A: release $a -> ok
      - await $w2 -> granted

  - name: cancelled multi-lock acquire holds nothing
    clauses: [HF-4.3, HF-4.9]
    steps:
      - A: acquire orders/1 -> granted
      - B: acquire orders/1 orders/2 -> queued $w
      - B: cancel $w
      - await $w -> CANCELLED
      - server lock orders/1 -> no waiter
      - C: try orders/2 -> granted

  - name: cancelled conversion keeps the old mode
    clauses: [HF-5.2, HF-4.9]
    steps:
      - A: acquire orders/42:S -> granted $a
      - B: acquire orders/42:S -> granted $b
      - A: convert $a orders/42 X -> queued $w
      - A: cancel $w
      - await $w -> CANCELLED
      - A: check $a -> held claims=orders/42:S
      - server lock orders/42 -> 2 holder mode=S; no waiter
