area: throttling
transcripts:
  - name: quota error is not retried
    clauses: [HF-11.18]
    steps:
      - on acquire -> QUOTA_EXCEEDED retry_after=1s per-op
      - A: acquire orders/1 -> QUOTA_EXCEEDED has-retry-after
      - advance 10s
      - count acquire -> sent n=1

  - name: retry waits for the suggested delay and keeps its ID
    clauses: [HF-11.18]
    steps:
      - on acquire times=1 -> RATE_LIMITED retry_after=400ms
      - on acquire times=1 -> RATE_LIMITED retry_after=400ms per-op
      - A: acquire orders/1 -> pending $w
      - expect acquire -> sent $m
      - expect acquire request_id=$m -> sent after=400ms before=510ms
      - start-timer
      - expect acquire request_id=$m -> sent after=400ms before=510ms
      - await $w -> granted

  - name: backoff delays neither releases nor cancels
    clauses: [HF-11.18]
    steps:
      - A: acquire orders/1 -> granted $a
      - start-timer
      - on acquire times=1 -> queued
      - on acquire -> RATE_LIMITED retry_after=5m
      - A: acquire orders/2 -> pending $w
      - expect acquire -> sent $m
      - A: acquire orders/3 -> pending
      - expect acquire claims=orders/3:X -> sent
      - A: renew $a -> ok
      - A: cancel $w
      - await $w -> CANCELLED
      - expect cancel request_id=$m -> sent
      - A: release $a -> ok
      - count release -> sent n=1

  - name: throttled acquires do not fill the request ID window
    clauses: [HF-11.18, HF-7.2]
    steps:
      - A: acquire orders/1 -> granted $a
      - on acquire -> RATE_LIMITED retry_after=5m per-op
      - A: flood 520 jobs -> pending
      - advance 10ms
      - count acquire -> sent ids=521
      - A: release $a -> ok
      - count release -> sent n=1

  - name: cancelled acquire is not granted later
    clauses: [HF-11.18]
    steps:
      - on acquire times=1 -> RATE_LIMITED retry_after=300ms per-op
      - A: acquire orders/1 -> pending $w
      - expect acquire -> sent
      - A: cancel $w
      - await $w -> CANCELLED
      - advance 10s
      - count acquire -> sent n=1
      - count cancel -> sent n=0

  - name: throttle after an unknown outcome leaves no grant
    clauses: [HF-11.18]
    steps:
      - on acquire times=1 -> reset applied
      - on acquire -> RATE_LIMITED retry_after=5m per-op
      - A: acquire orders/1 -> pending $w
      - expect acquire -> sent $m
      - expect acquire request_id=$m -> sent within=60ms
      - A: cancel $w
      - await $w -> CANCELLED
      - expect cancel request_id=$m -> sent
      - expect release grant_id=$m -> sent

  - name: call timeout bounds the backoff
    clauses: [HF-11.18]
    steps:
      - A: open call-timeout=1200ms
      - on acquire -> RATE_LIMITED retry_after=5m per-op
      - A: try orders/1 -> unavailable after=1200ms
      - advance 7m
      - count acquire -> sent n=1
      - count cancel -> sent n=0 # the request had no effect

  - name: request that became stale while throttled gets a new ID
    clauses: [HF-11.18]
    steps:
      - on acquire times=1 -> RATE_LIMITED per-op
      - on acquire times=1 -> STALE_REQUEST per-op
      - A: acquire orders/1 -> granted within=160ms
      - count acquire -> sent n=3 ids=2

  - name: request with an unknown outcome never gets a new ID
    clauses: [HF-11.18, HF-11.6]
    steps:
      - on acquire times=1 -> reset applied
      - on acquire times=1 -> RATE_LIMITED per-op
      - on acquire times=1 -> STALE_REQUEST per-op
      - A: acquire orders/1 -> STALE_REQUEST within=160ms
      - expect acquire -> sent $m
      - expect release grant_id=$m -> sent within=1100ms
      - count acquire -> sent n=3 ids=1

  - name: throttled calls stay on their node
    clauses: [HF-11.18]
    steps:
      - A: open nodes=n1,n2,n3
      - on acquire times=6 -> RATE_LIMITED
      - A: acquire orders/1 -> granted within=3200ms
      - count acquire node=n1 -> sent n=7 ids=1
