area: release-requests
cases:
  - name: holder that opted in learns of a waiter
    clauses: [HF-11.27]
    steps:
      - A: acquire orders/41 -> granted $plain
      - A: acquire orders/42 notify -> granted $a release-cause=""
      - B: acquire orders/41 orders/42 -> queued $w
      - A: sees $a -> release-requested
      - A: check $a -> held release-cause=contention has-revoke-deadline=false
      - never release-requested $plain during=100ms

  - name: request arrives with the grant
    clauses: [HF-11.27]
    steps:
      - A: acquire orders/42 -> granted $a
      - A: acquire orders/42 notify -> queued $w
      - A: acquire orders/42 -> queued $later
      - A: release $a -> ok
      - await $w -> granted $b
      - A: sees $b -> release-requested

  - name: request survives a gap in the event stream
    clauses: [HF-11.27]
    steps:
      - A: acquire orders/42 lease=60s -> granted $a
      - cut A
      - request-release $a maintenance revoke-after=1h
      - fault A events error=COMPACTED
      - heal A
      - A: sees $a -> release-requested
      - A: check $a -> held release-cause=operator release-reason=maintenance has-revoke-deadline=true

  - name: freeze reports its reason and thaw grants
    clauses: [HF-11.29]
    steps:
      - A: acquire orders/41 -> granted $a
      - call AdminService/Freeze {"namespace":"NAMESPACE","prefix":"orders","reason":"migration"} -> ok
      - A: acquire orders/42 wait=0s -> SUSPENDED blocker-kind=freeze mentions=migration
      - A: acquire orders/42 wait=100ms -> SUSPENDED mentions=migration
      - A: read lock orders/42 -> lock frozen=true
      - A: acquire orders/42 -> queued $w
      - A: check $a -> held
      - call AdminService/Thaw {"namespace":"NAMESPACE","prefix":"orders"} -> ok
      - await $w -> granted

  - name: suspension is not contention
    clauses: [HF-4.14, HF-11.29]
    level: core
    steps:
      - A: acquire orders/held -> granted
      - A: acquire orders/ran min-hold=1h -> granted $ran
      - A: release $ran -> ok
      - B: acquire orders/read:S -> granted $b
      - call AdminService/Freeze {"namespace":"NAMESPACE","prefix":"orders","reason":"migration"} -> ok
      - B: try orders/42 -> SUSPENDED mentions=migration
      - B: try orders/42:S -> SUSPENDED
      - B: try orders/42 stock -> SUSPENDED
      - B: try orders/pool:1/3 -> SUSPENDED
      - B: convert $b orders/read X wait=0s -> SUSPENDED mentions=migration
      - B: convert $b orders/read X wait=1ms -> SUSPENDED mentions=migration
      - B: try orders/held -> HELD
      - B: try orders/ran -> HELD
      - B: acquire orders/42 orders/held wait=0s -> HELD blocker-kind=holder
      - B: acquire orders/held wait=1ms -> WAIT_LIMIT_REACHED
      - 'call Acquire {"namespace":"NAMESPACE","name":"orders/42"} -> ok outcome=OUTCOME_SUSPENDED'
      - 'call Acquire {"namespace":"NAMESPACE","name":"orders/42","wait":"0.001s"} -> ok outcome=OUTCOME_SUSPENDED'

  - name: retried request stays suspended
    clauses: [HF-4.14, HF-7.2]
    steps:
      - call AdminService/Freeze {"namespace":"NAMESPACE","prefix":"orders","reason":"migration"} -> ok
      - fault A acquire drop-response
      - A: try orders/42 -> SUSPENDED mentions=migration
      - wire A acquire -> calls min=2 ids=1

  - name: frozen waiter keeps its place and blocks nobody
    clauses: [HF-4.13]
    steps:
      - call AdminService/Freeze {"namespace":"NAMESPACE","prefix":"orders","reason":"migration"} -> ok
      - A: acquire orders/42 stock -> queued $first
      - B: try stock -> granted $b
      - C: acquire stock -> queued $second
      - call AdminService/Thaw {"namespace":"NAMESPACE","prefix":"orders"} -> ok
      - B: release $b -> ok
      - await $first -> granted $a
      - blocked $second during=200ms
      - A: release $a -> ok
      - await $second -> granted

  - name: frozen waiter is not part of a deadlock until the thaw
    clauses: [HF-4.13, HF-8.2]
    steps:
      - A: acquire orders/42 owner=a -> granted
      - B: acquire stock owner=b -> granted $b
      - call AdminService/Freeze {"namespace":"NAMESPACE","prefix":"orders","reason":"migration"} -> ok
      - A: acquire stock owner=a -> queued $w
      - B: acquire orders/42 owner=b -> queued $frozen
      - blocked $frozen during=200ms
      - call AdminService/Thaw {"namespace":"NAMESPACE","prefix":"orders"} -> ok
      - await $frozen -> DEADLOCK_VICTIM cycle=2
      - B: release $b -> ok
      - await $w -> granted
