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

  - name: close marks handles as lost
    clauses: [HF-11.3, HF-11.9]
    steps:
      - A: acquire orders/42 -> granted $a
      - A: close release -> ok
      - A: check $a -> lost reason=closed
      - B: try orders/42 -> granted
