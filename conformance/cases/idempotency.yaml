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

  - name: grant is delivered after a stream reconnect
    clauses: [HF-11.6, HF-7.5]
    level: core
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - wire B acquire within=20s -> calls done=1 max=2 ids=1 # resent if the event stream starts later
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

  # An orphaned grant is one for which the client received neither a response nor an event.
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
