area: tls
cases:
  - name: handoff works over TLS and mutual TLS
    clauses: [HF-11.11]
    needs: [tls]
    steps:
      - A: open tls=trusted
      - B: open tls=mutual
      - A: acquire orders/42 -> granted $a
      - B: watch orders -> stream $s
      - B: acquire orders/42 -> queued $w
      - A: release $a -> ok
      - await $w -> granted $b
      - B: read lock orders/42 -> 1 holder token=$b
      - B: release $b -> ok

  - name: waiter survives a reconnect
    clauses: [HF-11.11, HF-11.6]
    needs: [tls]
    steps:
      - A: open tls=mutual
      - A: acquire orders/42 -> granted $a
      - A: acquire orders/42 -> queued $w
      - cut A
      - heal A
      - A: release $a -> ok
      - await $w -> granted

  - name: slow handshake succeeds
    clauses: [HF-11.7]
    needs: [tls]
    steps:
      - A: open tls=slow call-timeout=60s
      - A: try orders/42 -> granted within=60s

  - name: untrusted CA is rejected
    clauses: [HF-11.11]
    needs: [tls]
    steps:
      - A: open tls=untrusted-ca call-timeout=2s
      - A: try orders/42 -> unavailable
      - wire A any -> calls n=0

  - name: wrong host name is rejected
    clauses: [HF-11.11]
    needs: [tls]
    steps:
      - A: open tls=wrong-name call-timeout=2s
      - A: try orders/42 -> unavailable
      - wire A any -> calls n=0

  - name: missing client certificate fails as unavailable
    clauses: [HF-11.11]
    needs: [tls]
    steps:
      - A: open tls=no-client-cert call-timeout=2s
      - A: try orders/42 -> unavailable

  - name: endpoint without a scheme is rejected
    clauses: [HF-11.11]
    needs: [tls]
    steps:
      - A: open tls=trusted scheme=none -> INVALID_ARGUMENT field=endpoints

  - name: http endpoint is rejected
    clauses: [HF-11.11]
    needs: [tls]
    steps:
      - A: open tls=trusted scheme=http -> INVALID_ARGUMENT field=endpoints
