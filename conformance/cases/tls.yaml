area: tls
cases:
  - name: a lock goes from hand to hand over TLS, with and without a certificate of the client
    clauses: [HF-11.11]
    needs: [tls]
    story:
      - A: open tls=trusted
      - B: open tls=mutual
      - A: acquire orders/42 -> granted $a
      - B: watch orders -> stream $s
      - B: acquire orders/42 -> queued $w
      - A: release $a -> ok
      - await $w -> granted $b
      - B: read lock orders/42 -> 1 holder token=$b
      - B: release $b -> ok

  - name: a wait goes on when its connections break
    clauses: [HF-11.11, HF-11.6]
    needs: [tls]
    story:
      - A: open tls=mutual
      - A: acquire orders/42 -> granted $a
      - A: acquire orders/42 -> queued $w
      - cut A
      - heal A
      - A: release $a -> ok
      - await $w -> granted

  - name: a connection may take as long as the attempt that needs it
    clauses: [HF-11.7]
    needs: [tls]
    story:
      - A: open tls=slow call-timeout=30s
      - A: try orders/42 -> granted

  - name: a server whose certificate a stranger has signed is told nothing
    clauses: [HF-11.11]
    needs: [tls]
    story:
      - A: open tls=stranger call-timeout=2s
      - A: try orders/42 -> unavailable
      - wire A any -> calls n=0

  - name: a server whose certificate has another name is told nothing
    clauses: [HF-11.11]
    needs: [tls]
    story:
      - A: open tls=misnamed call-timeout=2s
      - A: try orders/42 -> unavailable
      - wire A any -> calls n=0

  - name: a server that wants a certificate is unavailable to a client without one
    clauses: [HF-11.11]
    needs: [tls]
    story:
      - A: open tls=anonymous call-timeout=2s
      - A: try orders/42 -> unavailable

  - name: TLS options with an endpoint without a scheme are rejected
    clauses: [HF-11.11]
    needs: [tls]
    story:
      - A: open tls=trusted scheme=none -> INVALID_ARGUMENT field=endpoints

  - name: TLS options with an http endpoint are rejected
    clauses: [HF-11.11]
    needs: [tls]
    story:
      - A: open tls=trusted scheme=http -> INVALID_ARGUMENT field=endpoints
