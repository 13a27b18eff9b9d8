area: semaphores
cases:
  - name: permits are counted and served in order
    clauses: [HF-11.25, HF-3.5]
    steps:
      - A: acquire pool:2/3 -> granted $a claims=pool:2/3
      - B: acquire pool:1/3 -> granted $b
      - expect $b.token > $a.token
      - B: try pool:1/3 -> HELD
      - B: read lock pool -> lock permits=3 taken=3; 2 holder
      - B: acquire pool:3/3 -> queued $large
      - B: release $b -> ok
      - A: acquire pool:1/3 -> queued $small # a permit is free, but the large request came first
      - A: release $a -> ok
      - await $large -> granted $l
      - B: release $l -> ok
      - await $small -> granted

  - name: permits are not reentrant
    clauses: [HF-11.25]
    steps:
      - A: acquire pool:1/3 owner=job -> granted $a
      - A: acquire pool:1/3 owner=job -> granted $b
      - A: acquire pool:1/3 parent=$b -> granted $c
      - expect $b.token > $a.token
      - expect $c.token > $b.token
      - A: try pool:1/3 owner=job -> HELD
      - A: release $c -> ok
      - A: release $b -> ok
      - server lock pool -> lock taken=1; 1 holder token=$a

  - name: invalid permits change nothing
    clauses: [HF-11.25, HF-11.10]
    steps:
      - A: acquire pool:1/3 -> granted $a
      - A: acquire pool:1/5 -> PERMITS_MISMATCH
      - A: acquire pool:4/3 -> INVALID_ARGUMENT mentions=take
      - A: acquire other:1/2000000 -> INVALID_ARGUMENT mentions=permits
      - A: acquire other:1/0 -> PERMITS_MISMATCH
      - A: convert $a pool X -> INVALID_ARGUMENT|INVALID_MODE
      - A: check $a -> held claims=pool:1/3
      - server lock pool -> lock taken=1; no waiter

  - name: permits combine with locks
    clauses: [HF-11.25, HF-3.5]
    steps:
      - A: acquire db/pool:1/2 orders/42 -> granted $a claims=db/pool:1/2,orders/42:X
      - A: acquire db -> queued $w
      - A: drop $a db/pool -> ok claims=orders/42:X
      - await $w -> granted
      - A: try db/pool:1/2 -> HELD

  - name: retry takes permits once
    clauses: [HF-11.25, HF-7.1]
    steps:
      - A: open
      - fault A acquire drop-response
      - A: acquire pool:2/5 -> granted claims=pool:2/5
      - server lock pool -> lock taken=2

  - name: policy sets the number of permits
    clauses: [HF-11.25]
    secure: true
    steps:
      - lock-policy A pool permits=2
      - A: acquire pool:1/3 -> PERMITS_MISMATCH
      - A: acquire pool:2/0 -> granted claims=pool:2/2
      - A: try pool:1/0 -> HELD
