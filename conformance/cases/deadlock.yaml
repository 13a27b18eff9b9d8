area: deadlock
cases:
  - name: two-owner cycle is resolved
    clauses: [HF-8.2, HF-8.4]
    level: core
    steps:
      - A@x: acquire left -> granted $a
      - B@y: acquire right -> granted $b
      - A@x: acquire right -> queued $w
      - B@y: acquire left -> DEADLOCK_VICTIM cycle=2
      - B: check $b -> held
      - B: release $b -> ok
      - await $w -> granted

  - name: victim error includes the cycle
    clauses: [HF-8.4]
    steps:
      - A@x: acquire left -> granted
      - B@y: acquire right -> granted
      - A@x: acquire right -> queued $w
      - B@y: acquire left -> DEADLOCK_VICTIM cycle=2
      - A: cancel $w
      - await $w -> CANCELLED

  - name: three-owner cycle is resolved
    clauses: [HF-8.2]
    level: core
    steps:
      - A@x: acquire a -> granted
      - B@y: acquire b -> granted
      - C@z: acquire c -> granted $c
      - A@x: acquire b -> queued $w1
      - B@y: acquire c -> queued $w2
      - C@z: acquire a -> DEADLOCK_VICTIM cycle=3
      - C: release $c -> ok
      - await $w2 -> granted $b
      - B: close release -> ok
      - await $w1 -> granted

  - name: lowest priority is the victim
    clauses: [HF-8.3]
    level: core
    steps:
      - A@x: acquire left -> granted $a
      - B@y: acquire right -> granted
      - A@x: acquire right priority=-1 -> queued $w
      - B@y: acquire left -> queued $v
      - await $w -> DEADLOCK_VICTIM
      - A: release $a -> ok
      - await $v -> granted

  - name: latest arrival breaks priority ties
    clauses: [HF-8.3]
    steps:
      - A@x: acquire left -> granted $a
      - B@y: acquire right -> granted $b
      - B@y: acquire left -> queued $w
      - A@x: acquire right -> DEADLOCK_VICTIM
      - A: release $a -> ok
      - await $w -> granted

  - name: victim keeps its locks
    clauses: [HF-8.4]
    steps:
      - A@x: acquire left -> granted $a
      - B@y: acquire right -> granted $b
      - A@x: acquire right -> queued $w
      - B@y: acquire left -> DEADLOCK_VICTIM
      - B: check $b -> held
      - C: try right -> HELD
      - A: cancel $w
      - await $w -> CANCELLED

  - name: RELEASE_OWNER victim loses its locks
    clauses: [HF-8.4, HF-11.3]
    steps:
      - A@x: acquire left -> granted $a
      - B@y: acquire right -> granted $b
      - A@x: acquire right -> queued $w
      - B@y: acquire left release-owner -> DEADLOCK_VICTIM
      - await $w -> granted
      - B: sees $b -> lost reason=victim
      - B: check $b -> lost reason=victim

  - name: wait chain is not a deadlock
    clauses: [HF-8.5]
    level: core
    steps:
      - A@x: acquire a -> granted $a
      - B@y: acquire b -> granted $b
      - B@y: acquire a -> queued $w1
      - C@z: acquire b -> queued $w2
      - blocked $w1 during=500ms
      - A: release $a -> ok
      - await $w1 -> granted $b2
      - B: release $b2 -> ok
      - B: release $b -> ok
      - await $w2 -> granted

  - name: threads of one client can deadlock
    clauses: [HF-2.4, HF-8.1]
    steps:
      - A@x: acquire left -> granted $a
      - A@y: acquire right -> granted $b
      - A@x: acquire right -> queued $w
      - A@y: acquire left -> DEADLOCK_VICTIM
      - A: release $b -> ok
      - await $w -> granted

  - name: independent owners form no cycle
    clauses: [HF-2.4, HF-8.1]
    steps:
      - A: acquire left -> granted $a
      - B: acquire right -> granted $b
      - A: acquire right wait=400ms -> queued $w1
      - B: acquire left wait=400ms -> queued $w2
      - await $w1 -> WAIT_LIMIT_REACHED
      - await $w2 -> WAIT_LIMIT_REACHED

  - name: cycle across hierarchy levels is resolved
    clauses: [HF-8.1, HF-3.3]
    steps:
      - A@x: acquire orders/1 -> granted $a
      - B@y: acquire bills -> granted $b
      - A@x: acquire bills/9 -> queued $w
      - B@y: acquire orders -> DEADLOCK_VICTIM
      - B: release $b -> ok
      - await $w -> granted

  - name: cycle between unrelated owners is suspected but not resolved
    clauses: [HF-8.8]
    steps:
      - 'call SessionService/OpenSession {"namespace":"NAMESPACE","ttl":"120s"} -> ok $s'
      - 'call LockService/Acquire {"sessionId":"$s.sessionId","owner":"holder","name":"left"} -> ok outcome=OUTCOME_GRANTED'
      - 'call LockService/Execute {"sessionId":"$s.sessionId","operations":[{"acquire":{"requestId":"1","owner":"waiter","name":"left","wait":"120s"}}]} -> ok'
      - wait 10500ms
      - 'call SessionService/RenewSession {"sessionId":"$s.sessionId"} -> ok'
      - 'call AdminService/ListDeadlocks {"namespace":"NAMESPACE"} -> ok suspected.0.sessions.0.wanted.name=left'
      - server lock left -> 1 waiter
      - 'call SessionService/CloseSession {"sessionId":"$s.sessionId"} -> ok'

  - name: run helper retries after a deadlock
    clauses: [HF-11.7]
    needs: [run]
    steps:
      - A: run left right -> stepped $r
      - B@y: acquire right -> granted $b
      - B@y: acquire left priority=5 -> queued $w
      - A: proceed $r
      - await $w -> granted $b2
      - B: release $b2 -> ok
      - B: release $b -> ok
      - await $r -> ok attempts=2
      - server lock left -> no holder
      - server lock right -> no holder

  - name: run helper releases locks on return
    clauses: [HF-11.7]
    needs: [run]
    steps:
      - A: run left right -> stepped $r
      - A: proceed $r
      - await $r -> ok attempts=1
      - server lock left -> no holder
      - B: try left right -> granted

  - name: reordering the queue avoids a victim
    clauses: [HF-8.3]
    steps:
      - A@x: acquire left:S -> granted $a
      - B@y: acquire right -> granted $b
      - C@z: acquire left -> queued $w
      - A@x: acquire right:S -> queued $v
      - B@y: acquire left:S -> granted $c
      - B: release $b -> ok
      - await $v -> granted $d
      - B: release $c -> ok
      - A: release $d -> ok
      - A: release $a -> ok
      - await $w -> granted

  - name: single queue is not a deadlock
    clauses: [HF-8.5, HF-4.4]
    steps:
      - A@x: acquire a -> granted $a
      - B@y: acquire a -> queued $w1
      - C@z: acquire a -> queued $w2
      - B@q: acquire a -> queued $w3
      - A: release $a -> ok
      - await $w1 -> granted $h1
      - B: release $h1 -> ok
      - await $w2 -> granted $h2
      - C: release $h2 -> ok
      - await $w3 -> granted

  - name: deadlock is detected among 1100 held locks
    clauses: [HF-8.6]
    steps:
      - A: flood 1100 bulk -> granted
      - A@x: acquire left -> granted
      - B@y: acquire right -> granted $b
      - A@x: acquire right -> queued $w
      - B@y: acquire left -> DEADLOCK_VICTIM cycle=2
      - B: release $b -> ok
      - await $w -> granted

  # C waits for permits while it holds some, which needs a search. There is no deadlock, because A can finish.
  # The name is deep so that few waiters exhaust the search.
  - name: search that reaches its limit aborts the request without a cycle
    clauses: [HF-8.7]
    steps:
      - A: acquire p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p:2/3 -> granted
      - C: acquire p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p:1/3 owner=c -> granted $c
      - B: flood 1500 p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p:1/3 same -> queued
      - C: acquire p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p/p:2/3 owner=c -> DEADLOCK_VICTIM cycle=0 mentions="step limit"
      - C: check $c -> held
      - B: close -> ok
