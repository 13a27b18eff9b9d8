area: load
cases:
  - name: concurrent acquires are batched
    clauses: [HF-11.6, HF-10.6]
    level: core
    steps:
      - A: open -> ok
      # Without this delay, about 70 calls could complete while the driver is starting 200 threads.
      - fault A acquire delay-response=20ms times=200
      - A: flood 200 bulk -> granted
      - wire A acquire -> calls max=60
      - server sessions -> 1 session grants=200

  - name: 300 waiters do not delay other calls
    clauses: [HF-10.6, HF-4.7]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: flood 300 orders/42 same -> queued
      - C: acquire bills -> granted $c within=5s
      - C: release $c -> ok within=5s
      - B: acquire bills -> granted within=5s

  - name: renewals continue with 500 waiters
    clauses: [HF-11.1]
    level: core
    steps:
      - A: acquire orders/42 -> granted $a
      - B: open ttl=9s
      - B: acquire bills -> granted $b
      - B: flood 500 orders/42 same -> queued
      - never lost $b during=12s
      - B: check $b -> held

  # 201 reads need three rounds of 1.2 s each.
  - name: reads are limited to 100 in flight
    clauses: [HF-11.12]
    steps:
      - A: open call-timeout=20s -> ok
      - fault A read delay-response=1200ms times=400
      - A: read lock orders/42 times=201 -> ok after=3600ms

  - name: pass limit prevents starvation
    clauses: [HF-4.6]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - C: flood 64 orders/42 same priority=1 -> queued
      - C: acquire orders/42 priority=1 -> queued $late
      - A: release $a -> ok
      - await $w -> granted $b
      - blocked $late during=150ms

  # One log entry removes at most 1,024 grants, so this case and the next one need the backlog.
  - name: session expiry frees 1100 grants
    clauses: [HF-2.3a]
    steps:
      - A: open ttl=12s
      - A: flood 1100 bulk -> granted
      - B: acquire bulk -> queued $w
      - kill A
      - await $w -> granted within=60s

  - name: close frees 1100 grants
    clauses: [HF-2.3a, HF-11.9]
    steps:
      - A: open -> ok
      - A: flood 1100 bulk -> granted
      - B: acquire bulk -> queued $w
      - A: close release -> ok
      - await $w -> granted within=20s
