area: leases
cases:
  - name: session is renewed automatically
    clauses: [HF-11.1, HF-2.2]
    level: core
    steps:
      - A: open ttl=6s
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - blocked $w during=9s
      - A: check $a -> held
      - A: release $a -> ok
      - await $w -> granted

  - name: lease expires on time
    clauses: [HF-2.5, HF-2.6]
    level: core
    steps:
      - B: watch orders -> stream $s
      - start-timer
      - A: acquire orders/42 lease=5s -> granted $a
      - B: acquire orders/42 -> pending $w
      - B: sees $s -> event kind=EXPIRED grant=$a after=5s
      - await $w -> granted
      - A: check $a -> lost reason=expired

  - name: renew without a lease is a no-op
    clauses: [HF-2.5]
    steps:
      - A: acquire orders/42 -> granted $a
      - A: renew $a -> ok
      - A: check $a -> held

  - name: release after expiry does not affect the next holder
    clauses: [HF-5.3, HF-11.9]
    level: core
    steps:
      - A: acquire orders/42 lease=5s -> granted $a
      - B: acquire orders/42 -> queued $w
      - await $w -> granted $b
      - A: release $a -> ok
      - B: check $b -> held
      - server lock orders/42 -> 1 holder token=$b

  - name: lock delay applies after expiry
    clauses: [HF-4.11]
    steps:
      - B: watch orders -> stream $s
      - start-timer
      - A: acquire orders/42 lease=5s lock-delay=2s -> granted $a
      - B: acquire orders/42 -> granted $b
      - B: sees $s -> event kind=GRANTED token=$b after=7s
      - A: sees $a -> lost reason=expired
      - server lock orders/42 -> no tombstone

  - name: lock delay does not apply after release
    clauses: [HF-4.11]
    steps:
      - A: acquire orders/42 lock-delay=30s -> granted $a
      - A: release $a -> ok
      - server lock orders/42 -> no tombstone
      - B: try orders/42 -> granted

  - name: lock delay does not apply after close
    clauses: [HF-4.11, HF-11.9]
    steps:
      - A: acquire orders/42 lock-delay=30s -> granted $a
      - A: close release -> ok
      - B: try orders/42 -> granted

  - name: tombstone blocks its former owner
    clauses: [HF-4.3, HF-4.11]
    steps:
      - A: acquire orders/42 lease=5s lock-delay=60s owner=job -> granted $a
      - A: sees $a -> lost reason=expired
      - server lock orders/42 -> 1 tombstone mode=X
      - A: try orders/42 owner=job -> HELD

  - name: tombstone is reported as a blocker
    clauses: [HF-4.2, HF-4.11]
    steps:
      - A: acquire orders/42 lease=5s lock-delay=60s -> granted $a
      - A: sees $a -> lost reason=expired
      - server lock orders/42 -> 1 tombstone mode=X
      - B: acquire orders/42 wait=300ms -> WAIT_LIMIT_REACHED blocker-kind=tombstone
