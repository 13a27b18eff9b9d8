area: many
cases:
  - name: two hundred acquires at once travel together
    clauses: [HF-11.6, HF-10.6]
    level: core
    story:
      - A: open -> ok
      # To start two hundred threads takes as long as some seventy quick calls.
      - fault A acquire late=20ms times=200
      - A: flood 200 bulk -> granted
      - wire A acquire -> calls most=60
      - server sessions -> 1 session grants=200

  - name: a client with many waits does not delay another
    clauses: [HF-10.6, HF-4.7]
    story:
      - A: acquire orders/42 -> granted $a
      - B: flood 300 orders/42 same -> queued
      - C: acquire bills -> granted $c within=5s
      - C: release $c -> ok within=5s
      - B: acquire bills -> granted within=5s

  - name: renewals are on time while five hundred calls wait
    clauses: [HF-11.1]
    level: core
    story:
      - A: acquire orders/42 -> granted $a
      - B: open ttl=9s
      - B: acquire bills -> granted $b
      - B: flood 500 orders/42 same -> queued
      - never lost $b during=12s
      - B: check $b -> held

  # The last one begins when two turns are over.
  - name: reads take turns, a hundred at a time
    clauses: [HF-11.12]
    story:
      - A: open call-timeout=20s -> ok
      - fault A read late=1200ms times=400
      - A: read lock orders/42 times=201 -> ok after=3600ms

  - name: a waiter is not passed for ever
    clauses: [HF-4.6]
    story:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - C: flood 64 orders/42 same priority=1 -> queued
      - C: acquire orders/42 priority=1 -> queued $late
      - A: release $a -> ok
      - await $w -> granted $b
      - still $late during=150ms

  # One batch ends 1,024 grants at most.
  - name: more locks than one batch can end go with their session, and nobody is kept waiting for long
    clauses: [HF-2.3a]
    story:
      - A: open ttl=12s
      - A: flood 1100 bulk -> granted
      - B: acquire bulk -> queued $w
      - kill A
      - await $w -> granted within=60s

  - name: closing gives more locks back than one batch can end
    clauses: [HF-2.3a, HF-11.9]
    story:
      - A: open -> ok
      - A: flood 1100 bulk -> granted
      - B: acquire bulk -> queued $w
      - A: close -> ok
      - await $w -> granted within=20s
