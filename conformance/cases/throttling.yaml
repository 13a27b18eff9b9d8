area: throttling
cases:
  - name: quota error has a retry delay
    clauses: [HF-11.18]
    secure: true
    steps:
      - quota A max-grants=1
      - A: acquire orders/1 -> granted $a
      - A: acquire orders/2 -> QUOTA_EXCEEDED has-retry-after
      - wire A acquire -> calls n=2
      - A: release $a -> ok
      - A: acquire orders/2 -> granted

  - name: rate limit slows acquires without failing them
    clauses: [HF-11.18]
    secure: true
    steps:
      - A: warm-up
      - quota A rate=1 burst=1
      - A: acquire orders/1 -> granted
      - A: acquire orders/2 -> granted
      - A: acquire orders/3 -> granted
      - A: acquire orders/4 -> granted
      - wire A acquire -> calls ids=4 min=5 max=10

  - name: retry waits for the suggested delay and keeps its ID
    clauses: [HF-11.18]
    steps:
      - A: warm-up
      - fault A acquire error=RATE_LIMITED retry-after=400ms
      - fault A acquire error=RATE_LIMITED retry-after=400ms per-op
      - A: acquire orders/1 -> granted after=800ms
      - wire A acquire -> calls n=3 ids=1

  - name: backoff delays neither releases nor cancels
    clauses: [HF-11.18]
    steps:
      - A: acquire orders/1 -> granted $a
      - A: acquire orders/1 -> queued $w
      - fault A acquire error=RATE_LIMITED retry-after=5m times=1000
      - start-timer
      - A: acquire orders/2 -> pending
      - wire A acquire since=timer within=5s -> calls done=1
      - A: renew $a -> ok
      - A: cancel $w
      - await $w -> CANCELLED
      - server lock orders/1 -> no waiter
      - A: release $a -> ok

  - name: throttled acquires do not fill the request ID window
    clauses: [HF-11.18, HF-7.2]
    steps:
      - A: acquire orders/1 -> granted $a
      - fault A acquire error=RATE_LIMITED retry-after=5m per-op times=1000
      - A: flood 520 jobs -> pending
      - wire A acquire within=20s -> calls ids=521
      - A: release $a -> ok

  - name: cancelled acquire is not granted later
    clauses: [HF-11.18]
    steps:
      - A: warm-up
      - fault A acquire error=RATE_LIMITED retry-after=300ms per-op times=1000
      - A: acquire orders/1 -> pending $w
      - wire A acquire within=5s -> calls done=1
      - A: cancel $w
      - await $w -> CANCELLED
      - clear-faults A
      - wait 1s
      - server lock orders/1 -> no holder

  - name: throttle after an unknown outcome leaves no grant
    clauses: [HF-11.18]
    steps:
      - A: warm-up
      - fault A acquire drop-response
      - fault A acquire error=RATE_LIMITED retry-after=5m per-op
      - A: acquire orders/1 -> pending $w
      - wire A acquire within=5s -> calls done=2
      - A: cancel $w
      - await $w -> CANCELLED
      - server lock orders/1 -> no holder

  - name: call timeout bounds the backoff
    clauses: [HF-11.18]
    steps:
      - A: open call-timeout=1200ms
      - A: warm-up
      - fault A acquire error=RATE_LIMITED retry-after=5m per-op
      - A: try orders/1 -> unavailable after=1200ms within=4s
      # The request had no effect, so there is nothing to cancel.
      - wait 200ms
      - wire A cancel -> calls n=0

  - name: request that became stale while throttled gets a new ID
    clauses: [HF-11.18]
    steps:
      - A: warm-up
      - fault A acquire error=RATE_LIMITED per-op
      - fault A acquire error=STALE_REQUEST per-op
      - A: acquire orders/1 -> granted
      - wire A acquire -> calls n=3 ids=2

  - name: request with an unknown outcome never gets a new ID
    clauses: [HF-11.18, HF-11.6]
    steps:
      - A: warm-up
      - fault A acquire drop-response
      - fault A acquire error=RATE_LIMITED per-op
      - fault A acquire error=STALE_REQUEST per-op
      - A: acquire orders/1 -> STALE_REQUEST
      - server lock orders/1 -> no holder

  - name: throttled calls stay on their node
    clauses: [HF-11.18]
    nodes: 3
    steps:
      - A: open nodes=leader,followers
      - A: warm-up
      - fault A acquire error=RATE_LIMITED times=6
      - A: acquire orders/1 -> granted
      - wire A acquire node=followers -> calls n=0
