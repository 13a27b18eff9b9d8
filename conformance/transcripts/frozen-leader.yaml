# A long TTL keeps renewals from revealing the frozen node.
area: frozen-leader
transcripts:
  - name: waiter receives its grant from the new leader
    clauses: [HF-11.7, HF-10.3]
    steps:
      - A: open ttl=10m nodes=n1,n2,n3
      - on acquire times=1 -> queued
      - A: acquire orders/42 -> pending $w
      - expect acquire -> sent $m
      - expect await-leader node!=n1 -> sent after=250ms before=510ms
      - freeze nodes=n1
      - advance 1s
      - start-timer
      - elect n3
      - send $m -> granted
      - await $w -> granted before=1500ms

  - name: watch resumes without leader following
    clauses: [HF-11.7, HF-10.3]
    steps:
      - A: open nodes=n1,n2 follow-leader=false
      - A: watch orders -> stream $s
      - expect watch node=n1 -> sent $first
      - send $first -> item kind=GRANTED cursor=seen
      - A: sees $s -> event kind=GRANTED
      - freeze nodes=n1
      - advance 1s
      - start-timer
      - elect n3
      - expect watch node=n2 cursor=seen -> sent $second before=1500ms
      - send $second -> item kind=RELEASED
      - A: sees $s -> event kind=RELEASED
      - count any node=n3 -> sent n=0

  - name: in-flight call fails over before its timeout
    clauses: [HF-11.7, HF-7.1]
    steps:
      - A: open ttl=10m nodes=n1,n2,n3
      - on acquire times=2 delay=1600ms -> granted # raises the attempt timeout to 12 s
      - A: acquire warm/1 -> granted within=2s
      - A: acquire warm/2 -> granted within=2s
      - freeze nodes=n1
      - start-timer
      - A: acquire orders/42 -> pending $w
      - blocked $w during=4s
      - elect n2
      - await $w -> granted within=1500ms
      - count acquire -> sent n=2 ids=1

  - name: new client leaves a frozen first endpoint
    clauses: [HF-11.7]
    steps:
      - freeze nodes=n1
      - elect n2
      - A: open nodes=n1,n2,n3
      - A: acquire orders/42 -> granted before=260ms
      - count open node=n1 -> sent n=0

  - name: slow leader causes no retries
    clauses: [HF-11.7]
    steps:
      - A: open ttl=10m nodes=n1,n2,n3
      - on identify -> ok
      - on any node=n1 delay=1500ms -> ok
      - A: acquire orders/42 -> granted $a after=3s
      - A: release $a -> ok after=4500ms
      - count open -> sent n=1
      - count acquire -> sent n=1
      - count release -> sent n=1
      - count events -> sent n=1
      - count await-leader node=n1 -> sent n=0
      - count await-leader -> sent min=1 max=3

  - name: leadership transfer does not interrupt a watch
    clauses: [HF-11.7]
    steps:
      - A: open nodes=n1,n2,n3
      - A: watch orders -> stream $s
      - expect watch node=n1 -> sent $m
      - expect await-leader -> sent after=250ms before=510ms
      - elect n3
      - advance 400ms
      - send $m -> item kind=PROGRESS # reports the new term
      - advance 30s
      - count watch -> sent n=1

  - name: idle holder does not poll
    clauses: [HF-11.7]
    steps:
      - A: open ttl=10m nodes=n1,n2,n3
      - on await-leader -> reset # an active poll would be retried within 6 s
      - on acquire delay=1500ms -> granted
      - A: acquire orders/42 -> granted after=1500ms
      - advance 1s
      - start-timer
      - advance 1m
      - count any -> sent n=0
