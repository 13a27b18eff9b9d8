area: idempotency
# What is lost is lost twice: a transport may send once more by itself when a connection that it had kept breaks, and
# the retry of the SDK would never be seen.
cases:
  - name: an acquire whose answer is lost is granted once
    clauses: [HF-7.1, HF-11.7]
    level: core
    story:
      - A: acquire warm -> granted
      - fault A acquire lose-reply times=2
      - A: acquire orders/42 -> granted $a
      - server lock orders/42 -> 1 holder depth=1 token=$a
      - wire A acquire -> calls n=4 ids=2
      - A: release $a -> ok
      - server lock orders/42 -> no holder

  - name: an acquire whose request is lost is sent again with its id
    clauses: [HF-7.1, HF-11.7]
    level: core
    story:
      - A: acquire warm -> granted
      - fault A acquire lose-request times=2
      - A: acquire orders/42 -> granted $a
      - server lock orders/42 -> 1 holder depth=1
      - wire A acquire -> calls n=4 ids=2

  - name: an acquire that arrives twice is granted once
    clauses: [HF-7.1]
    level: core
    story:
      - A: acquire warm -> granted
      - fault A acquire twice
      - A: acquire orders/42 -> granted $a
      - server lock orders/42 -> 1 holder depth=1
      - A: release $a -> ok
      - server lock orders/42 -> no holder

  - name: an acquire whose answer is late is no second one
    clauses: [HF-7.1, HF-11.7]
    story:
      - A: acquire warm -> granted
      - fault A acquire late=4s
      - A: acquire orders/42 -> granted $a
      - server lock orders/42 -> 1 holder depth=1
      - A: release $a -> ok
      - server lock orders/42 -> no holder

  - name: a release whose answer is lost counts once
    clauses: [HF-5.3, HF-7.1, HF-11.9]
    level: core
    story:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - fault A release lose-reply times=2
      - A: release $a -> ok
      - await $w -> granted $b
      - B: check $b -> held
      - wire A release -> calls n=3 ids=1

  - name: a release whose request is lost is sent again
    clauses: [HF-11.9, HF-11.7]
    level: core
    story:
      - A: acquire orders/42 -> granted $a
      - fault A release lose-request times=2
      - A: release $a -> ok
      - server lock orders/42 -> no holder
      - wire A release -> calls n=3 ids=1

  - name: a release that arrives twice takes one of two
    clauses: [HF-5.3]
    story:
      - A@job: acquire orders/42 lease=60s -> granted $a
      - A@job: acquire orders/42 lease=60s -> granted $b
      - server lock orders/42 -> 1 holder depth=2
      - fault A release twice
      - A: release $b -> ok
      - server lock orders/42 -> 1 holder depth=1
      - A: check $a -> held

  - name: a try whose answer is lost keeps what it was told
    clauses: [HF-7.1]
    story:
      - A: acquire orders/42 -> granted $a
      - B: acquire warm -> granted
      - fault B acquire lose-reply times=2
      - B: try orders/42 -> HELD
      - wire B acquire -> calls n=4 ids=2

  - name: a wait whose first answer is lost keeps its place
    clauses: [HF-7.1, HF-7.5]
    level: core
    story:
      - A: acquire orders/42 -> granted $a
      - B: acquire warm -> granted
      - fault B acquire lose-reply times=2
      - B: acquire orders/42 -> queued $w1
      - C: acquire orders/42 -> queued $w2
      - A: release $a -> ok
      - await $w1 -> granted $b
      - still $w2 during=150ms
      - B: release $b -> ok
      - await $w2 -> granted
      - wire B acquire -> calls least=2 ids=2

  - name: a conversion whose answer is lost has one effect
    clauses: [HF-7.1, HF-5.2]
    story:
      - A: acquire catalog:S -> granted $a
      - note $old $a.token
      - fault A convert lose-reply times=2
      - A: convert $a catalog X -> ok
      - expect $a.token > $old
      - server lock catalog -> 1 holder mode=X token=$a
      - wire A convert -> calls n=3 ids=1

  - name: a renewal of a lease whose answer is lost is sent again
    clauses: [HF-7.1, HF-11.7]
    story:
      - A: acquire orders/42 lease=20s -> granted $a
      - fault A renew lose-reply times=2
      - A: renew $a -> ok
      - A: check $a -> held
      - wire A renew -> calls least=3

  - name: an outcome that is unknown is asked for again with the same id
    clauses: [HF-7.3, HF-11.7]
    level: core
    story:
      - A: acquire warm -> granted
      - fault A acquire answer=OUTCOME_UNKNOWN times=2
      - A: acquire orders/42 -> granted $a
      - wire A acquire -> calls n=4 ids=2

  - name: a grant that nobody heard of is given back when its caller has gone
    clauses: [HF-7.5, HF-11.9]
    needs: [deadline]
    story:
      - A: acquire warm -> granted
      - fault A acquire late=2s
      - A: acquire orders/42 deadline=500ms -> CANCELLED
      - server lock orders/42 within=15s -> no holder; no waiter
      - B: try orders/42 -> granted

  - name: a stream of events that breaks loses no grant
    clauses: [HF-11.6, HF-7.5]
    level: core
    story:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - wire B acquire within=10s -> calls done=1 most=2 ids=1 # it is asked again if the events begin after it
      - wait 200ms
      - fault B events lose-request times=2
      - cut B
      - A: release $a -> ok
      - server lock orders/42 -> 1 holder session=B
      - heal B
      - await $w -> granted $b
      - B: check $b -> held
      - revoke $b "the grant may have been learnt by asking again; this only the events tell"
      - B: sees $b -> lost reason=revoked

  - name: a stream of events that must begin anew loses no grant
    clauses: [HF-11.6, HF-9.3]
    story:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - wire B acquire within=10s -> calls done=1 most=2 ids=1
      - wait 200ms
      - cut B
      - A: release $a -> ok
      - server lock orders/42 -> 1 holder session=B
      - fault B events answer=COMPACTED
      - heal B
      - await $w -> granted $b
      - B: check $b -> held
      - revoke $b "the grant may have been learnt by asking again; this only the events tell"
      - B: sees $b -> lost reason=revoked

  - name: a grant from before the events begin is not missed
    clauses: [HF-11.6]
    level: core
    story:
      - fault B events delay=2s
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - A: release $a -> ok
      - await $w -> granted

  # The service keeps 1,024 answers of a session.
  - name: a grant that is told when its request is forgotten is not left behind
    clauses: [HF-7.2, HF-7.5, HF-11.6]
    story:
      - A: acquire orders/42 -> granted $a
      - B: acquire warm -> granted $warm
      - revoke $warm "to see that events are told"
      - B: sees $warm -> lost reason=revoked
      - B: acquire orders/42 -> queued $w
      - freeze B streams
      - A: release $a -> ok
      - B: flood 1100 bulk -> granted
      - B: cancel $w
      - await $w -> CANCELLED
      - wire B cancel within=10s -> calls done=1 most=1
      - wait 200ms
      - server lock orders/42 -> 1 holder session=B
      - heal B
      - server lock orders/42 -> no holder

  # A stray is a grant that neither an answer nor an event tells.
  - name: a stray is released when its caller has gone
    clauses: [HF-7.2, HF-7.5, HF-11.6]
    story:
      - A: acquire orders/42 -> granted $a
      - B: acquire warm -> granted $warm
      - revoke $warm "to see that events are told"
      - B: sees $warm -> lost reason=revoked
      - B: acquire orders/42 -> queued $w
      - freeze B streams
      - A: release $a -> ok
      - B: flood 1100 bulk -> granted
      - server lock orders/42 -> 1 holder session=B
      - B: cancel $w
      - await $w -> CANCELLED
      - wire B cancel within=10s -> calls done=1 most=1
      - fault B events answer=COMPACTED
      - cut B
      - heal B
      - server lock orders/42 -> no holder

  - name: a stray is released when its wait has failed
    clauses: [HF-7.2, HF-7.5, HF-11.6]
    story:
      - A: acquire orders/42 -> granted $a
      - B: acquire warm -> granted $warm
      - revoke $warm "to see that events are told"
      - B: sees $warm -> lost reason=revoked
      - B: acquire orders/42 -> queued $w
      - freeze B streams
      - A: release $a -> ok
      - B: flood 1100 bulk -> granted
      - server lock orders/42 -> 1 holder session=B
      - fault B events answer=COMPACTED
      - cut B
      - heal B
      - await $w -> STALE_REQUEST
      - server lock orders/42 -> no holder

  - name: a stray is released though its acquire never waited
    clauses: [HF-7.2, HF-11.6]
    story:
      - A: acquire gate -> granted $gate
      - B: flood 1100 gate:S same -> queued
      - fault B acquire late=60s
      - B: acquire orders/42 -> pending $w
      - server lock orders/42 -> 1 holder session=B
      - cut B
      - A: release $gate -> ok # the outcomes of the waits take the room of that answer
      - heal B
      - await $w -> STALE_REQUEST
      - server lock orders/42 -> no holder

  - name: what another owner of the client holds beside a stray stays
    clauses: [HF-7.2, HF-11.6]
    story:
      - A: acquire gate -> granted $gate
      - B: flood 1100 gate:S same -> queued
      - B: acquire orders/42:S -> granted $b
      - fault B acquire late=60s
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

  - name: a stray that its owner acquires again stays until that is released
    clauses: [HF-7.5, HF-11.5, HF-11.6]
    story:
      - A: acquire orders/42 -> granted $a
      - B: acquire warm -> granted $warm
      - revoke $warm "to see that events are told"
      - B: sees $warm -> lost reason=revoked
      - B: acquire orders/42 owner=job -> queued $w
      - freeze B streams
      - A: release $a -> ok
      - B: flood 1100 bulk -> granted
      - server lock orders/42 -> 1 holder session=B
      - fault B events answer=COMPACTED
      - cut B
      - heal B
      - await $w -> STALE_REQUEST
      - fault B acquire late=2800ms # meanwhile the SDK looks, and does not know of this use
      - B: acquire orders/42 owner=job -> granted $b
      - A: acquire orders/42 -> queued $next
      - still $next during=2500ms
      - B: release $b -> ok
      - await $next -> granted

  - name: a wait goes on though the service has forgotten its request
    clauses: [HF-7.2, HF-11.6]
    story:
      - A: acquire orders/42 -> granted $a
      - B: acquire warm -> granted $warm
      - revoke $warm "to see that events are told"
      - B: sees $warm -> lost reason=revoked
      - B: acquire orders/42 -> queued $w
      - freeze B streams
      - A: release $a -> ok
      - B: flood 1100 bulk -> granted
      - fault B events lose-request times=3
      - cut B
      - heal B
      - await $w -> granted $b
      - B: check $b -> held

  - name: a loss is told though the stream of events broke
    clauses: [HF-11.6, HF-11.3]
    story:
      - A: acquire orders/42 -> granted $a
      - cut A
      - revoke $a "while it was away"
      - heal A
      - A: sees $a -> lost reason=revoked

  - name: a close whose answer is lost is a success
    clauses: [HF-11.9]
    story:
      - A: acquire orders/42 -> granted $a
      - fault A close lose-reply
      - A: close -> ok
      - B: try orders/42 -> granted

  - name: closing a session that has ended is a success
    clauses: [HF-11.9]
    level: core
    story:
      - A: acquire orders/42 -> granted $a
      - end session A "gone"
      - A: sees $a -> lost reason=revoked
      - A: close -> ok

  - name: a retried operation in a batch does not disturb its neighbours
    clauses: [HF-7.6, HF-11.6]
    story:
      - A: acquire warm -> granted
      - fault A acquire delay=300ms
      - A: acquire orders/1 -> pending $w1
      - A: acquire orders/2 -> pending $w2
      - A: acquire "bad//name" -> INVALID_NAME
      - await $w1 -> granted
      - await $w2 -> granted
