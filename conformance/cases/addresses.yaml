area: addresses
cases:
  - name: each address of a name is an endpoint
    clauses: [HF-11.39, HF-11.13]
    nodes: 3
    steps:
      - A: open dns
      - A: acquire orders/42 -> granted
      - wire A identify node=n1 within=20s -> calls min=1
      - wire A identify node=n2 within=20s -> calls min=1
      - wire A identify node=n3 within=20s -> calls min=1

  - name: silent addresses do not fail the first acquire
    clauses: [HF-11.39]
    nodes: 3
    steps:
      - A: open dns call-timeout=60s
      - freeze A nodes=n1,n2
      - A: acquire orders/42 -> granted $a
      - A: release $a -> ok

  - name: silent address does not fail the first read
    clauses: [HF-11.39]
    nodes: 3
    steps:
      - A: open dns call-timeout=60s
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
      - A: open dns ttl=21s
      - resolve A nodes=n1
      - A: acquire orders/42 -> granted $a
      - cut A nodes=n1
      - resolve A nodes=n2
      - wire A keep-alive node=n2 within=20s -> calls done=1
      - A: check $a -> held
      - A: release $a -> ok

  - name: known addresses outlast the resolver
    clauses: [HF-11.39]
    steps:
      - A: open dns ttl=2m
      - A: acquire orders/42 -> granted $a
      - resolve A none
      - cut A
      - A: acquire orders/43 -> pending $w
      - blocked $w during=1500ms # until the client has looked the name up again
      - heal A
      - await $w -> granted
      - A: release $a -> ok
      - A: read lock orders/42 -> no holder

  - name: name that does not resolve yet is retried
    clauses: [HF-11.39]
    steps:
      - A: open dns call-timeout=60s
      - resolve A none
      - A: acquire orders/42 -> pending $w
      - blocked $w during=300ms
      - resolve A
      - await $w -> granted
