area: addresses
cases:
  - name: each address of a name is an endpoint
    clauses: [HF-11.39, HF-11.13]
    nodes: 3
    steps:
      - A: open dns
      - A: acquire orders/42 -> granted
      - wire A identify node=n1 within=5s -> calls n=1
      - wire A identify node=n2 within=5s -> calls n=1
      - wire A identify node=n3 within=5s -> calls n=1

  - name: silent addresses do not fail the first acquire
    clauses: [HF-11.39]
    nodes: 3
    steps:
      - A: open dns
      - freeze A nodes=n1,n2
      - A: acquire orders/42 -> granted $a
      - A: release $a -> ok

  - name: silent address does not fail the first read
    clauses: [HF-11.39]
    nodes: 3
    steps:
      - A: open dns
      - freeze A nodes=n1
      - A: read lock orders/42 -> no holder

  - name: address is verified against the name
    clauses: [HF-11.39, HF-11.11]
    nodes: 3
    needs: [tls]
    steps:
      - A: open dns tls=mutual
      - cut A nodes=n1
      - A: acquire orders/42 -> granted $a
      - A: release $a -> ok
      - B: open dns tls=wrong-name call-timeout=2s
      - B: try orders/42 -> unavailable
      - wire B any -> calls n=0

  - name: holder follows a changed address
    clauses: [HF-11.39]
    nodes: 3
    steps:
      - A: open dns ttl=12s
      - resolve A nodes=n1
      - A: acquire orders/42 -> granted $a
      - freeze A nodes=n1
      - wait 1s
      - resolve A nodes=n2
      - never lost $a during=12s
      - A: release $a -> ok

  - name: known addresses outlast the resolver
    clauses: [HF-11.39]
    steps:
      - A: open dns
      - A: acquire orders/42 -> granted $a
      - resolve A none
      - cut A
      - A: release $a -> pending $r
      - blocked $r during=1500ms
      - heal A
      - await $r -> ok
      - A: acquire orders/43 -> granted
      - A: read lock orders/42 -> no holder

  - name: name that does not resolve yet is retried
    clauses: [HF-11.39]
    steps:
      - A: open dns call-timeout=60s
      - resolve A none
      - A: acquire orders/42 -> pending $w
      - blocked $w during=1s
      - resolve A
      - await $w -> granted
