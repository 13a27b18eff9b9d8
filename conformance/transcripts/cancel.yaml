area: cancel
transcripts:
  - name: grant racing a cancel is released
    clauses: [HF-4.9, HF-7.5]
    steps:
      - on acquire -> queued
      - on cancel -> hold
      - A: acquire orders/42 -> pending $w
      - expect acquire -> sent $m
      - A: cancel $w
      - await $w -> CANCELLED
      - expect cancel request_id=$m -> sent $c
      - send $m -> granted
      - respond $c -> ok
      - advance 1s
      - count release grant_id=$m -> sent n=1

  - name: caller deadline cancels the wait
    clauses: [HF-7.5, HF-11.9]
    steps:
      - on acquire -> queued
      - A: acquire orders/42 deadline=700ms -> CANCELLED after=700ms
      - expect acquire -> sent $m
      - expect cancel request_id=$m -> sent

  - name: cancel during a retry is not reported as an outage
    clauses: [HF-4.9, HF-11.7]
    steps:
      - on acquire -> reset applied
      - A: acquire orders/42 -> pending $w
      - expect acquire -> sent $m
      - expect acquire request_id=$m -> sent within=1s
      - A: cancel $w
      - await $w -> CANCELLED
      - clear
      - expect release grant_id=$m -> sent within=5s
