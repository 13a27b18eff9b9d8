area: loss
transcripts:
  - name: disconnected holder is at risk and then lost
    clauses: [HF-11.2, HF-11.3]
    steps:
      - A: open ttl=6s
      - A: acquire orders/42 -> granted $a
      - cut
      - A: sees $a -> at-risk after=2900ms before=3100ms
      - A: check $a -> held at-risk=true
      - A: sees $a -> lost reason=expired after=5800ms before=5900ms # 0.99 x 6 s, less the margin of 50 ms
      - A: check $a -> lost reason=expired

  - name: frozen network causes loss
    clauses: [HF-11.1, HF-11.2, HF-11.3]
    steps:
      - A: open ttl=6s
      - A: acquire orders/42 -> granted $a
      - freeze
      - A: sees $a -> at-risk before=3100ms
      - A: sees $a -> lost reason=expired after=5800ms before=5900ms
      - count keep-alive -> sent min=2

  - name: short outage is tolerated
    clauses: [HF-11.1, HF-11.3]
    steps:
      - A: open ttl=6s
      - A: acquire orders/42 -> granted $a
      - cut
      - advance 5s
      - heal
      - never lost $a during=30s
      - A: check $a -> held at-risk=false

  - name: session is renewed every third of its TTL
    clauses: [HF-11.1]
    steps:
      - A: open ttl=9s
      - A: acquire orders/42 -> granted $a
      - expect keep-alive session_id=$a -> sent after=2700ms before=3301ms
      - start-timer
      - expect keep-alive -> sent after=2700ms before=3301ms
      - never at-risk $a during=1m

  - name: failed renewals are retried within a tenth of the TTL
    clauses: [HF-11.1]
    steps:
      - A: open ttl=6s
      - A: acquire orders/42 -> granted $a
      - on keep-alive times=3 -> reset
      - expect keep-alive -> sent before=2201ms
      - expect keep-alive -> sent within=600ms
      - expect keep-alive -> sent within=600ms
      - expect keep-alive -> sent within=600ms
      - never lost $a during=30s

  - name: deadline counts from the renewal send time
    clauses: [HF-2.9, HF-11.2]
    steps:
      - A: open ttl=30s safety-margin=1s
      - A: acquire orders/42 -> granted $a
      - on keep-alive times=1 delay=2s -> ok
      - expect keep-alive -> sent before=12s
      - start-timer
      - advance 2s
      - cut
      - A: sees $a -> lost reason=expired after=26s before=28701ms

  - name: loss is permanent
    clauses: [HF-11.3]
    steps:
      - A: open ttl=5s
      - A: acquire orders/42 -> granted $a
      - cut
      - A: sees $a -> lost reason=expired before=5s
      - heal
      - start-timer
      - advance 30s
      - A: check $a -> lost reason=expired
      - A: release $a -> ok
      - count keep-alive -> sent n=0
      - count acquire -> sent n=0

  - name: client can acquire after expiry
    clauses: [HF-11.3]
    steps:
      - A: open ttl=5s
      - A: acquire orders/42 -> granted $a
      - cut
      - A: sees $a -> lost reason=expired before=5s
      - heal
      - A: acquire orders/42 -> granted $b within=5s
      - assert $b.session != $a.session
      - A: check $a -> lost reason=expired

  # Twice the duration of the first call exceeds what remains of the TTL.
  - name: slow first call does not lose the session
    clauses: [HF-11.2]
    steps:
      - A: open ttl=6s
      - on open delay=2s -> ok
      - A: acquire orders/42 -> granted $a after=2s
      - never lost $a during=30s
      - count close -> sent n=0

  - name: loss cancels the handle context
    clauses: [HF-11.3]
    extra: [context]
    steps:
      - A: open ttl=5s
      - A: acquire orders/42 -> granted $a
      - A: check $a -> held ended=false
      - cut
      - A: sees $a -> ended reason=expired before=5s
      - A: check $a -> lost ended=true

  - name: release is not reported as loss
    clauses: [HF-11.3]
    steps:
      - A: acquire orders/42 -> granted $a
      - A: release $a -> ok
      - cut
      - never lost $a during=2m
      - A: check $a -> released

  - name: revoked grant is lost but the session survives
    clauses: [HF-11.3]
    steps:
      - A: acquire orders/1 -> granted $a
      - A: acquire orders/2 -> granted $b
      - send $a -> lost ended=REVOKED
      - A: sees $a -> lost reason=revoked
      - never lost $b during=2m

  - name: lost session is abandoned on the server
    clauses: [HF-11.3]
    steps:
      - A: open ttl=20s safety-margin=9s
      - A: acquire orders/42 -> granted $a
      - on keep-alive -> reset
      - A: sees $a -> lost reason=expired after=10s before=11s
      - expect close session_id=$a abandon=true -> sent

  - name: safety margin brings the loss forward
    clauses: [HF-11.2]
    steps:
      - A: open ttl=20s safety-margin=5s
      - A: acquire orders/42 lease=12s -> granted $a
      - A: sees $a -> lost reason=expired after=6800ms before=6900ms

  - name: inner lock survives loss of an outer lock
    clauses: [HF-11.3]
    steps:
      - A@job: acquire orders/1 lease=5s -> granted $a
      - A@job: acquire orders/2 -> granted $b
      - A: sees $a -> lost reason=expired before=5s
      - advance 1s
      - A: check $b -> held
