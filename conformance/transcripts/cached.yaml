area: cached
transcripts:
  - name: each use has its own handle and excludes other clients
    clauses: [HF-32.9, HF-32.10, HF-32.2, HF-32.3]
    steps:
      - A: acquire orders/42 cached -> granted $old
      - A: release $old -> ok
      - A: acquire orders/42 cached -> granted $a grant=$old token=$old
      - A: check $old -> released
      - A: release $old -> ok
      - A: check $a -> held
      - expect acquire cached=true -> sent
      - count acquire -> sent n=1
      - send $a -> release-requested
      - expect renew grant_id=$a -> sent after=10ms
      - never release-requested $a during=5s
      - A: check $a -> held release-cause=""
      - count renew -> sent n=1
      - count release -> sent n=0
      - A: release $a -> ok
      - count release grant_id=$a -> sent n=1
      - A: acquire orders/42 cached -> granted $b
      - assert $b.token > $a.token

  - name: recalled idle grant is released and its key cools off
    clauses: [HF-32.10, HF-32.13]
    steps:
      - A: acquire orders/42 cached -> granted $a
      - A: release $a -> ok
      - start-timer
      - send $a -> release-requested
      - expect release grant_id=$a -> sent
      - advance 80ms
      - A: acquire orders/42 cached -> granted $b
      - expect acquire cached=false -> sent
      - A: release $b -> ok
      - expect release grant_id=$b -> sent
      - advance 40ms
      - A: acquire orders/42 cached -> granted $c
      - expect acquire cached=true -> sent
      - A: release $c -> ok
      - send $c -> release-requested
      - expect release grant_id=$c -> sent
      - advance 180ms # the period has doubled
      - A: acquire orders/42 cached -> granted $d
      - expect acquire cached=false -> sent
      - A: release $d -> ok
      - advance 40ms
      - A: acquire orders/42 cached -> granted
      - expect acquire cached=true -> sent
      - count renew -> sent n=0

  - name: try-acquire finds a use
    clauses: [HF-32.10, HF-32.12, HF-32.15]
    steps:
      - A: acquire orders/1 cached -> granted $a
      - start-timer
      - on acquire times=2 -> SUSPENDED recalling=true
      - on acquire times=1 -> HELD
      - A: try orders/1 cached -> pending $t
      - send $a -> release-requested
      - expect renew grant_id=$a -> sent after=10ms
      - await $t -> HELD after=15ms
      - count acquire cached=false wait=0s -> sent n=3 ids=3
      - A: acquire orders/2 cached -> granted
      - start-timer
      - on acquire -> WAIT_LIMIT_REACHED
      - A: acquire orders/2 cached wait=300ms -> WAIT_LIMIT_REACHED after=300ms
      - expect acquire cached=false wait=1ms -> sent after=300ms

  - name: request is repeated until a silent holder has had two seconds
    clauses: [HF-32.15, HF-32.4]
    steps:
      - on acquire -> SUSPENDED recalling=true
      - A: try orders/42 -> pending $t
      - expect acquire -> sent
      - expect acquire -> sent after=5ms before=6ms
      - expect acquire -> sent after=15ms before=17ms
      - expect acquire -> sent after=35ms before=38ms
      - expect acquire -> sent after=75ms before=79ms
      - expect acquire -> sent after=155ms before=160ms
      - expect acquire -> sent after=235ms before=241ms
      - count acquire wait=0s -> sent n=7 ids=7
      - await $t -> SUSPENDED after=2s before=2090ms
      - clear
      - on acquire times=1 -> SUSPENDED recalling=true
      - A: try orders/42 -> granted

  - name: upgrade and expired wait are repeated too
    clauses: [HF-32.15]
    steps:
      - A: acquire orders/42:S -> granted $a
      - on convert -> SUSPENDED recalling=true
      - A: convert $a orders/42 X wait=0s -> SUSPENDED after=2s before=2090ms
      - expect convert -> sent $first
      - count convert request_id=$first -> sent n=1
      - count convert wait=0s -> sent min=29 max=31
      - on acquire times=1 -> queued
      - on acquire -> SUSPENDED recalling=true
      - start-timer
      - A: acquire stock wait=1s -> pending $w
      - expect acquire -> sent $m
      - advance 1s
      - start-timer
      - send $m -> SUSPENDED recalling=true
      - await $w -> SUSPENDED after=2s before=2090ms
      - count acquire request_id!=$m wait=1ms -> sent min=28 max=30

  - name: reuse ends after a second without events
    clauses: [HF-32.9, HF-32.10]
    steps:
      - freeze streams
      - A: acquire idle cached -> granted $old
      - A: release $old -> ok
      - A: acquire busy cached -> granted $busy
      - advance 990ms
      - A: acquire idle cached -> granted $idle grant=$old
      - A: release $idle -> ok
      - expect release grant_id=$idle -> sent after=1s
      - expect renew grant_id=$busy -> sent after=1010ms
      - A: release $busy -> ok
      - count release grant_id=$busy -> sent n=1
      - A: acquire busy cached -> granted $next
      - assert $next.token > $busy.token

  - name: reuse deadline counts from the first attempt
    clauses: [HF-32.9]
    steps:
      - on acquire times=1 delay=600ms -> reset applied
      - A: acquire orders/42 cached -> granted $a after=600ms before=660ms
      - A: release $a -> ok
      - expect release grant_id=$a -> sent after=1s

  - name: other options make an acquire ordinary
    clauses: [HF-32.8]
    steps:
      - A: acquire orders/1 cached meta=one -> granted $a
      - A: release $a -> ok
      - A: acquire orders/1 cached meta=two -> granted $b
      - assert $b.token > $a.token
      - A: acquire orders/2 cached -> granted $a
      - A: release $a -> ok
      - count acquire cached=true -> sent n=3
      - start-timer
      - A: acquire orders/2 cached lease=600s -> granted $b
      - A: release $b -> ok
      - A: acquire orders/2 cached priority=1 -> granted $b
      - A: release $b -> ok
      - A: acquire orders/2 cached owner=o -> granted $b
      - A: release $b -> ok
      - count acquire cached=false -> sent n=3
      - count release grant_id!=$a -> sent n=3

  - name: local waiter reaches the server after a second
    clauses: [HF-32.12]
    steps:
      - A: acquire orders/42 cached -> granted $a
      - start-timer
      - on acquire -> queued
      - A: acquire orders/42 cached -> pending $w
      - expect acquire cached=false -> sent $m after=1s
      - A: release $a -> ok
      - blocked $w during=100ms
      - send $m -> granted
      - await $w -> granted $b
      - assert $b.token > $a.token

  - name: local waiters take the grant in order
    clauses: [HF-32.9, HF-32.12]
    steps:
      - A: acquire orders/42 cached -> granted $a
      - A: acquire orders/42 cached -> pending $first
      - A: acquire orders/42 cached -> pending $second
      - A: release $a -> ok
      - await $first -> granted $b grant=$a
      - blocked $second during=100ms
      - A: release $b -> ok
      - await $second -> granted grant=$a
      - count acquire -> sent n=1
      - count release -> sent n=0

  - name: local waiter outlives a cancelled acquire
    clauses: [HF-32.12]
    steps:
      - on acquire -> queued
      - A: acquire orders/42 cached -> pending $first
      - expect acquire -> sent $m
      - A: acquire orders/42 cached -> pending $second
      - A: acquire orders/42 cached -> pending $third
      - blocked $third during=100ms
      - A: cancel $second
      - await $second -> CANCELLED
      - count acquire -> sent n=1
      - A: cancel $first
      - await $first -> CANCELLED
      - expect acquire cached=true request_id!=$m -> sent $next
      - send $next -> granted
      - await $third -> granted
      - count cancel -> sent n=1

  - name: recall overtakes the grant
    clauses: [HF-32.10, HF-32.2]
    steps:
      - A: acquire bills -> granted
      - start-timer
      - on acquire delay=300ms -> granted
      - A: acquire orders/42 cached -> pending $w
      - expect acquire -> sent $m
      - send $m -> release-requested
      - await $w -> granted $a release-cause="" after=300ms
      - A: release $a -> ok
      - count release grant_id=$a -> sent n=1

  - name: released handle does not follow the grant
    clauses: [HF-32.9]
    steps:
      - A: acquire orders/42:S cached -> granted $old
      - expect acquire -> sent $m
      - A: release $old -> ok
      - A: acquire orders/42:S cached -> granted $a grant=$old
      - A: convert $a orders/42 X -> ok
      - assert $a.token > $m.token
      - A: check $old -> released token=$m claims=orders/42:S
      - start-timer
      - on acquire -> HELD
      - A: try orders/42 parent=$old -> HELD
      - count acquire parents= enclosing= -> sent n=1
      - send $a -> release-requested cause=OPERATOR reason=maintenance
      - A: sees $a -> release-requested
      - send $a -> lost
      - A: sees $a -> lost reason=revoked
      - A: check $old -> released release-cause=""

  - name: whatever lists a use retires its grant
    clauses: [HF-32.10]
    steps:
      - A: acquire orders cached -> granted $a
      - A: acquire orders/1 parent=$a -> granted
      - expect acquire parents=$a -> sent
      - A: release $a -> ok
      - count release grant_id=$a -> sent n=1
      - A: acquire stock cached -> granted $b
      - on acquire times=1 -> queued
      - A: acquire orders/1 parent=$b -> pending
      - expect acquire claims=orders/1:X parents=$b -> sent
      - A: release $b -> ok
      - count release grant_id=$b -> sent n=1
      - A: acquire stock cached -> granted $c
      - assert $c.token > $b.token

  - name: enclosed grant outlives a use
    clauses: [HF-32.10, HF-32.11]
    steps:
      - A@job: acquire orders:S cached -> granted $job
      - A: acquire orders:S inside=$job cached -> granted $a
      - expect acquire enclosing=$job cached=false -> sent
      - on acquire times=1 -> SELF_DEADLOCK per-op
      - A: acquire orders inside=$job cached -> SELF_DEADLOCK
      - clear
      - A: release $job -> ok
      - count release grant_id=$job -> sent n=1
      - A: acquire orders:S cached -> granted $later
      - assert $later.token > $a.token
      - A: check $a -> held

  - name: renewal and conversion retire the grant
    clauses: [HF-32.10, HF-32.3]
    steps:
      - A: acquire orders/1 cached -> granted $a
      - A: renew $a min-hold=1h -> ok
      - A: release $a -> ok
      - count release grant_id=$a -> sent n=1
      - A: acquire orders/2 cached -> granted $b
      - A: convert $b orders/2 S -> ok
      - A: release $b -> ok
      - count release grant_id=$b -> sent n=1
      - A: acquire orders/2 cached -> granted $c claims=orders/2:X
      - assert $c.token > $b.token

  - name: cached readers have a grant each
    clauses: [HF-32.9]
    steps:
      - A: acquire orders:S cached -> granted $a
      - A: acquire orders:S cached -> granted $b
      - assert $b.grant != $a.grant
      - A: release $a -> ok
      - A: release $b -> ok
      - A: acquire orders:S cached -> granted $c
      - A: acquire orders:S cached -> granted $d
      - assert $c.grant != $d.grant
      - count acquire -> sent n=2
      - count release -> sent n=0

  - name: idle grant yields to its own client
    clauses: [HF-32.11, HF-32.2]
    steps:
      - A: acquire orders cached -> granted $a
      - A: release $a -> ok
      - expect acquire -> sent $cached
      - on acquire -> queued
      - A: acquire orders/2 -> pending $w
      - expect acquire owner!=$cached parents= enclosing= -> sent $m
      - send $a -> release-requested
      - expect release grant_id=$a -> sent
      - send $m -> granted
      - await $w -> granted

  - name: inner use excludes its siblings and outlives its parent
    clauses: [HF-32.14]
    steps:
      - A: acquire orders cached reentrant -> granted $job
      - A: acquire orders cached reentrant parent=$job -> granted $a grant=$job token=$job
      - count acquire -> sent n=1
      - start-timer
      - on acquire skip=1 times=1 -> HELD
      - A: try orders cached reentrant parent=$job -> HELD
      - expect acquire claims=orders:X parents=$job wait=0s -> sent $registration
      - expect acquire claims=orders:X parents=$job owner!=$registration -> sent
      - A: acquire orders/1 parent=$a -> granted $child
      - expect acquire claims=orders/1:X parents!= parents!=$job parents!=$registration -> sent # both, in any order
      - A: release $child -> ok
      - A: release $a -> ok
      - expect release grant_id=$registration -> sent
      - count release grant_id=$job -> sent n=0
      - start-timer
      - A: acquire stock cached reentrant -> granted $job
      - A: acquire stock cached reentrant parent=$job -> granted $b grant=$job
      - A: release $job -> ok
      - on acquire times=1 -> HELD
      - A: try stock cached -> HELD
      - A: convert $b stock S -> ok
      - count convert -> sent n=0
      - count release -> sent n=0
      - A: check $b -> held claims=stock:X

  - name: freeze and policy apply within a second
    clauses: [HF-32.9, HF-32.1, HF-32.13]
    steps:
      - A: acquire denied cached -> granted $a
      - A: release $a -> ok
      - A: acquire limited cached -> granted $b
      - A: release $b -> ok
      - on acquire claims=denied:X -> PERMISSION_DENIED per-op
      - on acquire claims=limited:X -> granted grant.cached=false
      - advance 1001ms
      - start-timer
      - A: acquire denied cached -> PERMISSION_DENIED
      - A: acquire limited cached -> granted $c
      - expect acquire claims=limited:X cached=true -> sent
      - A: release $c -> ok
      - count release grant_id=$c -> sent n=1
      - A: acquire limited cached -> granted
      - expect acquire claims=limited:X cached=false -> sent

  - name: close waits for uses only
    clauses: [HF-32.16, HF-32.12, HF-11.9]
    steps:
      - A: acquire idle cached -> granted $idle
      - A: acquire busy cached -> granted $busy
      - A: release $idle -> ok
      - A: acquire busy cached -> pending $w
      - A: close timeout=600s -> pending $close
      - await $w -> CLOSED
      - expect release grant_id=$idle -> sent
      - A: acquire idle cached -> CLOSED
      - blocked $close during=1m
      - A: check $busy -> held
      - A: release $busy -> ok
      - await $close -> ok
      - count release grant_id=$busy -> sent n=1
      - count acquire -> sent n=2
