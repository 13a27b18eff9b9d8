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

  - name: acquire blocks by default
    clauses: [HF-11.9]
    steps:
      - on acquire -> queued
      - A: acquire orders/42 -> pending $w
      - expect acquire wait>=1m -> sent $m
      - blocked $w during=1m
      - start-timer
      - send $m -> WAIT_LIMIT_REACHED
      - expect acquire request_id!=$m -> sent $again
      - blocked $w during=1m
      - send $again -> granted
      - await $w -> granted token=$again
