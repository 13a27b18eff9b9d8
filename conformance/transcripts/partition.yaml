area: partition
transcripts:
  - name: client fails over from a frozen node
    clauses: [HF-11.7, HF-11.8, HF-11.1]
    steps:
      - A: open ttl=20s nodes=n1,n2,n3
      - A: acquire orders/42 -> granted $a
      - freeze nodes=n1
      - A: acquire orders/43 -> granted before=3100ms
      - count acquire claims=orders/43:X -> sent n=2 ids=1
      - never lost $a during=1m

  - name: event stream leaves a paused leader after a call
    clauses: [HF-11.7, HF-11.6]
    steps:
      - A: open ttl=2m nodes=n1,n2,n3
      - on await-leader -> reset # no other node reports the election
      - on acquire claims=orders/42:X -> queued
      - A: acquire orders/42 -> pending $w
      - expect acquire -> sent $m
      - advance 1s
      - freeze nodes=n1
      - elect n2
      - send $m -> granted
      - start-timer
      - A: acquire orders/43 -> granted before=3100ms
      - await $w -> granted within=100ms

  - name: event stream leaves a paused leader after a renewal
    clauses: [HF-11.7, HF-11.1]
    steps:
      - A: open ttl=12s nodes=n1,n2,n3 # renewals are sent every 4 s and time out after 2 s
      - on await-leader -> reset # no other node reports the election
      - on acquire -> queued
      - A: acquire orders/42 -> pending $w
      - expect acquire -> sent $m
      - freeze nodes=n1
      - elect n2
      - send $m -> granted
      - await $w -> granted before=6600ms
