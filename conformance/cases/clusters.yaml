area: clusters
cases:
  - name: wiped node does not bootstrap a second cluster
    clauses: [HF-10.9]
    nodes: 3
    steps:
      - A: open ttl=300s
      - A: acquire orders/42 -> granted $a
      - kill n2
      - kill n3
      - wipe n1
      - restart n1
      - B: open call-timeout=120s
      - B: acquire orders/42 -> pending $w
      - blocked $w during=3s
      - restart nodes
      - server lock orders/42 within=60s -> 1 holder token=$a; 1 waiter
      - A: release $a -> ok
      - await $w -> granted $b
      - expect $b.token > $a.token
