area: frozen-leader
cases:
  - name: waiter and watch continue at the new leader
    clauses: [HF-11.7, HF-10.3]
    nodes: 3
    steps:
      - A: open ttl=2m nodes=followers follow-leader=false # its release is forwarded to the frozen leader
      - B: open ttl=2m nodes=leader,followers
      - B: watch orders -> stream $s
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - wire B await-leader within=60s -> calls min=1
      - pause leader
      - A: release $a deadline=60s -> ok within=60s
      - await $w -> granted $b within=60s
      - B: sees $s -> event kind=GRANTED token=$b within=60s; 1 event kind=RELEASED
      - resume nodes
