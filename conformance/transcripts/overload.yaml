area: overload
transcripts:
  - name: pause delays only new acquires
    clauses: [HF-11.18, HF-10.10]
    steps:
      - A: acquire orders/1 -> granted $a
      - A: acquire orders/2 owner=job -> granted
      - on acquire times=1 -> granted throttle_time=1m
      - A: acquire orders/3 -> granted
      - A: acquire orders/4 -> pending $w
      - blocked $w during=50s
      - A: acquire orders/2 owner=job -> granted
      - A: renew $a -> ok
      - A: release $a -> ok
      - A: read lock orders/3 -> 1 holder
      - A: cancel $w
      - await $w -> CANCELLED
      - advance 1m
      - count acquire -> sent n=3
      - count cancel -> sent n=0

  - name: acquire is sent when the pause ends
    clauses: [HF-11.18]
    steps:
      - A: acquire orders/1 -> granted $a
      - on release -> ok throttle_time=1s
      - A: release $a -> ok
      - A: try orders/1 -> granted after=1s before=1260ms
      - count acquire -> sent n=2

  - name: pause lasts for at most 75 seconds
    clauses: [HF-11.18]
    steps:
      - on acquire times=1 -> granted throttle_time=1h
      - A: acquire orders/1 -> granted
      - A: acquire orders/2 -> granted after=1m before=75010ms

  - name: pause counts against the wait limit
    clauses: [HF-11.18]
    steps:
      - A: acquire orders/1 -> granted $a
      - on release -> ok throttle_time=1s
      - A: release $a -> ok
      - start-timer
      - A: acquire orders/1 wait=10s -> granted after=1s before=1260ms
      - count acquire wait>=8740ms wait<=9s -> sent n=1

  - name: wait limit ends a pause
    clauses: [HF-11.18]
    steps:
      - A: acquire orders/1 -> granted $a
      - on release -> ok throttle_time=1m
      - A: release $a -> ok
      - A: acquire orders/1 wait=400ms -> RATE_LIMITED has-retry-after after=400ms
      - advance 2m
      - count acquire -> sent n=1

  - name: close ends a pause
    clauses: [HF-11.18]
    steps:
      - A: acquire orders/1 -> granted $a
      - on release -> ok throttle_time=1m
      - A: release $a -> ok
      - A: acquire orders/1 -> pending $w
      - blocked $w during=1s
      - A: close -> ok
      - await $w -> CLOSED
      - count acquire -> sent n=1

  - name: backoff counts against the wait limit
    clauses: [HF-11.18]
    steps:
      - on acquire times=1 -> RATE_LIMITED retry_after=1s per-op
      - A: acquire orders/1 wait=10s -> granted after=1s before=1260ms
      - count acquire -> sent n=2
      - count acquire wait>=8740ms wait<=9s -> sent n=1

  - name: wait limit ends a backoff
    clauses: [HF-11.18]
    steps:
      - on acquire -> RATE_LIMITED retry_after=1m per-op
      - A: acquire orders/1 wait=400ms -> RATE_LIMITED after=400ms
      - advance 2m
      - count acquire -> sent n=1
      - count cancel -> sent n=0

  - name: refused session pauses later acquires too
    clauses: [HF-11.18]
    steps:
      - on open -> RATE_LIMITED retry_after=1m
      - A: acquire orders/1 wait=2s -> RATE_LIMITED after=2s
      - A: acquire orders/1 wait=400ms -> RATE_LIMITED after=2400ms
      - count open -> sent n=1

  - name: acquire outwaits a refused session
    clauses: [HF-11.18]
    steps:
      - A: open call-timeout=2s
      - on open times=1 -> RATE_LIMITED retry_after=2500ms
      - A: acquire orders/1 -> granted after=2500ms before=3135ms
      - B: open call-timeout=2s
      - start-timer
      - on open times=1 -> RATE_LIMITED retry_after=2500ms
      - B: acquire orders/2 wait=20s -> granted after=2500ms before=3135ms
      - count open -> sent n=2

  - name: wait limit ends before a slow refusal arrives
    clauses: [HF-11.18]
    steps:
      - on open delay=500ms -> RATE_LIMITED retry_after=1m
      - A: acquire orders/1 wait=1ms -> RATE_LIMITED after=500ms before=600ms

  - name: retry budget spans calls
    clauses: [HF-11.35]
    steps:
      - on acquire times=1 -> OUTCOME_UNKNOWN
      - A: acquire orders/1 -> granted within=60ms
      - on acquire times=1 -> NO_QUORUM
      - A: acquire orders/2 -> granted within=60ms
      - on acquire times=1 -> OUTCOME_UNKNOWN
      - A: acquire orders/3 -> granted within=60ms
      - on acquire times=1 -> NO_QUORUM
      - A: acquire orders/4 -> granted within=60ms
      - on acquire times=1 -> OUTCOME_UNKNOWN
      - A: acquire orders/5 -> granted within=60ms
      - on acquire times=1 -> NO_QUORUM
      - start-timer
      - A: acquire orders/6 -> granted after=2s before=2510ms

  - name: busy node is not suspected
    clauses: [HF-11.18]
    steps:
      - A: open ttl=10m nodes=n1,n2,n3
      - A: acquire orders/1 -> granted $a
      - on acquire times=1 -> granted throttle_time=1ms
      - A: acquire orders/2 -> granted $b
      - start-timer
      - on release delay=1500ms -> ok
      - advance 28s
      - A: release $a -> ok within=1510ms
      - count any node!=n1 -> sent n=0
      - advance 1s
      - A: release $b -> ok within=1510ms
      - count await-leader -> sent n=1

  - name: idle session stays at its node
    clauses: [HF-11.7]
    steps:
      - A: open ttl=3s nodes=n2,n3,n1
      - A: acquire orders/1 -> granted
      - A: acquire orders/2 -> granted
      - expect acquire claims=orders/2:X node=n1 -> sent
      - advance 30s
      - count keep-alive node=n2 -> sent min=27
      - count keep-alive node!=n2 -> sent n=0
      - count events node!=n2 -> sent n=0

  - name: slow first call causes no poll
    clauses: [HF-11.7]
    steps:
      - A: open nodes=n1,n2,n3
      - on read delay=2s -> ok
      - A: read lock orders/1 -> ok after=2s
      - count await-leader -> sent n=0

  - name: slow renewal causes no poll
    clauses: [HF-11.7]
    steps:
      - A: open ttl=9s nodes=n1,n2,n3
      - A: acquire orders/1 -> granted
      - on keep-alive delay=1s -> ok
      - advance 30s
      - count await-leader -> sent n=0

  - name: unreachable event stream waits for a response
    clauses: [HF-11.7]
    steps:
      - A: open ttl=10m
      - on events -> reset
      - A: acquire orders/1 -> granted $a
      - advance 14s
      - count events -> sent min=2 max=3 # the response to the acquire may allow a third
      - clear
      - start-timer
      - A: release $a -> ok
      - expect events -> sent before=210ms

  - name: idle stream resumes long before the next renewal
    clauses: [HF-11.7]
    steps:
      - A: open ttl=10m
      - on events -> reset
      - A: acquire orders/1 -> granted $a
      - advance 2s
      - clear
      - send $a -> lost
      - A: sees $a -> lost reason=revoked before=16s
