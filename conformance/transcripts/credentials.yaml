area: credentials
transcripts:
  - name: rejection without a token is not retried
    clauses: [HF-11.16]
    steps:
      - on any -> UNAUTHENTICATED
      - A: acquire orders/1 -> UNAUTHENTICATED
      - A: read lock orders/1 -> UNAUTHENTICATED
      - advance 10s
      - count any -> sent n=2

  - name: wrong token is not retried and opens no breaker
    clauses: [HF-11.16, HF-11.8]
    steps:
      - token wrong
      - A: open auth=callback
      - on any bearer=wrong -> UNAUTHENTICATED
      - A: read lock orders/1 times=10 -> UNAUTHENTICATED within=260ms
      - A: acquire orders/1 -> UNAUTHENTICATED within=260ms
      - count read -> sent n=10
      - count open -> sent n=1
      - token right
      - A: acquire orders/1 -> granted within=260ms

  - name: replacement token is tried only once
    clauses: [HF-11.16]
    steps:
      - token first
      - A: open auth=callback
      - A: read lock orders/1 -> ok
      - token second
      - on read delay=1s -> UNAUTHENTICATED
      - start-timer
      - A: read lock orders/1 -> pending $r
      - expect read bearer=first -> sent
      - expect read bearer=second -> sent after=1s
      - token third
      - await $r -> UNAUTHENTICATED after=2s
      - count read -> sent n=2

  - name: callback tokens expire while holding waiting and watching
    clauses: [HF-11.14, HF-11.16]
    steps:
      - token first ttl=3s
      - A: open auth=callback
      - A: acquire orders/1 -> granted $a
      - A: watch orders -> stream $s
      - on acquire claims=orders/2:X -> queued
      - A: acquire orders/2 -> pending $w
      - expect acquire claims=orders/2:X -> sent $m
      - expect events bearer=first -> sent $events
      - expect watch bearer=first -> sent $watch
      - send $watch -> item kind=QUEUED cursor=seen
      - token second ttl=1h
      - advance 3s
      - start-timer
      - respond $events -> UNAUTHENTICATED
      - respond $watch -> UNAUTHENTICATED
      - send $m -> granted
      - await $w -> granted within=1s
      - expect watch cursor=seen -> sent $watch within=1s
      - send $watch -> item kind=GRANTED
      - A: sees $s -> event kind=GRANTED; 1 event kind=QUEUED
      - A: release $a -> ok
      - count any bearer!=second -> sent n=0

  - name: empty or missing token file keeps the last token
    clauses: [HF-11.14]
    steps:
      - token first
      - A: open auth=file
      - token ""
      - advance 1100ms
      - A: acquire orders/1 -> granted
      - token missing
      - advance 1100ms
      - A: acquire orders/2 -> granted
      - count any bearer!=first -> sent n=0
      - token second
      - advance 1100ms
      - A: acquire orders/3 -> granted
      - count acquire bearer=second -> sent n=1

  - name: callback outage delays nothing while the token is valid
    clauses: [HF-11.14]
    steps:
      - token first ttl=1m
      - A: open ttl=10m auth=callback
      - A: acquire orders/1 -> granted $a
      - token hang
      - advance 31s # after half of the lifetime, the next call starts a refresh
      - A: renew $a -> ok
      - A: renew $a -> ok
      - token missing
      - advance 12s # the hanging call is abandoned, and the next one fails
      - A: renew $a -> ok
      - A: renew $a -> ok
      - count renew bearer=first -> sent n=4
      - token second
      - advance 2s
      - A: renew $a -> ok # starts a refresh that succeeds
      - A: release $a -> ok
      - count release bearer=second -> sent n=1

  - name: failing callback without a token is reported
    clauses: [HF-11.14]
    steps:
      - token first
      - token missing
      - A: open auth=callback
      - A: acquire orders/1 -> UNAUTHENTICATED mentions=callback within=260ms
      - count any -> sent n=0
      - token second
      - A: acquire orders/1 -> granted within=260ms

  - name: token that is fixed in time loses nothing
    clauses: [HF-11.16]
    steps:
      - token first
      - A: open ttl=30s auth=callback
      - A: acquire orders/1 -> granted $kept
      - A: acquire orders/2 -> granted $a
      - on acquire times=1 -> queued
      - A: acquire orders/3 -> pending $w
      - expect acquire claims=orders/3:X -> sent $m
      - expect events -> sent $events
      - on any bearer=first -> UNAUTHENTICATED
      - respond $events -> UNAUTHENTICATED
      - A: try orders/4 -> UNAUTHENTICATED within=1s
      - blocked $w during=15s
      - A: release $a -> pending $r
      - blocked $r during=1s
      - send $m -> granted
      - token second
      - await $r -> ok within=3s
      - count release grant_id=$a bearer=second -> sent n=1
      - await $w -> granted within=3s
      - never lost $kept during=1m

  - name: revoked token loses the lock at its deadline
    clauses: [HF-11.16, HF-11.3]
    steps:
      - token first
      - A: open ttl=6s auth=callback
      - A: watch orders -> stream $s
      - expect watch -> sent $watch
      - A: acquire orders/1 -> granted $a
      - on any -> UNAUTHENTICATED
      - respond $watch -> UNAUTHENTICATED
      - await $s -> UNAUTHENTICATED within=1s
      - A: sees $a -> lost reason=expired after=5800ms before=5900ms
      - count keep-alive -> sent min=4
      - A: renew $a -> LOST mentions=UNAUTHENTICATED

  - name: rejection after an unknown outcome leaves no grant
    clauses: [HF-11.16]
    steps:
      - on acquire times=1 -> reset applied
      - on acquire -> UNAUTHENTICATED
      - on cancel times=2 -> UNAUTHENTICATED
      - on release times=2 -> UNAUTHENTICATED
      - A: acquire orders/1 -> UNAUTHENTICATED within=60ms
      - expect acquire -> sent $m
      - advance 10s
      - count cancel request_id=$m -> sent n=3
      - count release grant_id=$m -> sent n=3

  - name: waiter leaves a frozen leader
    clauses: [HF-11.14, HF-11.7]
    steps:
      - token secret
      - A: open ttl=10m nodes=n1,n2,n3 auth=value
      - on acquire times=1 -> queued
      - A: acquire orders/1 -> pending $w
      - expect acquire -> sent $m
      - expect await-leader -> sent within=510ms
      - freeze nodes=n1
      - elect n2
      - send $m -> granted
      - await $w -> granted within=1500ms
      - count any bearer!=secret -> sent n=0
