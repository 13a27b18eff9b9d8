area: conversion
cases:
  - name: upgrade waits for other readers
    clauses: [HF-5.2]
    level: core
    steps:
      - A: acquire catalog:S -> granted $a
      - B: acquire catalog:S -> granted $b
      - A: convert $a catalog X -> queued $w
      - A: check $a -> held claims=catalog:S
      - B: release $b -> ok
      - await $w -> ok
      - A: check $a -> held claims=catalog:X
      - C: try catalog:S -> HELD

  - name: upgrade issues a new token for the same grant
    clauses: [HF-5.2, HF-6.1]
    level: core
    steps:
      - A: acquire catalog:S -> granted $a
      - set $old $a.token
      - set $grant $a.grant
      - A: convert $a catalog X -> ok
      - A: check $a -> held
      - expect $a.token > $old
      - expect $a.grant = $grant

  - name: downgrade is immediate and admits readers
    clauses: [HF-5.2]
    level: core
    steps:
      - A: acquire catalog -> granted $a
      - set $old $a.token
      - B: acquire catalog:S -> queued $w
      - A: convert $a catalog S -> ok
      - await $w -> granted
      - A: check $a -> held claims=catalog:S
      - expect $a.token = $old

  - name: same mode is a no-op
    clauses: [HF-5.2]
    steps:
      - A: acquire catalog:S -> granted $a
      - set $old $a.token
      - A: convert $a catalog S -> ok
      - expect $a.token = $old
      - server lock catalog -> 1 holder token=$old mode=S

  - name: upgrade is queued ahead of acquires
    clauses: [HF-4.4, HF-5.2]
    steps:
      - A: acquire catalog:S -> granted $a
      - B: acquire catalog:S -> granted $b
      - C: acquire catalog -> queued $w
      - A: convert $a catalog X -> queued $c
      - B: release $b -> ok
      - await $c -> ok
      - blocked $w during=150ms
      - A: release $a -> ok
      - await $w -> granted

  - name: concurrent upgrades deadlock
    clauses: [HF-5.2, HF-8.2]
    level: core
    steps:
      - A: acquire catalog:S -> granted $a
      - B: acquire catalog:S -> granted $b
      - A: convert $a catalog X -> queued $w
      - B: convert $b catalog X -> DEADLOCK_VICTIM cycle=2
      - B: check $b -> held claims=catalog:S
      - B: release $b -> ok
      - await $w -> ok

  - name: wait limit applies
    clauses: [HF-5.2, HF-4.8]
    steps:
      - A: acquire catalog:S -> granted $a
      - B: acquire catalog:S -> granted $b
      - A: convert $a catalog X wait=500ms -> WAIT_LIMIT_REACHED after=500ms
      - A: check $a -> held claims=catalog:S

  - name: zero wait limit returns HELD
    clauses: [HF-5.2]
    steps:
      - A: acquire catalog:S -> granted $a
      - B: acquire catalog:S -> granted $b
      - A: convert $a catalog X wait=0s -> HELD
      - A: check $a -> held claims=catalog:S

  - name: IX upgrades to SIX
    clauses: [HF-5.2, HF-3.2]
    steps:
      - A: acquire catalog:IX -> granted $a
      - A: convert $a catalog SIX -> ok
      - B: try catalog:S -> HELD
      - B: try catalog:IS -> granted

  - name: other claims are unchanged
    clauses: [HF-5.2]
    steps:
      - A: acquire rates:S accounts/1 -> granted $a
      - A: convert $a accounts/1 S -> ok
      - B: try accounts/1:S -> granted
      - B: try rates:S -> granted
      - A: check $a -> held claims=accounts/1:S,rates:S

  - name: unknown claim is rejected
    clauses: [HF-5.2]
    steps:
      - A: acquire rates:S -> granted $a
      - A: convert $a catalog X -> INVALID_ARGUMENT
      - A: check $a -> held claims=rates:S

  - name: revocation ends a queued conversion
    clauses: [HF-5.2]
    steps:
      - A: acquire catalog:S -> granted $a
      - B: acquire catalog:S -> granted $b
      - A: convert $a catalog X -> queued $w
      - revoke $a "not today"
      - await $w -> LOST lost=revoked
      - A: sees $a -> lost reason=revoked
      - A: check $a -> lost reason=revoked

  - name: cancelled S to IX keeps S
    clauses: [HF-11.5, HF-5.2]
    steps:
      - A: acquire catalog:S -> granted $a
      - B: acquire catalog:S -> granted $b
      - A: convert $a catalog IX -> queued $w
      - C: acquire catalog/1 -> queued $other
      - freeze A # the server grants the conversion, and A cancels before it finds out
      - B: release $b -> ok
      - server lock catalog -> 1 holder; holder session=A mode=SIX
      - A: cancel $w
      - await $w -> CANCELLED
      - heal A
      - server lock catalog -> 1 holder; holder session=A mode=S
      - blocked $other during=200ms
      - A: check $a -> held
      - A: release $a -> ok
      - await $other -> granted

  - name: cancelled IX to S keeps IX
    clauses: [HF-11.5, HF-5.2]
    steps:
      - A: acquire catalog:IX -> granted $a
      - B: acquire catalog:IX -> granted $b
      - A: convert $a catalog S -> queued $w
      - C: acquire catalog:S -> queued $other
      - freeze A # the server grants the conversion, and A cancels before it finds out
      - B: release $b -> ok
      - server lock catalog -> 1 holder; holder session=A mode=SIX
      - A: cancel $w
      - await $w -> CANCELLED
      - heal A
      - server lock catalog -> 1 holder; holder session=A mode=IX
      - blocked $other during=200ms
      - A: check $a -> held
      - A: release $a -> ok
      - await $other -> granted

  - name: S and IX convert in both directions
    clauses: [HF-11.5, HF-5.2]
    steps:
      - A: acquire catalog:S -> granted $a
      - B: acquire catalog/1 -> queued $w
      - A: convert $a catalog IX -> ok
      - await $w -> granted $b
      - A: check $a -> held claims=catalog:IX
      - B: release $b -> ok
      - A: convert $a catalog S -> ok
      - A: check $a -> held claims=catalog:S
      - B: try catalog:S -> granted
