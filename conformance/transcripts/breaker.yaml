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
