area: loss
cases:
  - name: a client that reaches nobody is at risk, then has lost, before the next one holds
    clauses: [HF-11.2, HF-11.3, HF-2.6]
    level: core
    story:
      - A: open ttl=6s
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - cut A
      - clock
      - A: sees $a -> at-risk
      - A: sees $a -> lost reason=expired after=1s
      - await $w -> granted $b
      - A: check $a -> lost reason=expired
      - expect $b.token > $a.token

  - name: a network that swallows everything is a loss too
    clauses: [HF-11.1, HF-11.2, HF-11.3]
    story:
      - A: open ttl=6s
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - freeze A
      - A: sees $a -> at-risk
      - A: sees $a -> lost reason=expired
      - await $w -> granted
      - A: check $a -> lost reason=expired

  - name: a short break is no loss
    clauses: [HF-11.1, HF-11.3]
    level: core
    story:
      - A: open ttl=8s
      - A: acquire orders/42 -> granted $a
      - cut A
      - wait 1500ms
      - heal A
      - never lost $a during=4s
      - A: check $a -> held

  - name: one renewal that fails is no loss
    clauses: [HF-11.1]
    level: core
    story:
      - A: open ttl=6s
      - A: acquire orders/42 -> granted $a
      - fault A keep-alive lose-request
      - never lost $a during=8s
      - A: check $a -> held
      - wire A keep-alive -> calls least=3

  - name: three renewals in a row that fail are no loss while there is time
    clauses: [HF-11.1]
    story:
      - A: open ttl=6s
      - A: acquire orders/42 -> granted $a
      - fault A keep-alive lose-request times=3
      - never lost $a during=6s
      - A: check $a -> held

  - name: a renewal whose answer is late counts from when it was sent
    clauses: [HF-2.9, HF-11.2]
    level: core
    story:
      - A: open ttl=9s # an attempt may take a sixth of it: the late answer must be waited for
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - fault A keep-alive late=800ms
      - wire A keep-alive within=15s -> calls done=1 most=1
      - wait 100ms
      - A: check $a -> held
      - cut A
      - A: sees $a -> lost reason=expired
      - await $w -> granted

  - name: a loss is final
    clauses: [HF-11.3]
    level: core
    story:
      - A: open ttl=5s
      - A: acquire orders/42 -> granted $a
      - cut A
      - A: sees $a -> lost reason=expired
      - heal A
      - wait 3s
      - A: check $a -> lost reason=expired
      - server lock orders/42 -> no holder
      - A: release $a -> ok

  - name: after a loss the client can acquire anew
    clauses: [HF-11.3]
    level: core
    story:
      - A: open ttl=5s
      - A: acquire orders/42 -> granted $a
      - cut A
      - A: sees $a -> lost reason=expired
      - heal A
      - A: acquire orders/42 -> granted $b
      - expect $b.token > $a.token
      - expect $b.session != $a.session
      - A: check $a -> lost reason=expired

  - name: a loss ends the handle's context
    clauses: [HF-11.3]
    extra: [context]
    story:
      - A: open ttl=5s
      - A: acquire orders/42 -> granted $a
      - A: check $a -> held ended=false
      - cut A
      - A: sees $a -> ended reason=expired
      - A: check $a -> lost ended=true

  - name: a release is no loss
    clauses: [HF-11.3]
    level: core
    story:
      - A: acquire orders/42 -> granted $a
      - A: release $a -> ok
      - never lost $a during=500ms

  - name: a revoked lock is lost, and its session lives on
    clauses: [HF-11.3, HF-9.3]
    level: core
    story:
      - A: acquire orders/1 -> granted $a
      - A: acquire orders/2 -> granted $b
      - revoke $a "out of hours"
      - A: sees $a -> lost reason=revoked
      - A: check $a -> lost reason=revoked
      - A: check $b -> held
      - B: try orders/1 -> granted

  - name: a revoked session takes everything with it
    clauses: [HF-2.3, HF-11.3]
    level: core
    story:
      - A: acquire orders/1 -> granted $a
      - A: acquire orders/2 -> granted $b
      - end session A "maintenance"
      - A: sees $a -> lost reason=revoked
      - A: sees $b -> lost reason=revoked
      - B: try orders/1 orders/2 -> granted

  - name: after its session was revoked a client can acquire anew
    clauses: [HF-2.3]
    story:
      - A: acquire orders/1 -> granted $a
      - end session A "maintenance"
      - A: sees $a -> lost reason=revoked
      - A: acquire orders/1 -> granted $b
      - expect $b.session != $a.session

  - name: what waits in a revoked session ends
    clauses: [HF-2.3]
    story:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - end session B "maintenance"
      - await $w -> REVOKED|SESSION_EXPIRED
      - server lock orders/42 -> no waiter

  - name: what is lost is given up at the service at once if it can be reached
    clauses: [HF-11.3]
    story:
      - clock
      - A: open ttl=20s safety-margin=9500ms
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - fault A keep-alive lose-request times=1000
      - A: sees $a -> lost reason=expired within=40s after=5s
      - wire A close within=10s -> calls least=1
      - await $w -> granted within=30s

  - name: the safety margin makes a lock lost earlier
    clauses: [HF-11.2]
    story:
      - A: open ttl=20s safety-margin=5s
      - A: acquire orders/42 lease=12s -> granted $a
      - B: acquire orders/42 -> queued $w
      - A: sees $a -> lost reason=expired
      - still $w during=1s
      - await $w -> granted

  - name: a handle that is used past its deadline says so at once
    clauses: [HF-11.2]
    story:
      - A: acquire orders/42 lease=5s -> granted $a
      - B: acquire orders/42 -> queued $w
      - await $w -> granted
      - A: check $a -> lost reason=expired

  - name: the locks of an owner within which a lock was lost are known to be lost by themselves
    clauses: [HF-11.3]
    story:
      - A@job: acquire orders/1 lease=5s -> granted $a
      - A@job: acquire orders/2 -> granted $b
      - A: sees $a -> lost reason=expired
      - A: check $b -> held

  - name: a closed client's handles are lost as closed
    clauses: [HF-11.3, HF-11.9]
    story:
      - A: acquire orders/42 -> granted $a
      - A: close -> ok
      - A: check $a -> lost reason=closed
      - B: try orders/42 -> granted
