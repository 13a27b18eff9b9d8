area: min-hold
transcripts:
  - name: grant racing a cancel does not suppress the job
    clauses: [HF-11.26, HF-28.2]
    steps:
      - on acquire delay=2s -> granted
      - A: acquire jobs/report min-hold=1h -> pending $w
      - expect acquire min_hold=1h -> sent $m
      - A: cancel $w
      - await $w -> CANCELLED
      - expect release grant_id=$m waive_min_hold=true -> sent within=3s

  - name: grant racing a close does not suppress the job
    clauses: [HF-11.9, HF-11.26, HF-28.2]
    steps:
      - on acquire delay=1s -> granted
      - A: acquire jobs/report min-hold=1h -> pending $w
      - expect acquire -> sent $m
      - A: close -> ok within=2s
      - await $w -> CLOSED
      - expect release grant_id=$m waive_min_hold=true -> sent
      - count close -> sent n=1
      - A: try other -> CLOSED

  - name: grant racing a close that releases locks does not suppress the job
    clauses: [HF-11.9, HF-11.26, HF-28.2]
    steps:
      - on acquire delay=1s -> granted
      - on release -> hold
      - A: acquire jobs/report min-hold=1h -> pending $w
      - expect acquire -> sent $m
      - A: close release -> pending $c
      - expect release grant_id=$m waive_min_hold=true -> sent $r within=1100ms
      - count close -> sent n=0
      - respond $r -> ok
      - await $c -> ok within=1s
      - await $w -> CLOSED
      - count close -> sent n=1

  - name: release by the application keeps the minimum hold
    clauses: [HF-11.26]
    steps:
      - A: acquire jobs/report min-hold=1h -> granted $a
      - A: release $a -> ok
      - expect release grant_id=$a waive_min_hold=false -> sent
