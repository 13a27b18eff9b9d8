area: idempotency
# Most cases drop a message twice. An HTTP library may resend once on its own when a pooled
# connection breaks, which would hide the SDK's retry.
cases:
  - name: acquire with a dropped response is granted once
    clauses: [HF-7.1, HF-11.7]
    level: core
    steps:
      - A: acquire warm -> granted
      - fault A acquire drop-response times=2
      - A: acquire orders/42 -> granted $a
      - server lock orders/42 -> 1 holder depth=1 token=$a
      - wire A acquire -> calls n=4 ids=2
      - A: release $a -> ok
      - server lock orders/42 -> no holder

  - name: dropped acquire is retried with the same ID
    clauses: [HF-7.1, HF-11.7]
    level: core
    steps:
      - A: acquire warm -> granted
      - fault A acquire drop-request times=2
      - A: acquire orders/42 -> granted $a
      - server lock orders/42 -> 1 holder depth=1
      - wire A acquire -> calls n=4 ids=2

  - name: duplicated acquire is granted once
    clauses: [HF-7.1]
    level: core
    steps:
      - A: acquire warm -> granted
      - fault A acquire duplicate
      - A: acquire orders/42 -> granted $a
      - server lock orders/42 -> 1 holder depth=1
      - A: release $a -> ok
      - server lock orders/42 -> no holder

  - name: acquire with a delayed response is granted once
    clauses: [HF-7.1, HF-11.7]
    steps:
      - A: acquire warm -> granted
      - fault A acquire delay-response=4s
      - A: acquire orders/42 -> granted $a
      - server lock orders/42 -> 1 holder depth=1
      - A: release $a -> ok
      - server lock orders/42 -> no holder

  - name: release with a dropped response executes once
    clauses: [HF-5.3, HF-7.1, HF-11.9]
    level: core
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - fault A release drop-response times=2
      - A: release $a -> ok
      - await $w -> granted $b
      - B: check $b -> held
      - wire A release -> calls n=3 ids=1

  - name: dropped release is retried
    clauses: [HF-11.9, HF-11.7]
    level: core
    steps:
      - A: acquire orders/42 -> granted $a
      - fault A release drop-request times=2
      - A: release $a -> ok
      - server lock orders/42 -> no holder
      - wire A release -> calls n=3 ids=1

  - name: duplicated release decrements depth once
    clauses: [HF-5.3]
    steps:
      - A: acquire orders/42 lease=60s owner=job -> granted $a
      - A: acquire orders/42 lease=60s owner=job -> granted $b
      - server lock orders/42 -> 1 holder depth=2
      - fault A release duplicate
      - A: release $b -> ok
      - server lock orders/42 -> 1 holder depth=1
      - A: check $a -> held

  - name: retried try returns the same result
    clauses: [HF-7.1]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire warm -> granted
      - fault B acquire drop-response times=2
      - B: try orders/42 -> HELD
      - wire B acquire -> calls n=4 ids=2

  - name: retried waiter keeps its position
    clauses: [HF-7.1, HF-7.5]
    level: core
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire warm -> granted
      - fault B acquire drop-response times=2
      - B: acquire orders/42 -> queued $w1
      - C: acquire orders/42 -> queued $w2
      - A: release $a -> ok
      - await $w1 -> granted $b
      - blocked $w2 during=150ms
      - B: release $b -> ok
      - await $w2 -> granted
      - wire B acquire -> calls min=2 ids=2

  - name: conversion with a dropped response executes once
    clauses: [HF-7.1, HF-5.2]
    steps:
      - A: acquire catalog:S -> granted $a
      - set $old $a.token
      - fault A convert drop-response times=2
      - A: convert $a catalog X -> ok
      - expect $a.token > $old
      - server lock catalog -> 1 holder mode=X token=$a
      - wire A convert -> calls n=3 ids=1

  - name: renew with a dropped response is retried
    clauses: [HF-7.1, HF-11.7]
    steps:
      - A: acquire orders/42 lease=20s -> granted $a
      - fault A renew drop-response times=2
      - A: renew $a -> ok
      - A: check $a -> held
      - wire A renew -> calls min=3

  - name: OUTCOME_UNKNOWN is retried with the same ID
    clauses: [HF-7.3, HF-11.7]
    level: core
    steps:
      - A: acquire warm -> granted
      - fault A acquire error=OUTCOME_UNKNOWN times=2
      - A: acquire orders/42 -> granted $a
      - wire A acquire -> calls n=4 ids=2

  - name: grant arriving after the deadline is released
    clauses: [HF-7.5, HF-11.9]
    needs: [deadline]
    steps:
      - A: acquire warm -> granted
      - fault A acquire delay-response=2s
      - A: acquire orders/42 deadline=500ms -> CANCELLED
      - server lock orders/42 within=15s -> no holder; no waiter
      - B: try orders/42 -> granted

  - name: grant is delivered after a stream reconnect
    clauses: [HF-11.6, HF-7.5]
    level: core
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - wire B acquire within=10s -> calls done=1 max=2 ids=1 # resent if the event stream starts later
      - wait 200ms
      - fault B events drop-request times=2
      - cut B
      - A: release $a -> ok
      - server lock orders/42 -> 1 holder session=B
      - heal B
      - await $w -> granted $b
      - B: check $b -> held
      - revoke $b "confirm that the event stream has recovered"
      - B: sees $b -> lost reason=revoked

  - name: grant is delivered after stream compaction
    clauses: [HF-11.6, HF-9.3]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - wire B acquire within=10s -> calls done=1 max=2 ids=1
      - wait 200ms
      - cut B
      - A: release $a -> ok
      - server lock orders/42 -> 1 holder session=B
      - fault B events error=COMPACTED
      - heal B
      - await $w -> granted $b
      - B: check $b -> held
      - revoke $b "confirm that the event stream has recovered"
      - B: sees $b -> lost reason=revoked

  - name: grant before the stream starts is delivered
    clauses: [HF-11.6]
    level: core
    steps:
      - fault B events delay-request=2s
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - A: release $a -> ok
      - await $w -> granted

  # The server keeps 1,024 deduplication entries per session, so 1,100 acquires evict an earlier
  # one. A queued request moves the event stream to the leader. These cases freeze it only afterwards, because an SDK
  # that cannot open a stream polls for the outcome.
  - name: grant event after a stale cancel is released
    clauses: [HF-7.2, HF-7.5, HF-11.6]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire warm -> granted $warm
      - revoke $warm "confirm that the event stream is open"
      - B: sees $warm -> lost reason=revoked
      - B: acquire orders/42 -> queued $w
      - B: acquire moved -> granted $moved
      - revoke $moved "confirm that it is open again"
      - B: sees $moved -> lost reason=revoked
      - freeze B streams
      - A: release $a -> ok
      - B: flood 1100 bulk -> granted
      - B: cancel $w
      - await $w -> CANCELLED
      - wire B cancel within=10s -> calls done=1 max=1
      - wait 200ms
      - server lock orders/42 -> 1 holder session=B
      - heal B
      - server lock orders/42 -> no holder

  # An orphaned grant is one for which the client received neither a response nor an event.
  - name: orphaned grant is released after cancellation
    clauses: [HF-7.2, HF-7.5, HF-11.6]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire warm -> granted $warm
      - revoke $warm "confirm that the event stream is open"
      - B: sees $warm -> lost reason=revoked
      - B: acquire orders/42 -> queued $w
      - B: acquire moved -> granted $moved
      - revoke $moved "confirm that it is open again"
      - B: sees $moved -> lost reason=revoked
      - freeze B streams
      - A: release $a -> ok
      - B: flood 1100 bulk -> granted
      - server lock orders/42 -> 1 holder session=B
      - B: cancel $w
      - await $w -> CANCELLED
      - wire B cancel within=10s -> calls done=1 max=1
      - fault B events error=COMPACTED
      - cut B
      - heal B
      - server lock orders/42 -> no holder

  - name: orphaned grant is released after STALE_REQUEST
    clauses: [HF-7.2, HF-7.5, HF-11.6]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire warm -> granted $warm
      - revoke $warm "confirm that the event stream is open"
      - B: sees $warm -> lost reason=revoked
      - B: acquire orders/42 -> queued $w
      - B: acquire moved -> granted $moved
      - revoke $moved "confirm that it is open again"
      - B: sees $moved -> lost reason=revoked
      - freeze B streams
      - A: release $a -> ok
      - B: flood 1100 bulk -> granted
      - server lock orders/42 -> 1 holder session=B
      - fault B events error=COMPACTED
      - cut B
      - heal B
      - await $w -> STALE_REQUEST
      - server lock orders/42 -> no holder

  - name: orphaned grant that never queued is released
    clauses: [HF-7.2, HF-11.6]
    steps:
      - A: acquire gate -> granted $gate
      - B: flood 1100 gate:S same -> queued
      - fault B acquire delay-response=60s
      - B: acquire orders/42 -> pending $w
      - server lock orders/42 -> 1 holder session=B
      - cut B
      - A: release $gate -> ok # the 1,100 outcomes evict the deduplication entry of $w
      - heal B
      - await $w -> STALE_REQUEST
      - server lock orders/42 -> no holder

  - name: orphan cleanup keeps grants of other owners
    clauses: [HF-7.2, HF-11.6]
    steps:
      - A: acquire gate -> granted $gate
      - B: flood 1100 gate:S same -> queued
      - B: acquire orders/42:S -> granted $b
      - fault B acquire delay-response=60s
      - B: acquire orders/42:S -> pending $w
      - server lock orders/42 -> 2 holder session=B
      - cut B
      - A: release $gate -> ok
      - heal B
      - await $w -> STALE_REQUEST
      - server lock orders/42 -> 1 holder session=B
      - never lost $b during=2500ms
      - B: release $b -> ok
      - server lock orders/42 -> no holder

  - name: orphan cleanup keeps a re-entered grant
    clauses: [HF-7.5, HF-11.5, HF-11.6]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire warm -> granted $warm
      - revoke $warm "confirm that the event stream is open"
      - B: sees $warm -> lost reason=revoked
      - B: acquire orders/42 owner=job -> queued $w
      - B: acquire moved -> granted $moved
      - revoke $moved "confirm that it is open again"
      - B: sees $moved -> lost reason=revoked
      - freeze B streams
      - A: release $a -> ok
      - B: flood 1100 bulk -> granted
      - server lock orders/42 -> 1 holder session=B
      - fault B events error=COMPACTED
      - cut B
      - heal B
      - await $w -> STALE_REQUEST
      - fault B acquire delay-response=2800ms # orphan cleanup runs while this response is delayed
      - B: acquire orders/42 owner=job -> granted $b
      - A: acquire orders/42 -> queued $next
      - blocked $next during=2500ms
      - B: release $b -> ok
      - await $next -> granted

  - name: waiter survives eviction of its deduplication entry
    clauses: [HF-7.2, HF-11.6]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire warm -> granted $warm
      - revoke $warm "confirm that the event stream is open"
      - B: sees $warm -> lost reason=revoked
      - B: acquire orders/42 -> queued $w
      - B: acquire moved -> granted $moved
      - revoke $moved "confirm that it is open again"
      - B: sees $moved -> lost reason=revoked
      - freeze B streams
      - A: release $a -> ok
      - B: flood 1100 bulk -> granted
      - fault B events drop-request times=3
      - cut B
      - heal B
      - await $w -> granted $b
      - B: check $b -> held

  - name: loss is delivered after a stream reconnect
    clauses: [HF-11.6, HF-11.3]
    steps:
      - A: acquire orders/42 -> granted $a
      - cut A
      - revoke $a "revoked while disconnected"
      - heal A
      - A: sees $a -> lost reason=revoked

  - name: close with a dropped response succeeds
    clauses: [HF-11.9]
    steps:
      - A: acquire orders/42 -> granted $a
      - fault A close drop-response
      - A: close release -> ok
      - B: try orders/42 -> granted

  - name: closing an ended session succeeds
    clauses: [HF-11.9]
    level: core
    steps:
      - A: acquire orders/42 -> granted $a
      - end session A "gone"
      - A: sees $a -> lost reason=revoked
      - A: close -> ok

  - name: invalid acquire does not affect concurrent ones
    clauses: [HF-7.6, HF-11.6]
    steps:
      - A: acquire warm -> granted
      - fault A acquire delay-request=300ms
      - A: acquire orders/1 -> pending $w1
      - A: acquire orders/2 -> pending $w2
      - A: acquire "bad//name" -> INVALID_NAME
      - await $w1 -> granted
      - await $w2 -> granted
