area: shutdown
cases:
  - name: closed client rejects acquires
    clauses: [HF-11.9]
    level: core
    steps:
      - A: acquire orders/42 -> granted
      - A: close release -> ok
      - A: try orders/43 -> CLOSED
      - A: acquire orders/43 -> CLOSED

  - name: closed client rejects reads
    clauses: [HF-11.9]
    steps:
      - A: read lock orders/42 -> no holder
      - A: close -> ok
      - A: read lock orders/42 -> CLOSED
      - A: read locks orders -> CLOSED
      - A: read sessions -> CLOSED
      - wire A read -> calls n=1

  - name: close ends a watch
    clauses: [HF-11.9, HF-9.3]
    level: core
    steps:
      - A: watch orders -> stream $s
      - A: close -> ok
      - await $s -> CLOSED

  - name: close ends an election observer
    clauses: [HF-11.9, HF-9.3]
    needs: [election]
    steps:
      - B: campaign scheduler meta=alpha -> granted $b
      - A: observe scheduler -> stream $s
      - A: sees $s -> leader value=alpha token=$b
      - A: close -> ok
      - await $s -> CLOSED

  - name: close is idempotent
    clauses: [HF-11.9]
    steps:
      - A: acquire orders/42 -> granted
      - A: close release -> ok
      - A: close -> ok

  - name: closing an unused client makes no calls
    clauses: [HF-11.9]
    steps:
      - A: open -> ok
      - A: close -> ok
      - wire A any -> calls n=0

  - name: close ends waiters
    clauses: [HF-11.9, HF-2.3]
    level: core
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - B: close -> ok
      - await $w -> CLOSED
      - server lock orders/42 -> no waiter

  - name: release is sent despite an expired deadline
    clauses: [HF-11.9]
    needs: [deadline]
    steps:
      - A: acquire orders/42 -> granted $a
      - A: release $a deadline=0s -> ok
      - server lock orders/42 -> no holder

  - name: close with the release option frees locks at once
    clauses: [HF-11.9]
    level: core
    steps:
      - A: open ttl=60s
      - A: acquire orders/42 -> granted
      - B: acquire orders/42 -> queued $w
      - A: close release -> ok
      - await $w -> granted

  - name: release after close succeeds
    clauses: [HF-11.9]
    steps:
      - A: acquire orders/42 -> granted $a
      - A: close release -> ok
      - A: release $a -> ok

  - name: new client works after another closes
    clauses: [HF-11.9, HF-2.1]
    steps:
      - A: acquire orders/42 -> granted $a
      - A: close release -> ok
      - B: acquire orders/42 -> granted $b
      - B: close release -> ok
      - C: try orders/42 -> granted

  # The waiter's result shows that the close has begun.
  - name: close waits for a held lock
    clauses: [HF-11.9]
    level: core
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire bills -> granted
      - A: acquire bills -> queued $v
      - B: acquire orders/42 -> queued $w
      - A: close timeout=60s -> pending $c
      - await $v -> CLOSED
      - server lock bills -> no waiter
      - A: try orders/43 -> CLOSED
      - blocked $c during=200ms
      - A: check $a -> held
      - server lock orders/42 -> 1 holder token=$a
      - A: release $a -> ok
      - await $c -> ok
      - await $w -> granted
      - server sessions -> no session session=A

  - name: closing client lets a holder take further locks
    clauses: [HF-11.9, HF-11.5]
    steps:
      - A: acquire orders -> granted $a
      - B: acquire bills -> granted $b
      - A: acquire bills -> queued $v
      - A: acquire bills parent=$a -> queued $w
      - A: close timeout=60s -> pending $c
      - await $v -> CLOSED
      - B: release $b -> ok
      - await $w -> granted $bills
      - A: acquire orders/1 parent=$a -> granted $order
      - A: release $order -> ok
      - A: release $a -> ok
      - blocked $c during=200ms
      - A: release $bills -> ok
      - await $c -> ok

  - name: close does not wait for a lost lock
    clauses: [HF-11.9, HF-11.3]
    steps:
      - A: acquire orders/42 -> granted $a
      - A: close timeout=10m -> pending $c
      - revoke $a "stop the job"
      - A: sees $a -> lost reason=revoked
      - await $c -> ok

  - name: close lets a lock expire after its timeout
    clauses: [HF-11.9, HF-11.3]
    level: core
    allow: [leaked-sessions]
    steps:
      - A: open ttl=60s
      - A: acquire orders/42 -> granted $a
      - A: close timeout=300ms -> ok after=300ms
      - A: sees $a -> lost reason=closed
      - A: release $a -> ok
      - wire A close -> calls n=0
      - wire A release -> calls n=0
      - B: try orders/42 -> HELD
