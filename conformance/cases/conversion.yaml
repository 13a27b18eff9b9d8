area: conversion
cases:
  - name: a reader becomes the writer when the others have left
    clauses: [HF-5.2]
    level: core
    story:
      - A: acquire catalog:S -> granted $a
      - B: acquire catalog:S -> granted $b
      - A: convert $a catalog X -> queued $w
      - A: check $a -> held claims=catalog:S
      - B: release $b -> ok
      - await $w -> ok
      - A: check $a -> held claims=catalog:X
      - C: try catalog:S -> HELD

  - name: a raised lock has a new token and the same grant
    clauses: [HF-5.2, HF-6.1]
    level: core
    story:
      - A: acquire catalog:S -> granted $a
      - note $old $a.token
      - note $grant $a.grant
      - A: convert $a catalog X -> ok
      - A: check $a -> held
      - expect $a.token > $old
      - expect $a.grant = $grant

  - name: a writer becomes a reader at once and lets readers in
    clauses: [HF-5.2]
    level: core
    story:
      - A: acquire catalog -> granted $a
      - note $old $a.token
      - B: acquire catalog:S -> queued $w
      - A: convert $a catalog S -> ok
      - await $w -> granted
      - A: check $a -> held claims=catalog:S
      - expect $a.token = $old

  - name: a conversion to the same mode changes nothing
    clauses: [HF-5.2]
    story:
      - A: acquire catalog:S -> granted $a
      - note $old $a.token
      - A: convert $a catalog S -> ok
      - expect $a.token = $old
      - server lock catalog -> 1 holder token=$old mode=S

  - name: a conversion stands ahead of newcomers
    clauses: [HF-4.4, HF-5.2]
    story:
      - A: acquire catalog:S -> granted $a
      - B: acquire catalog:S -> granted $b
      - C: acquire catalog -> queued $w
      - A: convert $a catalog X -> queued $c
      - B: release $b -> ok
      - await $c -> ok
      - still $w during=150ms
      - A: release $a -> ok
      - await $w -> granted

  - name: two readers that both want to write are a deadlock, and one stays a reader
    clauses: [HF-5.2, HF-8.2]
    level: core
    story:
      - A: acquire catalog:S -> granted $a
      - B: acquire catalog:S -> granted $b
      - A: convert $a catalog X -> queued $w
      - B: convert $b catalog X -> DEADLOCK_VICTIM cycle=2
      - B: check $b -> held claims=catalog:S
      - B: release $b -> ok
      - await $w -> ok

  - name: a conversion has a wait limit of its own
    clauses: [HF-5.2, HF-4.8]
    story:
      - A: acquire catalog:S -> granted $a
      - B: acquire catalog:S -> granted $b
      - A: convert $a catalog X wait=500ms -> WAIT_LIMIT_REACHED after=500ms
      - A: check $a -> held claims=catalog:S

  - name: a conversion that may not wait is refused at once
    clauses: [HF-5.2]
    story:
      - A: acquire catalog:S -> granted $a
      - B: acquire catalog:S -> granted $b
      - A: convert $a catalog X wait=0s -> HELD
      - A: check $a -> held claims=catalog:S

  - name: intention grows into share with intention
    clauses: [HF-5.2, HF-3.2]
    story:
      - A: acquire catalog:IX -> granted $a
      - A: convert $a catalog SIX -> ok
      - B: try catalog:S -> HELD
      - B: try catalog:IS -> granted

  - name: one name of several is converted and the rest stays
    clauses: [HF-5.2]
    story:
      - A: acquire rates:S accounts/1 -> granted $a
      - A: convert $a accounts/1 S -> ok
      - B: try accounts/1:S -> granted
      - B: try rates:S -> granted
      - A: check $a -> held claims=accounts/1:S,rates:S

  - name: a name that is not held cannot be converted
    clauses: [HF-5.2]
    story:
      - A: acquire rates:S -> granted $a
      - A: convert $a catalog X -> INVALID_ARGUMENT
      - A: check $a -> held claims=rates:S

  - name: a conversion of a lost lock is refused
    clauses: [HF-5.2, HF-11.3]
    story:
      - A: acquire catalog:S max-hold=5s -> granted $a
      - A: sees $a -> lost reason=expired
      - A: convert $a catalog X -> LOST lost=expired

  - name: a grant that ends takes its conversion with it
    clauses: [HF-5.2]
    story:
      - A: acquire catalog:S -> granted $a
      - B: acquire catalog:S -> granted $b
      - A: convert $a catalog X -> queued $w
      - revoke $a "not today"
      - await $w -> LOST lost=revoked
      - A: sees $a -> lost reason=revoked
      - A: check $a -> lost reason=revoked

  - name: a cancelled conversion from S to IX never gives up S
    clauses: [HF-11.5, HF-5.2]
    story:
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
      - server lock catalog within=15s -> 1 holder; holder session=A mode=S
      - still $other during=200ms
      - A: check $a -> held
      - A: release $a -> ok
      - await $other -> granted

  - name: a cancelled conversion from IX to S never gives up IX
    clauses: [HF-11.5, HF-5.2]
    story:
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
      - server lock catalog within=15s -> 1 holder; holder session=A mode=IX
      - still $other during=200ms
      - A: check $a -> held
      - A: release $a -> ok
      - await $other -> granted

  - name: a conversion between S and IX ends in the requested mode
    clauses: [HF-11.5, HF-5.2]
    story:
      - A: acquire catalog:S -> granted $a
      - B: acquire catalog/1 -> queued $w
      - A: convert $a catalog IX -> ok
      - await $w -> granted $b
      - A: check $a -> held claims=catalog:IX
      - B: release $b -> ok
      - A: convert $a catalog S -> ok
      - A: check $a -> held claims=catalog:S
      - B: try catalog:S -> granted
