area: retry
transcripts:
  - name: retries back off
    clauses: [HF-11.7]
    steps:
      - A: open call-timeout=1m
      - on read -> NOT_LEADER
      - A: read lock orders/42 -> pending $r
      - expect read -> sent
      - expect read -> sent within=50ms
      - expect read -> sent within=100ms
      - expect read -> sent within=200ms
      - await $r -> unavailable after=58s before=60010ms
      - count read -> sent min=35 max=100 # the delay is at most 2 s, and 1 s on average

  - name: call timeout bounds a non-blocking call
    clauses: [HF-11.9, HF-11.7]
    steps:
      - A: open call-timeout=1200ms
      - A: acquire warm -> granted
      - freeze
      - A: try orders/42 -> unavailable after=1200ms

  - name: caller deadline bounds all attempts
    clauses: [HF-11.7]
    steps:
      - A: acquire warm -> granted
      - on acquire -> NO_QUORUM
      - A: acquire orders/42 deadline=1500ms -> CANCELLED|NO_QUORUM|CIRCUIT_OPEN|UNAVAILABLE after=1500ms

  - name: attempt timeout doubles up to 5 s for reads
    clauses: [HF-11.7]
    steps:
      - A: open call-timeout=1m
      - on read times=2 -> hold
      - A: read lock orders/42 -> pending $r
      - expect read -> sent $first
      - await $first -> cancelled after=3s
      - expect read -> sent $second within=50ms
      - start-timer
      - await $second -> cancelled after=5s
      - await $r -> lock within=100ms

  - name: later rejections do not hide an unknown outcome
    clauses: [HF-11.7, HF-7.3]
    steps:
      - A: acquire orders/42 -> granted $a
      - on revoke times=1 -> OUTCOME_UNKNOWN
      - on revoke -> NO_QUORUM
      - A: revoke-grant $a -> OUTCOME_UNKNOWN within=2m

  - name: later rejections do not hide a lost response
    clauses: [HF-11.7, HF-7.3]
    steps:
      - A: acquire orders/42 -> granted $a
      - on revoke times=1 -> reset
      - on revoke -> NO_QUORUM
      - A: revoke-grant $a -> OUTCOME_UNKNOWN within=2m

  - name: rejections alone are not an unknown outcome
    clauses: [HF-11.7, HF-7.3]
    steps:
      - A: acquire orders/42 -> granted $a
      - on revoke -> NO_QUORUM
      - A: revoke-grant $a -> NO_QUORUM|CIRCUIT_OPEN|UNAVAILABLE within=2m
