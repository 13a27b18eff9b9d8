area: scopes
cases:
  - name: task in a block does not enter its lock
    clauses: [HF-11.5, HF-5.5]
    level: core
    steps:
      - A@job: acquire orders -> granted $job
      - A: try orders inside=$job -> HELD
      - A: try orders/1 inside=$job -> HELD
      - A: acquire orders inside=$job -> SELF_DEADLOCK mentions=orders
      - A: acquire orders/1:S inside=$job wait=60s -> SELF_DEADLOCK mentions=orders
      - server lock orders -> 1 holder; no waiter
      - A: check $job -> held

  - name: task in a block does not enter an outer block
    clauses: [HF-11.5, HF-5.5]
    steps:
      - A@job: acquire orders -> granted $job
      - A@job: acquire bills -> granted $step
      - A: try orders/1 inside=$step -> HELD

  - name: task in a shared block cannot upgrade over it
    clauses: [HF-11.5, HF-5.5]
    steps:
      - A@job: acquire orders:S -> granted $job
      - A: acquire orders inside=$job -> SELF_DEADLOCK
      - A: acquire orders:S inside=$job -> granted $a
      - expect $a.token > $job.token
      - A: convert $a orders X -> SELF_DEADLOCK
      - A: check $a -> held claims=orders:S

  - name: task in a block passes a waiter that the block delays
    clauses: [HF-5.5, HF-4.4]
    steps:
      - A@job: acquire orders/1 -> granted $job
      - B: acquire orders -> queued $w
      - A: acquire orders/2 inside=$job -> granted $a
      - A: release $a -> ok
      - A: release $job -> ok
      - await $w -> granted

  - name: deadlock through tasks in blocks is detected
    clauses: [HF-11.5, HF-5.5, HF-8.1]
    level: core
    steps:
      - A@job: acquire left -> granted $a
      - B@job: acquire right -> granted $b
      - A: acquire right inside=$a -> queued $w
      - B: acquire left inside=$b -> DEADLOCK_VICTIM
      - B: release $b -> ok
      - await $w -> granted

  - name: reentrant lock enters its block one task at a time
    clauses: [HF-11.5, HF-5.4]
    level: core
    steps:
      - A@job: acquire orders -> granted $job
      - A: acquire orders inside=$job reentrant -> granted $a
      - expect $a.token = $job.token
      - A: try orders inside=$job reentrant -> HELD
      - A: acquire orders/1 inside=$job reentrant -> queued $w
      - A: release $a -> ok
      - await $w -> granted $b
      - A: release $b -> ok
      - B: try orders -> HELD

  - name: reentrant lock outside the block waits
    clauses: [HF-11.5]
    steps:
      - A@job: acquire orders reentrant -> granted $job
      - A@other: try orders reentrant -> HELD

  - name: background acquire waits for its block
    clauses: [HF-11.5]
    level: core
    steps:
      - A@job: acquire orders -> granted $job
      - A: acquire orders inside=$job background -> queued $w
      - A: release $job -> ok
      - await $w -> granted $b
      - expect $b.token > $job.token

  - name: background acquire is not part of a deadlock
    clauses: [HF-11.5, HF-8.5]
    steps:
      - A@job: acquire left -> granted $a
      - B@job: acquire right -> granted $b
      - A: acquire right inside=$a background -> queued $v
      - B@job: acquire left -> queued $w
      - A: release $a -> ok
      - await $w -> granted
      - B: release $b -> ok
      - await $v -> granted

  - name: minimum hold of a child does not block re-entry
    clauses: [HF-5.4, HF-28.1]
    steps:
      - A: acquire reports -> granted $job
      - A: acquire reports/daily parent=$job min-hold=1h -> granted $a
      - A: release $a -> ok
      - A: try reports/daily parent=$job -> HELD
      - A: try reports parent=$job -> granted

  - name: siblings exclude each other on an unrelated name
    clauses: [HF-5.4, HF-11.5]
    level: core
    steps:
      - A: acquire job -> granted $job
      - A: acquire counter parent=$job -> granted $a
      - A: try counter parent=$job -> HELD
      - A: acquire counter parent=$job -> queued $w
      - A: release $a -> ok
      - await $w -> granted $b
      - expect $b.token > $a.token

  - name: siblings exclude each other below the parent
    clauses: [HF-5.4, HF-11.5, HF-3.3]
    level: core
    steps:
      - A: acquire orders -> granted $job
      - A: acquire orders/1 parent=$job -> granted $a
      - expect $a.token > $job.token
      - A: try orders/2 parent=$job -> granted
      - A: acquire orders/1 parent=$job -> queued $w
      - B: try orders/3 -> HELD
      - A: release $a -> ok
      - await $w -> granted $b
      - expect $b.token > $a.token

  - name: siblings re-enter the parent lock one at a time
    clauses: [HF-5.4, HF-11.5]
    level: core
    steps:
      - A: acquire orders -> granted $job
      - A: acquire orders parent=$job -> granted $a
      - expect $a.token = $job.token
      - expect $a.grant != $job.grant
      - A: acquire orders parent=$job -> queued $w
      - store table $a -> accepted
      - A: release $a -> ok
      - await $w -> granted $b
      - expect $b.token = $job.token
      - A: release $b -> ok
      - store table $job -> accepted
      - B: try orders -> HELD

  - name: child upgrade waits only for its sibling
    clauses: [HF-5.4, HF-5.2]
    steps:
      - A: acquire orders -> granted $job
      - A: acquire orders/1:S parent=$job -> granted $a
      - A: acquire orders/1:S parent=$job -> granted $b
      - A: convert $a orders/1 X -> queued $w
      - A: release $b -> ok
      - await $w -> ok

  - name: child passes a waiter blocked by its parent
    clauses: [HF-5.4, HF-4.4]
    level: core
    steps:
      - A: acquire orders -> granted $job
      - B: acquire orders -> queued $w
      - A: acquire orders/1 parent=$job -> granted $a
      - A: try orders/2 parent=$job -> granted $b
      - A: release $a -> ok
      - A: release $b -> ok
      - A: try orders parent=$job -> granted $c
      - A: release $c -> ok
      - blocked $w during=150ms
      - A: release $job -> ok
      - await $w -> granted

  - name: child waits for an unrelated reader
    clauses: [HF-5.4]
    steps:
      - A: acquire orders:S -> granted $job
      - B: acquire orders:S -> granted $b
      - A: acquire orders parent=$job -> queued $w
      - B: release $b -> ok
      - await $w -> granted $a
      - expect $a.token > $b.token

  - name: grandchild does not wait for enclosing scopes
    clauses: [HF-5.4, HF-11.5]
    steps:
      - A: acquire orders -> granted $job
      - A: acquire bills parent=$job -> granted $step
      - A: try orders/1 bills/1 parent=$step -> granted
      - A: try orders/1 parent=$job -> HELD
      - A: try bills/2 parent=$job -> HELD

  - name: parent owner waits for a child
    clauses: [HF-5.4]
    steps:
      - A: acquire orders owner=main -> granted $job
      - A: acquire orders/1 parent=$job -> granted $a
      - A: acquire orders/1 owner=main -> queued $w
      - A: release $a -> ok
      - await $w -> granted

  - name: deadlock through parents is detected
    clauses: [HF-5.4, HF-8.1]
    level: core
    steps:
      - A: acquire left -> granted $a
      - B: acquire right -> granted $b
      - A: acquire right parent=$a -> queued $w
      - B: acquire left parent=$b -> DEADLOCK_VICTIM
      - B: check $b -> held
      - B: release $b -> ok
      - await $w -> granted

  - name: deadlock among siblings is detected
    clauses: [HF-5.4, HF-8.1]
    steps:
      - A: acquire orders -> granted $job
      - A: acquire orders/1 parent=$job -> granted $a
      - A: acquire orders/2 parent=$job -> granted $b
      - A: acquire orders/2 parent=$a -> queued $w
      - A: acquire orders/1 parent=$b -> DEADLOCK_VICTIM
      - A: release $b -> ok
      - await $w -> granted
      - A: check $job -> held

  - name: contending children are not a deadlock
    clauses: [HF-5.4, HF-8.5]
    steps:
      - A: acquire jobs/1 -> granted $one
      - B: acquire jobs/2 -> granted $two
      - A: acquire left parent=$one -> granted $a
      - B: acquire right parent=$two -> granted $b
      - A: acquire right parent=$one -> queued $v
      - B: acquire left parent=$two -> queued $w
      - A: release $a -> ok
      - await $w -> granted
      - B: release $b -> ok
      - await $v -> granted

  - name: explicit owner is shared between tasks
    clauses: [HF-11.5, HF-5.1]
    level: core
    steps:
      - A@one: acquire orders owner=tx -> granted $a
      - A@two: acquire orders owner=tx -> granted $b
      - expect $a.grant = $b.grant
      - wire A acquire -> calls n=1
      - A@three: try orders owner=other -> HELD
      - A@three: try orders -> HELD
      - A: release $a -> ok
      - B: try orders -> HELD
      - A: release $b -> ok
      - B: try orders -> granted

  - name: new explicit owner has no parents
    clauses: [HF-11.5]
    steps:
      - A@job: acquire orders -> granted
      - A@job: try orders owner=tx -> HELD
      - A@job: try orders/1 owner=tx -> HELD

  - name: deadlock between explicit owners is detected
    clauses: [HF-11.5, HF-8.1]
    steps:
      - A: acquire left owner=tx -> granted
      - B: acquire right owner=tx -> granted $b
      - A: acquire right owner=tx -> queued $w
      - B: acquire left owner=tx -> DEADLOCK_VICTIM cycle=2
      - B: release $b -> ok
      - await $w -> granted

  - name: child with an inherited token is lost with its parent
    clauses: [HF-11.5, HF-11.3]
    steps:
      - A: acquire orders -> granted $job
      - A: acquire orders parent=$job -> granted $a
      - A: acquire orders parent=$a -> granted $b
      - B: acquire orders -> queued $w
      - revoke $job "stop the job"
      - A: sees $job -> lost reason=revoked
      - A: sees $a -> lost
      - A: sees $b -> lost
      - await $w -> granted

  - name: child with its own token survives parent loss
    clauses: [HF-5.4, HF-11.3]
    steps:
      - A: acquire orders -> granted $job
      - A: acquire orders/1 parent=$job -> granted $a
      - revoke $job "stop the job"
      - A: sees $job -> lost reason=revoked
      - A: check $a -> held
      - B: try orders/1 -> HELD
      - B: try orders/2 -> granted

  - name: child outlives parent release
    clauses: [HF-5.4]
    steps:
      - A: acquire orders -> granted $job
      - A: acquire orders parent=$job -> granted $a
      - B: acquire orders -> queued $w
      - A: release $job -> ok
      - blocked $w during=200ms
      - A: check $a -> held
      - A: release $a -> ok
      - await $w -> granted $b
      - expect $b.token > $a.token
