area: load
cases:
  - name: concurrent acquires share a session
    clauses: [HF-11.6, HF-10.6]
    level: core
    steps:
      - A: flood 200 bulk -> granted
      - server sessions -> 1 session grants=200

  - name: 300 waiters do not block other calls
    clauses: [HF-10.6, HF-4.7]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: flood 300 orders/42 same -> queued
      - C: acquire bills -> granted $c
      - C: release $c -> ok
      - B: acquire bills -> granted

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
      - await $w -> granted
