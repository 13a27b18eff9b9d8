# A slow machine can turn a hit into a miss, or retire a grant between any two steps. Only `hit` asserts that a grant
# is reused, and all later steps hold whether or not it has been retired since.
area: cached
cases:
  - name: each use has its own handle and excludes other clients
    clauses: [HF-32.9, HF-32.10, HF-32.2, HF-32.3]
    needs: [cached]
    steps:
      - A: hit orders/42 -> granted $old; granted $a
      - expect $a.token = $old.token
      - A: check $old -> released
      - A: release $old -> ok
      - B: acquire orders/42 -> queued $w
      - server lock orders/42 -> 1 holder grant=$a; no holder cached=true
      - A: check $a -> held release-cause=""
      - B: try orders/42 -> HELD
      - A: release $a -> ok
      - await $w -> granted $b
      - expect $b.token > $a.token
      - A: acquire orders/42 cached -> queued $v
      - B: release $b -> ok
      - await $v -> granted

  - name: clients take an idle lock from each other
    clauses: [HF-32.10, HF-32.13, HF-32.15, HF-32.4]
    needs: [cached]
    steps:
      - A: hit orders/42 -> granted $old; granted $a
      - A: release $a -> ok
      - B: hit orders/42 -> granted $old; granted $b
      - expect $b.token > $a.token
      - B: release $b -> ok
      - A: try orders/42 patient -> granted $c
      - expect $c.token > $b.token
      - B: hit stock bills:S -> granted $old; granted $d
      - B: release $d -> ok
      - A: acquire bills wait=1ms patient -> granted

  - name: try-acquire finds a use
    clauses: [HF-32.10, HF-32.12, HF-32.15]
    needs: [cached]
    steps:
      - A: hit orders/1 -> granted $old; granted $a
      - B: try orders/1 patient -> HELD
      - A: hit orders/2 -> granted $old; granted $b
      - B: acquire orders/2 wait=1ms patient -> WAIT_LIMIT_REACHED
      - A: hit orders/3 -> granted $old; granted $c
      - A: try orders/3 cached patient -> HELD
      - A: hit orders/4 -> granted $old; granted $d
      - A: acquire orders/4 cached wait=1ms patient -> WAIT_LIMIT_REACHED

  - name: request is repeated until a silent holder has had two seconds
    clauses: [HF-32.15, HF-32.4, HF-32.7]
    needs: [cached]
    steps:
      - 'call SessionService/OpenSession {"namespace":"NAMESPACE","ttl":"600s"} -> ok $s'
      - 'call Acquire {"sessionId":"$s.sessionId","name":"orders/42","cached":true} -> ok $x'
      - A: read lock orders/42 -> 1 holder cached=true
      - A: try orders/42 -> SUSPENDED after=2s
      - wire A acquire -> calls min-ids=2
      - 'call Renew {"sessionId":"$s.sessionId","grantId":"$x.grant.id"} -> ok'
      - A: read lock orders/42 -> 1 holder; no holder cached=true
      - A: try orders/42 -> HELD
      - 'call SessionService/CloseSession {"sessionId":"$s.sessionId"} -> ok'

  - name: upgrade and expired wait are repeated too
    clauses: [HF-32.15]
    needs: [cached]
    steps:
      - 'call SessionService/OpenSession {"namespace":"NAMESPACE","ttl":"600s"} -> ok $s'
      - 'call Acquire {"sessionId":"$s.sessionId","name":"orders/42","mode":"MODE_SHARED","cached":true} -> ok'
      - A: acquire orders/42:S -> granted $a
      - 'call Acquire {"sessionId":"$s.sessionId","owner":"other","name":"stock","cached":true} -> ok'
      - A: acquire stock wait=1ms -> pending $w
      - A: convert $a orders/42 X wait=0s -> SUSPENDED after=2s
      - await $w -> SUSPENDED after=2s
      - wire A convert -> calls min-ids=2
      - 'call SessionService/CloseSession {"sessionId":"$s.sessionId"} -> ok'

  - name: reuse ends after a second without events
    clauses: [HF-32.9, HF-32.10]
    needs: [cached]
    steps:
      - freeze A streams
      - A: hit idle -> granted $old; granted $idle
      - A: release $idle -> ok
      - A: hit busy -> granted $old; granted $busy
      - B: acquire idle -> granted
      - server lock busy -> 1 holder; no holder cached=true
      - A: release $busy -> ok
      - server lock busy -> no holder
      - A: acquire busy cached -> granted $next
      - expect $next.token > $busy.token

  - name: reuse ends during a pause
    clauses: [HF-32.9]
    needs: [cached]
    steps:
      - A: hit orders/42 -> granted $old; granted $a
      - A: release $a -> ok
      - pause A for=1s
      - A: acquire orders/42 cached -> granted $b
      - expect $b.token > $a.token

  - name: other options make an acquire ordinary
    clauses: [HF-32.8]
    needs: [cached]
    steps:
      - A: hit orders/1 meta=one -> granted $old; granted $a
      - A: release $a -> ok
      - A: acquire orders/1 cached meta=two -> granted $b
      - expect $b.token > $a.token
      - A: hit orders/2 -> granted $old; granted $a
      - A: release $a -> ok
      - A: acquire orders/2 cached lease=600s -> granted $b
      - expect $b.token > $a.token
      - A: acquire orders/3 cached priority=1 -> granted $a
      - A: release $a -> ok
      - A: acquire orders/3 cached priority=1 -> granted $b
      - expect $b.token > $a.token
      - A: acquire orders/4 cached owner=o -> granted $a
      - A: release $a -> ok
      - A: acquire orders/4 cached owner=o -> granted $b
      - expect $b.token > $a.token

  - name: local waiter reaches the server after a second
    clauses: [HF-32.12]
    needs: [cached]
    steps:
      - A: acquire orders/42 cached -> granted $a
      - A: acquire orders/42 cached -> queued $w after=990ms
      - A: release $a -> ok
      - await $w -> granted $b
      - expect $b.token > $a.token

  - name: local waiter outlives a cancelled acquire
    clauses: [HF-32.12]
    needs: [cached]
    steps:
      - B: acquire orders/42 -> granted $b
      - A: acquire orders/42 cached -> queued $first
      - A: acquire orders/42 cached -> pending $second
      - A: acquire orders/42 cached -> pending $third
      - blocked $third during=100ms
      - A: cancel $second
      - await $second -> CANCELLED
      - A: cancel $first
      - await $first -> CANCELLED
      - B: release $b -> ok
      - await $third -> granted

  - name: recall overtakes the grant
    clauses: [HF-32.10, HF-32.2]
    needs: [cached]
    steps:
      - A: acquire bills -> granted
      - B: warm-up
      - fault A acquire delay-response=300ms
      - A: acquire orders/42 cached -> pending $v
      - server lock orders/42 -> 1 holder
      - B: acquire orders/42 -> queued $w
      - await $v -> granted $a release-cause=""
      - A: release $a -> ok
      - await $w -> granted

  - name: recall survives a leader crash
    clauses: [HF-32.10, HF-32.7]
    needs: [cached]
    nodes: 3
    steps:
      - A: hit idle -> granted $old; granted $idle
      - A: hit busy -> granted $old; granted $busy
      - A: release $idle -> ok
      - A: acquire busy -> queued $w
      - kill leader
      - A: acquire idle -> granted $b
      - expect $b.token > $idle.token
      - A: release $busy -> ok
      - await $w -> granted

  - name: released handle does not follow the grant
    clauses: [HF-32.9]
    needs: [cached]
    steps:
      - A: hit orders/42:S -> granted $old; granted $a
      - set $token $old.token
      - A: convert $a orders/42 X -> ok
      - A: check $old -> released token=$token
      - A: try orders/42 parent=$old -> HELD
      - request-release $a maintenance
      - A: sees $a -> release-requested
      - revoke $a
      - A: sees $a -> lost reason=revoked
      - A: check $old -> released release-cause=""

  - name: whatever lists a use retires its grant
    clauses: [HF-32.10]
    needs: [cached]
    steps:
      - A: hit orders -> granted $old; granted $a
      - A: acquire orders/1 parent=$a -> granted $child
      - A: release $a -> ok
      - A: try orders cached -> HELD
      - A: hit stock -> granted $old; granted $b
      - A: acquire orders/1 parent=$b -> queued $w
      - A: release $b -> ok
      - A: acquire stock cached -> granted $c
      - expect $c.token > $b.token

  - name: enclosed grant outlives a use
    clauses: [HF-32.10, HF-32.11]
    needs: [cached]
    steps:
      - A@job: acquire orders:S cached -> granted $job
      - A: acquire orders inside=$job cached -> SELF_DEADLOCK
      - A: acquire orders:S inside=$job cached -> granted $a
      - expect $a.token > $job.token
      - A: release $job -> ok
      - A: acquire orders:S cached -> granted $later
      - expect $later.token > $a.token
      - A: convert $a orders X -> queued $up
      - A: release $later -> ok
      - await $up -> ok

  - name: renewal and conversion retire the grant
    clauses: [HF-32.10, HF-32.3]
    needs: [cached]
    steps:
      - A: hit orders/1 -> granted $old; granted $a
      - A: renew $a min-hold=1h -> ok
      - A: release $a -> ok
      - A: try orders/1 cached -> HELD
      - A: hit orders/2 -> granted $old; granted $b
      - A: convert $b orders/2 S -> ok
      - A: release $b -> ok
      - A: acquire orders/2 cached -> granted claims=orders/2:X

  - name: cached readers have a grant each
    clauses: [HF-32.9]
    needs: [cached]
    steps:
      - A: hit orders:S -> granted $old; granted $a
      - A: acquire orders:S cached -> granted $b
      - expect $b.grant != $a.grant
      - A: try orders parent=$b patient -> HELD
      - A: convert $a orders X -> queued $up
      - A: release $b -> ok
      - await $up -> ok
      - A: hit stock:S -> granted $old; granted $c
      - A: acquire stock:S -> granted $d
      - A: release $c -> ok
      - A: convert $d stock X -> ok

  - name: idle grant yields to its own client
    clauses: [HF-32.11, HF-32.2]
    needs: [cached]
    steps:
      - A: hit orders/1 -> granted $old; granted $a
      - A: release $a -> ok
      - A: hit orders -> granted $old; granted $a
      - A: release $a -> ok
      - A: hit orders:S -> granted $old; granted $a
      - A: release $a -> ok
      - A@job: acquire bills -> granted
      - A@job: acquire orders/2 -> granted

  - name: deadlock through a reused grant is detected
    clauses: [HF-32.11, HF-8.1, HF-8.4]
    needs: [cached]
    steps:
      - A: hit left -> granted $old; granted $a
      - B: hit right -> granted $old; granted $b
      - A: acquire right cached parent=$a -> queued $w
      - B: acquire left cached parent=$b -> DEADLOCK_VICTIM
      - B: check $b -> held
      - B: acquire left cached parent=$b release-owner -> DEADLOCK_VICTIM|LOST
      - B: sees $b -> lost reason=victim
      - await $w -> granted
      - B: try right cached -> HELD

  - name: reference to a cached grant is refused
    clauses: [HF-32.18, HF-11.47]
    needs: [cached, under]
    steps:
      - A: hit deploy -> granted $old; granted $a
      - B: under $old.grant-$old.session -> INVALID_ARGUMENT mentions="earlier use"
      # The first attempt has cleared the mark.
      - B: under $old.grant-$old.session -> INVALID_ARGUMENT mentions="earlier use"
      - A: under $old.grant-$old.session -> INVALID_ARGUMENT mentions="earlier use"
      - A: check $a -> held
      - A: release $a -> ok

  - name: inner use excludes its siblings and outlives its parent
    clauses: [HF-32.14]
    needs: [cached]
    steps:
      - A: hit orders nested -> granted $job; granted $a
      - expect $a.token = $job.token
      - A: try orders cached reentrant parent=$job -> HELD
      - A: acquire orders/1 parent=$a -> granted $child
      - A: release $child -> ok
      - A: acquire orders/1 parent=$job -> queued $w
      - A: release $a -> ok
      - await $w -> granted
      - A: hit stock nested -> granted $job; granted $b
      - A: release $job -> ok
      - A: try stock cached patient -> HELD
      - A: convert $b stock S -> ok
      - A: try stock:S cached patient -> HELD
      - A: release $b -> ok
      - A: acquire stock -> granted

  - name: deadlock through an inner use is detected
    clauses: [HF-32.14, HF-8.1]
    needs: [cached]
    steps:
      - A: hit orders nested -> granted $job; granted $a
      - A: acquire stock parent=$job -> granted $b
      - A: acquire stock parent=$a -> queued $w
      - A: acquire orders cached reentrant parent=$b -> DEADLOCK_VICTIM
      - A: release $b -> ok
      - await $w -> granted

  - name: freeze and policy apply within a second
    clauses: [HF-32.9, HF-32.1, HF-32.13]
    needs: [cached]
    secure: true
    steps:
      - A: hit frozen -> granted $old; granted $a
      - A: release $a -> ok
      - A: hit limited -> granted $old; granted $b
      - A: release $b -> ok
      - A: hit denied -> granted $old; granted $c
      - A: release $c -> ok
      - call AdminService/Freeze {"namespace":"NAMESPACE","prefix":"frozen","reason":"migration"} -> ok
      - lock-policy A limited max-hold=1h
      - allow A frozen limited
      - wait 1s
      - A: try frozen cached -> SUSPENDED mentions=migration
      - A: acquire denied cached -> PERMISSION_DENIED
      - A: acquire limited cached -> granted $d
      - expect $d.token > $b.token
      - A: release $d -> ok
      - A: acquire limited cached -> granted $e
      - expect $e.token > $d.token

  - name: audited name is not cached
    clauses: [HF-32.1, HF-32.9, HF-32.13]
    needs: [cached]
    secure: true
    steps:
      - A: hit invoices/1 -> granted $old; granted $a
      - A: release $a -> ok
      - audit A invoices
      - wait 1s
      - server lock invoices/1 -> no holder
      - A: acquire invoices/1 cached -> granted $b
      - expect $b.token > $a.token
      - server lock invoices/1 -> 1 holder grant=$b; no holder cached=true
      - A: release $b -> ok
      - A: acquire invoices/1 cached -> granted $c
      - expect $c.token > $b.token
      - A: acquire orders/1 invoices/2 cached -> granted $d
      - A: release $d -> ok
      - A: acquire orders/1 invoices/2 cached -> granted $e
      - expect $e.token > $d.token
      - A: hit orders/2 -> granted $first; granted $second

  - name: move drains overlapping cached keys
    clauses: [HF-32.10, HF-32.1, HF-30.4]
    needs: [cached]
    sharded: true
    nodes: 1
    steps:
      - A: hit orders:S -> granted $old; granted $a
      - A: hit orders/1:S -> granted $old; granted $b
      - A: release $a -> ok
      - move other start
      - A: sees $b -> release-requested
      - A: release $b -> ok
      - move other
      - A: hit orders/1:S -> granted $old; granted $c
      - expect $c.token > $b.token

  - name: close waits for uses only
    clauses: [HF-32.16, HF-32.12, HF-11.9]
    needs: [cached]
    steps:
      - A: hit idle -> granted $old; granted $idle
      - A: hit busy -> granted $old; granted $busy
      - A: release $idle -> ok
      - A: acquire busy cached -> pending $w
      - blocked $w during=50ms
      - A: close timeout=600s -> pending $close
      - await $w -> CLOSED
      - A: acquire idle cached -> CLOSED
      - server lock idle -> no holder
      - A: check $busy -> held
      - A: release $busy -> ok
      - await $close -> ok

  - name: forked child discards the cache
    clauses: [HF-32.16]
    needs: [cached]
    extra: [fork]
    allow: [leaked-sessions]
    steps:
      - A: hit orders/42 -> granted $old; granted $a
      - A: extra fork $a -> row lost=forked acquired=true
      - A: check $a -> held
      - server lock orders/42 -> 1 holder grant=$a
