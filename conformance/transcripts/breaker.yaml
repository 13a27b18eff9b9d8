area: breaker
transcripts:
  - name: opens after five failures and recovers
    clauses: [HF-11.8]
    steps:
      - on read times=5 -> UNAVAILABLE
      - A: read lock orders/42 -> pending $r
      - expect read -> sent
      - expect read -> sent within=50ms
      - expect read -> sent within=100ms
      - expect read -> sent within=200ms
      - expect read -> sent within=400ms
      - start-timer
      - await $r -> lock after=2s before=3s
      - count read -> sent n=1
      - start-timer
      - on read times=4 -> UNAVAILABLE
      - A: read lock orders/42 -> lock before=751ms # four more failures do not open it again

  - name: open breaker blocks calls
    clauses: [HF-11.8]
    steps:
      - A: open call-timeout=1900ms
      - on read -> UNAVAILABLE
      - A: read lock orders/42 -> unavailable within=2s
      - count read -> sent n=5

  - name: failed trial call opens the breaker again
    clauses: [HF-11.8]
    steps:
      - A: open call-timeout=1m
      - on read times=6 -> UNAVAILABLE
      - A: read lock orders/42 -> lock after=4s before=7s
      - count read -> sent n=7

  - name: internal errors are failures
    clauses: [HF-11.8]
    steps:
      - on read times=5 -> INTERNAL
      - A: read lock orders/42 -> lock after=2s before=4s

  - name: reads succeed after connections are restored
    clauses: [HF-11.8]
    steps:
      - A: open call-timeout=1900ms
      - cut
      - A: read lock orders/42 -> unavailable within=2s
      - count read -> sent n=5
      - heal
      - A: read lock orders/42 -> lock after=2s before=3s

  - name: contention is not a failure
    clauses: [HF-11.8]
    steps:
      - on acquire times=7 -> HELD
      - A: try orders/42 -> HELD
      - A: try orders/42 -> HELD
      - A: try orders/42 -> HELD
      - A: try orders/42 -> HELD
      - A: try orders/42 -> HELD
      - A: try orders/42 -> HELD
      - A: try orders/42 -> HELD
      - A: try orders/43 -> granted

  - name: invalid requests are not failures
    clauses: [HF-11.8]
    steps:
      - on read times=6 -> INVALID_ARGUMENT
      - A: read lock orders/42 times=6 -> INVALID_ARGUMENT
      - A: try orders/42 -> granted

  - name: renewals bypass an open breaker
    clauses: [HF-11.8]
    steps:
      - A: open ttl=3s call-timeout=1900ms
      - A: acquire orders/42 -> granted $a
      - on read -> UNAVAILABLE
      - A: read lock orders/42 -> pending
      - advance 800ms
      - count read -> sent n=5
      - expect keep-alive -> sent before=1101ms
      - never at-risk $a during=10s

  - name: releases bypass an open breaker
    clauses: [HF-11.8, HF-11.9]
    steps:
      - A: acquire orders/42 -> granted $a
      - on read -> UNAVAILABLE
      - A: read lock orders/42 -> pending
      - advance 800ms
      - count read -> sent n=5
      - A: release $a -> ok
      - expect release grant_id=$a -> sent

  - name: NOT_LEADER is not a failure
    clauses: [HF-11.8, HF-11.7]
    steps:
      - A: open call-timeout=1900ms
      - A: acquire warm -> granted
      - on read -> NOT_LEADER
      - A: read lock orders/42 -> unavailable within=2s
      - count read -> sent min=6
      - A: try orders/42 -> granted

  - name: RATE_LIMITED is not a failure
    clauses: [HF-11.8, HF-11.7]
    steps:
      - A: open call-timeout=1900ms
      - A: acquire warm -> granted
      - on read -> RATE_LIMITED
      - A: read lock orders/42 -> unavailable within=2s
      - count read -> sent min=6
      - A: try orders/42 -> granted
