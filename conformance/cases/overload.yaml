area: overload
cases:
  - name: pause delays only new acquires
    clauses: [HF-11.18, HF-10.10]
    steps:
      - A: acquire orders/1 -> granted $a
      - A: acquire orders/2 owner=job -> granted $b
      - fault A acquire throttle-time=1m
      - A: acquire orders/3 -> granted $c
      - A: acquire orders/4 -> pending $w
      - blocked $w during=500ms
      - A: acquire orders/2 owner=job -> granted $again
      - A: renew $a -> ok
      - A: release $a -> ok
      - A: read lock orders/3 -> 1 holder
      - A: cancel $w
      - await $w -> CANCELLED
      - wire A acquire -> calls ids=3
      - wire A cancel -> calls n=0

  - name: acquire is sent when the pause ends
    clauses: [HF-11.18]
    steps:
      - A: acquire orders/1 -> granted $a
      - fault A release throttle-time=1s
      - A: release $a -> ok
      - A: try orders/1 -> granted after=500ms
      - wire A acquire -> calls n=2

  - name: pause counts against the wait limit
    clauses: [HF-11.18]
    steps:
      - A: acquire orders/1 -> granted $a
      - fault A release throttle-time=1s
      - A: release $a -> ok
      - start-timer
      - A: acquire orders/1 wait=10s -> granted
      - wire A acquire since=timer -> calls n=1 wait=9500ms

  - name: wait limit ends a pause
    clauses: [HF-11.18]
    steps:
      - A: acquire orders/1 -> granted $a
      - fault A release throttle-time=1m
      - A: release $a -> ok
      - A: acquire orders/1 wait=400ms -> RATE_LIMITED has-retry-after after=400ms within=3s
      - wire A acquire -> calls n=1

  - name: close ends a pause
    clauses: [HF-11.18]
    steps:
      - A: acquire orders/1 -> granted $a
      - fault A release throttle-time=1m
      - A: release $a -> ok
      - A: acquire orders/1 -> pending $w
      - blocked $w during=300ms
      - A: close -> ok within=3s
      - await $w -> CLOSED

  - name: backoff counts against the wait limit
    clauses: [HF-11.18]
    steps:
      - A: warm-up
      - fault A acquire error=RATE_LIMITED retry-after=1s per-op
      - A: acquire orders/1 wait=10s -> pending $w
      - wire A acquire within=5s -> calls done=1
      - start-timer
      - await $w -> granted
      - wire A acquire since=timer -> calls n=1 wait=9s

  - name: wait limit ends a backoff
    clauses: [HF-11.18]
    steps:
      - A: warm-up
      - fault A acquire error=RATE_LIMITED retry-after=1m per-op
      - A: acquire orders/1 wait=400ms -> RATE_LIMITED after=400ms within=3s
      - wire A acquire -> calls n=1
      - wire A cancel -> calls n=0

  - name: refused session pauses later acquires too
    clauses: [HF-11.18]
    steps:
      - A: read lock orders/1 -> no holder
      - fault A open error=RATE_LIMITED retry-after=1m
      - A: acquire orders/1 wait=2s -> RATE_LIMITED after=2s within=4s
      - A: acquire orders/1 wait=400ms -> RATE_LIMITED after=400ms within=3s
      - wire A open -> calls n=1

  - name: acquire outwaits a refused session
    clauses: [HF-11.18]
    alone: true # a retry that is in flight at the second call timeout leaves an empty session behind
    steps:
      - A: open call-timeout=2s
      - A: read lock orders/1 -> no holder
      - B: open call-timeout=2s
      - B: read lock orders/2 -> no holder
      - fault A open error=RATE_LIMITED retry-after=2500ms
      - fault B open error=RATE_LIMITED retry-after=2500ms
      - A: acquire orders/1 -> pending $w
      - B: acquire orders/2 wait=20s -> granted after=2500ms
      - await $w -> granted after=2500ms

  - name: wait limit ends before a slow refusal arrives
    clauses: [HF-11.18]
    steps:
      - A: read lock orders/1 -> no holder
      - fault A open drop-request times=2
      - fault A open error=RATE_LIMITED retry-after=1m
      - A: acquire orders/1 wait=1ms -> RATE_LIMITED within=3s

  - name: retry budget spans calls
    clauses: [HF-11.35]
    steps:
      - A: open ttl=10m
      - A: warm-up
      - fault A acquire error=OUTCOME_UNKNOWN
      - A: acquire orders/1 -> granted before=2s
      - fault A acquire error=NO_QUORUM
      - A: acquire orders/2 -> granted before=2s
      - fault A acquire error=OUTCOME_UNKNOWN
      - A: acquire orders/3 -> granted before=2s
      - fault A acquire error=NO_QUORUM
      - A: acquire orders/4 -> granted before=2s
      - fault A acquire error=OUTCOME_UNKNOWN
      - A: acquire orders/5 -> granted before=2s
      - fault A acquire error=NO_QUORUM
      - A: acquire orders/6 -> granted after=2s

  - name: busy node is not suspected
    clauses: [HF-11.18]
    nodes: 3
    alone: true # a slow second acquire rightly causes a poll, before the client learns of the pause
    steps:
      - A: open ttl=2m nodes=leader,followers
      - A: acquire orders/1 -> granted $a
      - fault A acquire throttle-time=1ms
      - A: acquire orders/2 -> granted
      - start-timer
      - fault A release delay-response=1500ms
      - A: release $a -> ok
      - wire A any node=followers since=timer -> calls n=0

  - name: idle session stays at its node
    clauses: [HF-11.7]
    nodes: 3
    alone: true # a renewal that takes 500 ms (TTL/6) has failed, and the session then rightly moves
    steps:
      - A: open ttl=3s nodes=followers,leader
      - A: acquire orders/1 -> granted
      - wire A keep-alive within=10s -> calls min=2
      - wire A keep-alive node=leader -> calls n=0
      - wire A events node=leader -> calls n=0

  - name: slow first call causes no poll
    clauses: [HF-11.7]
    nodes: 3
    steps:
      - A: open nodes=leader,followers
      - fault A open delay-response=1s
      - A: warm-up
      - wire A await-leader -> calls n=0

  - name: slow renewal causes no poll
    clauses: [HF-11.7]
    nodes: 3
    steps:
      - A: open ttl=9s nodes=leader,followers
      - A: acquire orders/1 -> granted
      - fault A keep-alive delay-response=1s
      - wire A keep-alive within=10s -> calls min=1
      - start-timer
      - wire A keep-alive within=10s -> calls done=1
      - wire A await-leader since=timer -> calls n=0

  - name: unreachable event stream waits for a response
    clauses: [HF-11.7]
    steps:
      - A: open ttl=10m
      - fault A events drop-request times=1000
      - A: acquire orders/1 -> granted $a
      - wait 2s
      - wire A events -> calls max=4
      - clear-faults A
      - start-timer
      - A: release $a -> ok
      - wire A events since=timer within=5s -> calls min=1

  - name: idle stream resumes long before the next renewal
    clauses: [HF-11.7]
    steps:
      - A: open ttl=10m
      - fault A events drop-request times=1000
      - A: acquire orders/1 -> granted $a
      - wait 2s
      - clear-faults A
      - revoke $a "out of hours"
      - A: sees $a -> lost reason=revoked
