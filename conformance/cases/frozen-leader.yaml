area: frozen-leader
cases:
  # A TTL of 2 minutes keeps renewals from revealing the frozen node. A client that relies on
  # timeouts alone leaves a silent stream after 20 s.
  - name: waiter receives its grant from the new leader
    clauses: [HF-11.7, HF-10.3]
    nodes: 3
    steps:
      - A: open ttl=2m nodes=followers follow-leader=false # its release is forwarded to the frozen leader
      - B: open ttl=2m nodes=leader,followers
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - wait 500ms # for the event stream to start
      - pause leader
      - A: release $a deadline=40s -> ok within=40s
      - await $w -> granted within=3s
      - resume nodes

  - name: watch resumes without leader following
    clauses: [HF-11.7, HF-10.3]
    nodes: 3
    steps:
      - A: open ttl=2m nodes=followers follow-leader=false
      - B: open nodes=leader,followers follow-leader=false
      - B: watch orders -> stream $s
      - A: acquire orders/42 -> granted $a
      - B: sees $s -> event kind=GRANTED
      - pause leader
      - A: release $a deadline=40s -> ok within=40s
      - B: sees $s -> event kind=RELEASED within=3s
      - resume nodes

  - name: in-flight call fails over before its timeout
    clauses: [HF-11.7, HF-7.1]
    nodes: 3
    steps:
      - A: open ttl=2m nodes=leader,followers
      - fault A acquire delay-response=1600ms times=2 # raises the attempt timeout to 12 s
      - A: acquire warm/1 -> granted
      - A: acquire warm/2 -> granted
      - pause leader
      - A: acquire orders/42 deadline=5800ms -> granted
      - wire A acquire -> calls min=4 ids=3
      - resume nodes

  - name: new client leaves a frozen first endpoint
    clauses: [HF-11.7]
    nodes: 3
    steps:
      - A: open nodes=followers follow-leader=false
      - B: open nodes=leader,followers
      - pause leader
      - A: acquire orders/42 deadline=40s -> granted within=40s
      - B: acquire orders/43 deadline=2950ms -> granted # the first attempt would time out after 3 s
      - resume nodes

  - name: slow leader causes no retries
    clauses: [HF-11.7]
    nodes: 3
    steps:
      - A: open ttl=2m nodes=leader,followers
      - fault A any delay-response=1500ms node=leader times=1000
      - A: acquire orders/42 -> granted $a
      - A: release $a -> ok
      - wire A open -> calls n=1
      - wire A acquire -> calls n=1
      - wire A release -> calls n=1
      - wire A events -> calls n=1
      - wire A await-leader node=leader -> calls n=0
      - wire A await-leader -> calls min=1 max=3

  - name: leadership transfer does not interrupt a watch
    clauses: [HF-11.7]
    nodes: 3
    steps:
      - A: open nodes=leader,followers
      - A: watch orders -> stream $s
      - wire A await-leader within=5s -> calls min=1
      - transfer leadership
      - wait 1500ms
      - wire A watch -> calls n=1

  - name: idle holder does not poll
    clauses: [HF-11.7]
    nodes: 3
    steps:
      - A: open ttl=2m nodes=leader,followers
      - fault A await-leader drop-request times=1000 # an active poll would be retried within 6 s
      - fault A acquire delay-response=1500ms
      - A: acquire orders/42 -> granted
      - wait 1s
      - quiet A during=6s
