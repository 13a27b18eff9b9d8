area: loss
cases:
  - name: disconnected holder is at risk and then lost
    clauses: [HF-11.2, HF-11.3, HF-2.6]
    level: core
    steps:
      - A: open ttl=6s
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - cut A
      - start-timer
      - A: sees $a -> at-risk
      - A: sees $a -> lost reason=expired after=1s
      - await $w -> granted $b
      - A: check $a -> lost reason=expired
      - expect $b.token > $a.token

  - name: frozen network causes loss
    clauses: [HF-11.1, HF-11.2, HF-11.3]
    steps:
      - A: open ttl=6s
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - freeze A
      - A: sees $a -> at-risk
      - A: sees $a -> lost reason=expired
      - await $w -> granted
      - A: check $a -> lost reason=expired

  - name: short outage is tolerated
    clauses: [HF-11.1, HF-11.3]
    level: core
    steps:
      - A: open ttl=8s
      - A: acquire orders/42 -> granted $a
      - cut A
      - wait 1500ms
      - heal A
      - never lost $a during=4s
      - A: check $a -> held

  - name: one failed renewal is tolerated
    clauses: [HF-11.1]
    level: core
    steps:
      - A: open ttl=6s
      - A: acquire orders/42 -> granted $a
      - fault A keep-alive drop-request
      - never lost $a during=8s
      - A: check $a -> held
      - wire A keep-alive -> calls min=3

  - name: three failed renewals are tolerated
    clauses: [HF-11.1]
    steps:
      - A: open ttl=6s
      - A: acquire orders/42 -> granted $a
      - fault A keep-alive drop-request times=3
      - never lost $a during=6s
      - A: check $a -> held

  - name: deadline counts from the renewal send time
    clauses: [HF-2.9, HF-11.2]
    level: core
    steps:
      - A: open ttl=9s # the renewal timeout (TTL/6) must exceed the 800 ms delay
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - fault A keep-alive delay-response=800ms
      - wire A keep-alive within=15s -> calls done=1 max=1
      - wait 100ms
      - A: check $a -> held
      - cut A
      - A: sees $a -> lost reason=expired
      - await $w -> granted

  - name: loss is permanent
    clauses: [HF-11.3]
    level: core
    steps:
      - A: open ttl=5s
      - A: acquire orders/42 -> granted $a
      - cut A
      - A: sees $a -> lost reason=expired
      - heal A
      - wait 3s
      - A: check $a -> lost reason=expired
      - server lock orders/42 -> no holder
      - A: release $a -> ok

  - name: client can acquire after expiry
    clauses: [HF-11.3]
    level: core
    steps:
      - A: open ttl=5s
      - A: acquire orders/42 -> granted $a
      - cut A
      - A: sees $a -> lost reason=expired
      - heal A
      - A: acquire orders/42 -> granted $b
      - expect $b.token > $a.token
      - expect $b.session != $a.session
      - A: check $a -> lost reason=expired

  # Twice the duration of the first call exceeds what remains of the TTL.
  - name: slow first call does not lose the session
    clauses: [HF-11.2]
    nodes: 1
    steps:
      - A: open ttl=6s
      - fault A open delay-response=2s
      - A: acquire orders/42 -> granted $a
      - A: check $a -> held
      - wire A close -> calls n=0

  - name: loss cancels the handle context
    clauses: [HF-11.3]
    extra: [context]
    steps:
      - A: open ttl=5s
      - A: acquire orders/42 -> granted $a
      - A: check $a -> held ended=false
      - cut A
      - A: sees $a -> ended reason=expired
      - A: check $a -> lost ended=true

  - name: release is not reported as loss
    clauses: [HF-11.3]
    level: core
    steps:
      - A: acquire orders/42 -> granted $a
      - A: release $a -> ok
      - never lost $a during=500ms

  - name: revoked grant is lost but the session survives
    clauses: [HF-11.3, HF-9.3]
    level: core
    steps:
      - A: acquire orders/1 -> granted $a
      - A: acquire orders/2 -> granted $b
      - revoke $a "out of hours"
      - A: sees $a -> lost reason=revoked
      - A: check $a -> lost reason=revoked
      - A: check $b -> held
      - B: try orders/1 -> granted

  - name: revoked session loses all grants
    clauses: [HF-2.3, HF-11.3]
    level: core
    steps:
      - A: acquire orders/1 -> granted $a
      - A: acquire orders/2 -> granted $b
      - end session A "maintenance"
      - A: sees $a -> lost reason=revoked
      - A: sees $b -> lost reason=revoked
      - B: try orders/1 orders/2 -> granted

  - name: client can acquire after session revocation
    clauses: [HF-2.3]
    steps:
      - A: acquire orders/1 -> granted $a
      - end session A "maintenance"
      - A: sees $a -> lost reason=revoked
      - A: acquire orders/1 -> granted $b
      - expect $b.session != $a.session

  - name: session revocation ends waiters
    clauses: [HF-2.3]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - end session B "maintenance"
      - await $w -> REVOKED|SESSION_EXPIRED
      - server lock orders/42 -> no waiter

  - name: lost session is abandoned on the server
    clauses: [HF-11.3]
    steps:
      - start-timer
      - A: open ttl=20s safety-margin=9500ms
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - fault A keep-alive drop-request times=1000
      - A: sees $a -> lost reason=expired within=40s after=5s
      - wire A close within=10s -> calls min=1
      - await $w -> granted within=30s

  - name: safety margin brings the loss forward
    clauses: [HF-11.2]
    steps:
      - A: open ttl=20s safety-margin=5s
      - A: acquire orders/42 lease=12s -> granted $a
      - B: acquire orders/42 -> queued $w
      - A: sees $a -> lost reason=expired
      - blocked $w during=1s
      - await $w -> granted

  - name: check detects an expired lease
    clauses: [HF-11.2]
    steps:
      - A: acquire orders/42 lease=5s -> granted $a
      - B: acquire orders/42 -> queued $w
      - await $w -> granted
      - A: check $a -> lost reason=expired

  - name: inner lock survives loss of an outer lock
    clauses: [HF-11.3]
    steps:
      - A@job: acquire orders/1 lease=5s -> granted $a
      - A@job: acquire orders/2 -> granted $b
      - A: sees $a -> lost reason=expired
      - A: check $b -> held

  - name: close marks handles as lost
    clauses: [HF-11.3, HF-11.9]
    steps:
      - A: acquire orders/42 -> granted $a
      - A: close release -> ok
      - A: check $a -> lost reason=closed
      - B: try orders/42 -> granted
