area: breaker
cases:
  # The first message of the events is a success of its node, and may come at any time. Who counts failures in a row
  # waits until it has come; here it is late on purpose.
  - name: five failures in a row keep the client from a node, and a probe lets it back
    clauses: [HF-11.8]
    level: core
    nodes: 1
    story:
      - fault A events delay=100ms
      - A: acquire warm -> granted $warm
      - revoke $warm "to see that events are told"
      - A: sees $warm -> lost reason=revoked
      - fault A read answer=UNAVAILABLE times=5
      - clock
      - A: read lock orders/42 -> lock after=2s
      - wire A read -> calls n=6

  - name: an open breaker lets nobody through before its time
    clauses: [HF-11.8]
    nodes: 1
    story:
      - A: open call-timeout=1900ms
      - A: acquire warm -> granted $warm
      - revoke $warm "to see that events are told"
      - A: sees $warm -> lost reason=revoked
      - fault A read answer=UNAVAILABLE times=1000
      - A: read lock orders/42 -> unavailable
      - wire A read -> calls least=3 most=5

  - name: contention trips nothing
    clauses: [HF-11.8]
    level: core
    story:
      - A: acquire orders/42 -> granted
      - B: try orders/42 -> HELD
      - B: try orders/42 -> HELD
      - B: try orders/42 -> HELD
      - B: try orders/42 -> HELD
      - B: try orders/42 -> HELD
      - B: try orders/42 -> HELD
      - B: try orders/42 -> HELD
      - B: try orders/43 -> granted before=1800ms

  - name: mistakes of the caller trip nothing
    clauses: [HF-11.8]
    story:
      - A: try "bad//name" -> INVALID_NAME
      - A: try "bad//name" -> INVALID_NAME
      - A: try "bad//name" -> INVALID_NAME
      - A: try "bad//name" -> INVALID_NAME
      - A: try "bad//name" -> INVALID_NAME
      - A: try "bad//name" -> INVALID_NAME
      - A: try orders/42 -> granted before=1800ms

  - name: renewals go through an open breaker
    clauses: [HF-11.8]
    nodes: 1
    story:
      - A: open ttl=3s call-timeout=1200ms
      - fault A read answer=UNAVAILABLE times=1000
      - A: acquire warm -> granted
      - A: acquire orders/42 -> granted $a
      - clock
      - A: read lock orders/42 -> unavailable
      - wire A keep-alive since=clock within=10s -> calls least=1 before=1800ms
      - A: check $a -> held

  - name: a release goes through an open breaker
    clauses: [HF-11.8, HF-11.9]
    level: core
    nodes: 1
    story:
      - A: open call-timeout=1200ms
      - A: acquire orders/42 -> granted $a
      - fault A read answer=UNAVAILABLE times=1000
      - A: read lock orders/42 -> unavailable
      - A: release $a -> ok before=1s
      - server lock orders/42 -> no holder

  - name: a not-leader answer is no failure of its node
    clauses: [HF-11.8, HF-11.7]
    nodes: 1
    story:
      - A: open call-timeout=1200ms
      - A: acquire warm -> granted
      - fault A read answer=NOT_LEADER times=1000
      - A: read lock orders/42 -> unavailable
      - A: try orders/42 -> granted before=1s

  - name: internal errors count as failures
    clauses: [HF-11.8]
    nodes: 1
    story:
      - A: acquire warm -> granted $warm
      - revoke $warm "to see that events are told"
      - A: sees $warm -> lost reason=revoked
      - fault A read answer=INTERNAL times=5
      - A: read lock orders/42 -> lock after=2s

  - name: a node that refuses connections is left alone after five failures
    clauses: [HF-11.8]
    nodes: 1
    story:
      - A: open call-timeout=1900ms
      - A: acquire warm -> granted
      - cut A
      - A: read lock orders/42 -> unavailable
      - heal A
      - wait 2s
      - A: read lock orders/42 -> lock

  - name: a rate limit is no failure of its node
    clauses: [HF-11.8, HF-11.7]
    nodes: 1
    story:
      - A: acquire warm -> granted
      - fault A read answer=RATE_LIMITED times=6
      - A: read lock orders/42 -> lock within=15s
      - wire A read -> calls n=7
