area: wait
transcripts:
  - name: grant arrives as an event
    clauses: [HF-11.6]
    steps:
      - on acquire -> queued
      - A: acquire orders/42 -> pending $w
      - expect acquire claims=orders/42:X -> sent $m
      - blocked $w during=1m
      - send $m -> granted
      - await $w -> granted $a token=$m
      - A: release $a -> ok
      - expect release grant_id=$a -> sent
