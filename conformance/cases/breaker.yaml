area: breaker
cases:
  # The first message on the event stream resets the count of consecutive failures. Cases that count
  # failures first revoke a lock and wait for the event, to be sure that the stream has started.
  # This case delays the stream to verify that technique.
  - name: opens after five failures and recovers
    clauses: [HF-11.8]
    level: core
    nodes: 1
    steps:
      - fault A events delay-request=100ms
      - A: acquire warm -> granted $warm
      - revoke $warm "confirm that the event stream is open"
      - A: sees $warm -> lost reason=revoked
      - fault A read error=UNAVAILABLE times=5
      - start-timer
      - A: read lock orders/42 -> lock after=2s
      - wire A read -> calls n=6

  - name: open breaker blocks calls
    clauses: [HF-11.8]
    nodes: 1
    steps:
      - A: open call-timeout=1900ms
      - A: warm-up
      - A: acquire warm -> granted $warm
      - revoke $warm "confirm that the event stream is open"
      - A: sees $warm -> lost reason=revoked
      - fault A read error=UNAVAILABLE times=1000
      - A: read lock orders/42 -> unavailable
      - wire A read -> calls min=3 max=5

  - name: contention is not a failure
    clauses: [HF-11.8]
    level: core
    steps:
      - A: acquire orders/42 -> granted
      - B: try orders/42 -> HELD
      - B: try orders/42 -> HELD
      - B: try orders/42 -> HELD
      - B: try orders/42 -> HELD
      - B: try orders/42 -> HELD
      - B: try orders/42 -> HELD
      - B: try orders/42 -> HELD
      - B: try orders/43 -> granted before=1800ms

  - name: invalid requests are not failures
    clauses: [HF-11.8]
    steps:
      - A: try "bad//name" -> INVALID_NAME
      - A: try "bad//name" -> INVALID_NAME
      - A: try "bad//name" -> INVALID_NAME
      - A: try "bad//name" -> INVALID_NAME
      - A: try "bad//name" -> INVALID_NAME
      - A: try "bad//name" -> INVALID_NAME
      - A: try orders/42 -> granted before=1800ms

  - name: renewals bypass an open breaker
    clauses: [HF-11.8]
    nodes: 1
    steps:
      - A: open ttl=3s call-timeout=1200ms
      - A: warm-up
      - fault A read error=UNAVAILABLE times=1000
      - A: acquire warm -> granted
      - A: acquire orders/42 -> granted $a
      - start-timer
      - A: read lock orders/42 -> unavailable
      - wire A keep-alive since=timer within=10s -> calls min=1 before=1800ms
      - A: check $a -> held

  - name: releases bypass an open breaker
    clauses: [HF-11.8, HF-11.9]
    level: core
    nodes: 1
    steps:
      - A: open call-timeout=1200ms
      - A: warm-up
      - A: acquire orders/42 -> granted $a
      - fault A read error=UNAVAILABLE times=1000
      - A: read lock orders/42 -> unavailable
      - A: release $a -> ok before=1s
      - server lock orders/42 -> no holder

  - name: NOT_LEADER is not a failure
    clauses: [HF-11.8, HF-11.7]
    nodes: 1
    steps:
      - A: open call-timeout=1200ms
      - A: warm-up
      - A: acquire warm -> granted
      - fault A read error=NOT_LEADER times=1000
      - A: read lock orders/42 -> unavailable
      - A: try orders/42 -> granted before=1s

  - name: internal errors are failures
    clauses: [HF-11.8]
    nodes: 1
    steps:
      - A: acquire warm -> granted $warm
      - revoke $warm "confirm that the event stream is open"
      - A: sees $warm -> lost reason=revoked
      - fault A read error=INTERNAL times=5
      - A: read lock orders/42 -> lock after=2s

  # This case does not check that the breaker opened: the number of reset connections does not reveal
  # how many failures the SDK counted, because an HTTP library may reconnect within one attempt.
  - name: reads succeed after connections are restored
    clauses: [HF-11.8]
    nodes: 1
    steps:
      - A: open call-timeout=1900ms
      - A: warm-up
      - A: acquire warm -> granted
      - cut A
      - A: read lock orders/42 -> unavailable
      - heal A
      - wait 2s
      - A: read lock orders/42 -> lock

  - name: RATE_LIMITED is not a failure
    clauses: [HF-11.8, HF-11.7]
    nodes: 1
    steps:
      - A: acquire warm -> granted
      - fault A read error=RATE_LIMITED times=6
      - A: read lock orders/42 -> lock within=15s
      - wire A read -> calls n=7
