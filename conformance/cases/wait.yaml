area: wait
cases:
  - name: release wakes the waiter
    clauses: [HF-4.7]
    level: core
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - blocked $w during=200ms
      - A: release $a -> ok
      - await $w -> granted $b
      - expect $b.token > $a.token

  - name: waiters are granted in arrival order
    clauses: [HF-4.5]
    level: core
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w1
      - C: acquire orders/42 -> queued $w2
      - B: acquire orders/42 -> queued $w3
      - A: release $a -> ok
      - await $w1 -> granted $b
      - blocked $w2 during=100ms
      - B: release $b -> ok
      - await $w2 -> granted $c
      - blocked $w3 during=100ms
      - C: release $c -> ok
      - await $w3 -> granted $d
      - expect $c.token > $b.token
      - expect $d.token > $c.token

  - name: wait limit expires on time
    clauses: [HF-4.1, HF-4.8]
    level: core
    steps:
      - A: acquire orders/42 -> granted
      - B: acquire orders/42 wait=600ms -> WAIT_LIMIT_REACHED after=600ms
      - server lock orders/42 -> no waiter

  - name: zero wait limit acts as try
    clauses: [HF-4.1]
    steps:
      - A: acquire orders/42 -> granted
      - B: acquire orders/42 wait=0s -> HELD

  - name: grant within the wait limit succeeds
    clauses: [HF-4.2]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 wait=20s -> queued $w
      - A: release $a -> ok
      - await $w -> granted $b
      - B: check $b -> held

  - name: timeout error lists blockers
    clauses: [HF-4.2]
    steps:
      - A: acquire orders/42 -> granted
      - B: acquire orders/42 wait=300ms -> WAIT_LIMIT_REACHED blocker-name=orders/42 blocker-kind=holder

  - name: reads report queue positions
    clauses: [HF-4.2, HF-9.1]
    steps:
      - A: acquire orders/42 -> granted
      - B: acquire orders/42 -> queued $w1
      - C: acquire orders/42 -> queued $w2
      - A: read lock orders/42 -> waiter session=B position=1; waiter session=C position=2

  - name: cancellation advances the queue
    clauses: [HF-4.3]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w1
      - C: acquire orders/42 -> queued $w2
      - B: cancel $w1
      - await $w1 -> CANCELLED
      - server lock orders/42 -> waiter session=C position=1
      - A: release $a -> ok
      - await $w2 -> granted

  - name: closed waiter does not block the queue
    clauses: [HF-4.10, HF-2.3]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w1
      - C: acquire orders/42 -> queued $w2
      - B: close -> ok
      - A: release $a -> ok
      - await $w2 -> granted

  - name: failed try leaves no waiter
    clauses: [HF-4.3]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: try orders/42 -> HELD
      - server lock orders/42 -> no waiter
      - A: release $a -> ok
      - C: try orders/42 -> granted

  - name: try does not pass a waiter
    clauses: [HF-4.5]
    steps:
      - A: acquire orders/42:S -> granted $a
      - B: acquire orders/42 -> queued $w
      - C: try orders/42:S -> HELD
      - A: release $a -> ok
      - await $w -> granted

  - name: highest priority is granted first
    clauses: [HF-4.4, HF-4.1]
    level: core
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $low
      - C: acquire orders/42 priority=10 -> queued $high
      - A: release $a -> ok
      - await $high -> granted $c
      - blocked $low during=100ms
      - C: release $c -> ok
      - await $low -> granted

  - name: negative priority is granted last
    clauses: [HF-4.4]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 priority=-5 -> queued $low
      - C: acquire orders/42 -> queued $usual
      - A: release $a -> ok
      - await $usual -> granted $c
      - blocked $low during=100ms
      - C: release $c -> ok
      - await $low -> granted

  - name: equal priorities are granted in arrival order
    clauses: [HF-4.5]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 priority=7 -> queued $w1
      - C: acquire orders/42 priority=7 -> queued $w2
      - A: release $a -> ok
      - await $w1 -> granted $b
      - blocked $w2 during=100ms
      - B: release $b -> ok
      - await $w2 -> granted

  - name: out-of-range priority is rejected
    clauses: [HF-4.1, HF-10.6]
    steps:
      - A: acquire orders/42 priority=101 -> INVALID_ARGUMENT has-field
      - A: acquire orders/42 priority=-101 -> INVALID_ARGUMENT has-field

  - name: six waiters are granted in sequence
    clauses: [HF-4.7]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w1
      - C: acquire orders/42 -> queued $w2
      - B: acquire orders/42 -> queued $w3
      - C: acquire orders/42 -> queued $w4
      - B: acquire orders/42 -> queued $w5
      - C: acquire orders/42 -> queued $w6
      - server lock orders/42 -> 6 waiter
      - A: release $a -> ok
      - await $w1 -> granted $h1
      - B: release $h1 -> ok
      - await $w2 -> granted $h2
      - C: release $h2 -> ok
      - await $w3 -> granted $h3
      - B: release $h3 -> ok
      - await $w4 -> granted $h4
      - C: release $h4 -> ok
      - await $w5 -> granted $h5
      - B: release $h5 -> ok
      - await $w6 -> granted $h6
      - expect $h6.token > $h5.token

  - name: waiting does not block other calls
    clauses: [HF-10.6, HF-11.6]
    level: core
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - B: acquire bills/1 -> granted $b
      - B: release $b -> ok
      - B: read lock orders/42 -> waiter session=B
      - A: release $a -> ok
      - await $w -> granted

  - name: multi-lock waiter needs all its locks
    clauses: [HF-4.3]
    steps:
      - A: acquire orders/1 -> granted $a
      - B: acquire orders/2 -> granted $b
      - C: acquire orders/1 orders/2 -> queued $w
      - A: release $a -> ok
      - blocked $w during=200ms
      - B: release $b -> ok
      - await $w -> granted

  - name: grant is delivered without an event stream
    clauses: [HF-11.6]
    steps:
      - freeze B streams
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - A: release $a -> ok
      - await $w -> granted $b
      - B: check $b -> held
