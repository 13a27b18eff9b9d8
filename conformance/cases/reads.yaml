area: reads
cases:
  - name: lock shows holders and waiters
    clauses: [HF-9.1]
    level: core
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - C: read lock orders/42 -> lock holders=1 waiters=1; holder session=A token=$a grant=$a mode=X; waiter session=B position=1 mode=X
      - A: release $a -> ok
      - await $w -> granted

  - name: free lock is empty
    clauses: [HF-9.1]
    steps:
      - A: read lock orders/42 -> lock name=orders/42 holders=0 waiters=0 covered=0; no holder

  - name: held ancestor covers a name
    clauses: [HF-9.1]
    steps:
      - A: acquire orders -> granted
      - B: read lock orders/42 -> lock holders=0 covered=1

  - name: locks are listed by prefix with pagination
    clauses: [HF-9.1, HF-1.3]
    steps:
      - A: acquire orders/1 orders/2 orders/3 ordersx bills/1 -> granted
      - B: read locks orders page=1 -> lock name=orders/1; lock name=orders/2; lock name=orders/3; no lock name=ordersx; no lock name=bills/1

  - name: sessions are listed
    clauses: [HF-9.1]
    steps:
      - A: acquire orders/1 -> granted $a
      - B: acquire orders/2 -> granted $b
      - A: read sessions page=1 -> session session=A grants=1; session session=B grants=1

  - name: stale read succeeds
    clauses: [HF-9.1]
    steps:
      - A: acquire orders/42 -> granted $a
      - server lock orders/42 -> 1 holder
      - A: read lock orders/42 stale -> lock name=orders/42

  - name: explain follows the wait chain
    clauses: [HF-9.2]
    needs: [explain]
    steps:
      - A@x: acquire a -> granted $a
      - B@y: acquire b -> granted $b
      - B@y: acquire a -> queued $w1
      - C: acquire b -> queued $w2
      - A: read explain b -> waiter session=C; step distance=1 session=B kind=holder name=b; step distance=2 session=A kind=holder name=a
      - A: release $a -> ok
      - await $w1 -> granted
      - B: close release -> ok
      - await $w2 -> granted

  - name: explain is empty without waiters
    clauses: [HF-9.2]
    needs: [explain]
    steps:
      - A: acquire a -> granted
      - A: read explain a -> no waiter; no step

  - name: watch reports the lock lifecycle
    clauses: [HF-9.3]
    level: core
    steps:
      - C: watch orders -> stream $s
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - A: release $a -> ok
      - await $w -> granted $b
      - C: sees $s -> event kind=GRANTED session=A token=$a claims=orders/42:X
      - C: sees $s -> event kind=QUEUED session=B
      - C: sees $s -> event kind=RELEASED session=A grant=$a ended=RELEASED
      - C: sees $s -> event kind=GRANTED session=B token=$b

  - name: watch filters by prefix
    clauses: [HF-9.3, HF-1.3]
    steps:
      - C: watch orders -> stream $s
      - B: watch ordersx -> stream $t
      - A: acquire invoices -> granted
      - A: acquire ordersx -> granted $x
      - A: acquire orders/42 -> granted $a
      - C: sees $s -> event kind=GRANTED token=$a; 1 event kind=GRANTED
      - B: sees $t -> event kind=GRANTED token=$x; 1 event kind=GRANTED
      - A: release $a -> ok
      - C: sees $s -> event kind=RELEASED grant=$a

  - name: watch resumes after a disconnect
    clauses: [HF-9.3]
    level: core
    steps:
      - C: watch orders -> stream $s
      - cut C
      - A: acquire orders/1 -> granted $a
      - A: release $a -> ok
      - heal C
      - C: sees $s -> event kind=GRANTED token=$a
      - C: sees $s -> event kind=RELEASED grant=$a

  - name: watch resumes from a cursor
    clauses: [HF-9.3]
    steps:
      - C: watch orders -> stream $s
      - A: acquire orders/1 -> granted $a
      - C: sees $s -> event kind=GRANTED token=$a
      - A: release $a -> ok
      - A: acquire orders/2 -> granted $b
      - B: watch orders cursor=$s.cursor -> stream $t
      - B: sees $t -> event kind=RELEASED grant=$a
      - B: sees $t -> event kind=GRANTED token=$b

  - name: watch reports expiry and conversion and revocation
    clauses: [HF-9.3]
    steps:
      - C: watch orders -> stream $s
      - A: acquire orders/1 lease=5s -> granted $a
      - A: sees $a -> lost reason=expired
      - C: sees $s -> event kind=EXPIRED grant=$a ended=LEASE_EXPIRED
      - A: acquire orders/2:S -> granted $b
      - A: convert $b orders/2 X -> ok
      - C: sees $s -> event kind=CONVERTED grant=$b token=$b
      - revoke $b "enough"
      - A: sees $b -> lost reason=revoked
      - C: sees $s -> event kind=REVOKED grant=$b

  - name: watch reports deadlocks and cancellations
    clauses: [HF-9.3, HF-8.5]
    steps:
      - C: watch -> stream $s
      - A@x: acquire left -> granted
      - B@y: acquire right -> granted
      - A@x: acquire right -> queued $w
      - B@y: acquire left -> DEADLOCK_VICTIM
      - C: sees $s -> event kind=DEADLOCK
      - C: sees $s -> event kind=CANCELLED session=B outcome=DEADLOCK_VICTIM
      - A: cancel $w
      - await $w -> CANCELLED
      - C: sees $s -> event kind=CANCELLED session=A outcome=CANCELLED
