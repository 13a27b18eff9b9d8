area: idempotency
transcripts:
  - name: acquire with a delayed response is granted once
    clauses: [HF-7.1, HF-11.7]
    steps:
      - on acquire times=1 delay=4s -> granted
      - A: acquire orders/42 -> granted $a after=3s before=4s
      - count acquire -> sent n=2 ids=1
      - A: release $a -> ok
      - advance 5s
      - count release -> sent n=1

  - name: grant arriving after the deadline is released
    clauses: [HF-7.5, HF-11.9]
    steps:
      - on acquire delay=2s -> granted
      - A: acquire orders/42 deadline=500ms -> CANCELLED after=500ms
      - expect acquire -> sent $m
      - advance 5s
      - count release grant_id=$m -> sent n=1

  - name: grant is delivered after a stream reconnect
    clauses: [HF-11.6, HF-7.5]
    steps:
      - on acquire -> queued
      - A: acquire orders/42 -> pending $w
      - expect acquire -> sent $m
      - cut
      - send $m -> granted
      - blocked $w during=100ms
      - heal
      - await $w -> granted $a token=$m within=3s
      - advance 3s
      - send $a -> lost
      - A: sees $a -> lost reason=revoked
      - count acquire -> sent ids=1

  - name: grant is delivered after stream compaction
    clauses: [HF-11.6, HF-9.3]
    steps:
      - on acquire -> queued
      - A: acquire orders/42 -> pending $w
      - expect acquire -> sent $m
      - expect events pending=true -> sent $stream
      - send $m missed -> granted
      - on events times=1 -> COMPACTED
      - respond $stream -> reset
      - await $w -> granted $a token=$m within=3s
      - advance 3s
      - send $a -> lost
      - A: sees $a -> lost reason=revoked
      - count acquire -> sent ids=1

  - name: grant before the stream starts is delivered
    clauses: [HF-11.6]
    steps:
      - on events times=1 -> hold
      - on acquire -> queued
      - A: acquire orders/42 -> pending $w
      - expect acquire -> sent $m
      - expect events -> sent $stream
      - send $m -> granted
      - blocked $w during=1s
      - respond $stream -> ok
      - await $w -> granted token=$m

  # The server keeps 1,024 deduplication entries per session. A request whose entry is gone gets STALE_REQUEST.
  - name: grant event after a stale cancel is released
    clauses: [HF-7.2, HF-7.5, HF-11.6]
    steps:
      - on acquire -> queued
      - on cancel -> STALE_REQUEST per-op
      - A: acquire orders/42 -> pending $w
      - expect acquire -> sent $m
      - freeze streams
      - send $m -> granted
      - A: cancel $w
      - await $w -> CANCELLED
      - expect cancel request_id=$m -> sent
      - on read -> hold # only the event can reveal the grant
      - A: read lock other -> pending
      - advance 200ms
      - heal
      - expect release grant_id=$m -> sent

  - name: waiter survives eviction of its deduplication entry
    clauses: [HF-7.2, HF-11.6]
    steps:
      - A: acquire warm -> granted # the stream starts before the request is queued
      - expect events -> sent $stream
      - on acquire times=1 -> queued
      - A: acquire orders/42 -> pending $w
      - expect acquire claims=orders/42:X -> sent $m
      - on acquire -> STALE_REQUEST per-op
      - on events times=3 -> reset
      - respond $stream -> reset
      - send $m -> granted
      - await $w -> granted token=$m within=20s

  # An orphaned grant is one for which the client received neither a response nor an event.
  - name: orphaned grant is released after cancellation
    clauses: [HF-7.2, HF-7.5, HF-11.6]
    steps:
      - A: acquire warm -> granted # the stream starts before the request is queued
      - expect events -> sent $stream
      - on acquire times=1 -> queued
      - A: acquire orders/42 -> pending $w
      - expect acquire claims=orders/42:X -> sent $m
      - send $m missed -> granted
      - on cancel -> STALE_REQUEST per-op
      - A: cancel $w
      - await $w -> CANCELLED
      - on events times=1 -> COMPACTED
      - respond $stream -> reset
      - expect release grant_id=$m -> sent within=5s

  - name: orphaned grant is released after STALE_REQUEST
    clauses: [HF-7.2, HF-7.5, HF-11.6]
    steps:
      - A: acquire warm -> granted # the stream starts before the request is queued
      - expect events -> sent $stream
      - on acquire times=1 -> queued
      - A: acquire orders/42 -> pending $w
      - expect acquire claims=orders/42:X -> sent $m
      - send $m missed -> granted
      - on acquire -> STALE_REQUEST per-op
      - on events times=1 -> COMPACTED
      - respond $stream -> reset
      - await $w -> STALE_REQUEST within=3s
      - expect release grant_id=$m -> sent within=2s

  - name: orphaned grant that never queued is released
    clauses: [HF-7.2, HF-11.6]
    steps:
      - on acquire times=1 -> reset applied
      - on acquire times=1 -> STALE_REQUEST per-op
      - A: acquire orders/42 -> STALE_REQUEST within=100ms
      - expect acquire -> sent $m
      - expect release grant_id=$m -> sent within=2s
      - advance 3s
      - start-timer
      - advance 10s
      - count read -> sent n=0

  - name: orphan cleanup keeps grants of other owners
    clauses: [HF-7.2, HF-11.6]
    steps:
      - A: acquire orders/42:S -> granted $a
      - start-timer
      - on acquire times=1 -> reset applied
      - on acquire times=1 -> STALE_REQUEST per-op
      - A: acquire orders/42:S -> STALE_REQUEST within=100ms
      - expect acquire -> sent $m
      - never lost $a during=10s
      - count release grant_id=$m -> sent n=1
      - count release -> sent n=1

  - name: orphan cleanup keeps a re-entered grant
    clauses: [HF-7.5, HF-11.5, HF-11.6]
    steps:
      - on acquire times=1 -> reset applied
      - on acquire times=1 -> STALE_REQUEST per-op
      - on read times=1 -> NO_QUORUM
      - on read times=1 delay=500ms -> ok
      - A: acquire orders/42 owner=job -> STALE_REQUEST within=100ms
      - expect acquire -> sent $m
      - on acquire times=1 delay=2800ms -> granted grant.id=$m grant.token=$m grant.depth=2
      - A: acquire orders/42 owner=job -> pending $w
      - blocked $w during=2700ms
      - count release -> sent n=0
      - await $w -> granted $b grant=$m within=200ms
      - never lost $b during=10s
      - count release -> sent max=1
      - A: release $b -> ok
      - advance 5s
      - count release grant_id=$m -> sent n=2

  - name: invalid acquire does not affect concurrent ones
    clauses: [HF-7.6, HF-11.6]
    steps:
      - on acquire claims=first:X -> hold
      - on acquire claims=malformed:X -> INVALID_NAME
      - A: acquire first -> pending $first
      - expect acquire -> sent $m
      - A: acquire orders/1 -> pending $w1
      - A: acquire malformed -> pending $bad
      - A: acquire orders/2 -> pending $w2
      - respond $m -> granted
      - expect acquire claims=malformed:X batch=3 -> sent
      - await $bad -> INVALID_NAME
      - await $w1 -> granted
      - await $w2 -> granted
