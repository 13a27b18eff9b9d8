area: sessions
transcripts:
  - name: open starts again if its session expired unconfirmed
    clauses: [HF-11.40, HF-7.4]
    steps:
      - on open times=1 -> reset applied
      - on open times=1 -> SESSION_EXPIRED ended=SESSION_EXPIRED
      - A: acquire orders/1 -> granted within=1s
      - count open -> sent n=3 nonces=2

  - name: unknown session is reported as forked
    clauses: [HF-11.3]
    steps:
      - A: open ttl=6s
      - A: acquire orders/42 -> granted $a
      - on keep-alive -> SESSION_NOT_FOUND
      - A: sees $a -> lost reason=forked before=2201ms

  - name: expired session is not silently reopened
    clauses: [HF-2.3, HF-11.3]
    steps:
      - A: open ttl=6s
      - A: acquire orders/42 -> granted $a
      - on keep-alive -> SESSION_EXPIRED ended=SESSION_EXPIRED
      - A: sees $a -> lost reason=expired before=2201ms
      - advance 1m
      - count open -> sent n=1
      - count acquire -> sent n=1
      - count keep-alive -> sent n=1
