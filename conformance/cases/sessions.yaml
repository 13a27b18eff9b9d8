area: sessions
cases:
  - name: client uses one session
    clauses: [HF-2.1, HF-2.4]
    level: core
    steps:
      - A: acquire orders/1 -> granted $a
      - A: acquire orders/2 -> granted $b
      - expect $a.session = $b.session
      - server sessions -> 1 session session=A grants=2

  - name: TTL and metadata are reported
    clauses: [HF-2.1, HF-9.1]
    steps:
      - A: open ttl=7s
      - A: acquire orders/1 -> granted
      - server sessions -> 1 session ttl_ms=7000 metadata="conformance actor A"

  - name: default metadata identifies the process
    clauses: [HF-11.19]
    steps:
      - A: open default-meta
      - A: acquire orders/1 -> granted
      - server sessions -> 1 session metadata-matches=".+, .+, pid [0-9]+|browser, .+|web, unknown host"; no session metadata-matches="conformance actor.*"

  - name: default TTL is 30 seconds
    clauses: [HF-2.1]
    steps:
      - A: acquire orders/1 -> granted
      - server sessions -> 1 session ttl_ms=30000

  - name: out-of-range TTL is rejected
    clauses: [HF-2.1, HF-10.6]
    steps:
      - A: open ttl=500ms
      - A: acquire orders/1 -> INVALID_TTL

  - name: open with a dropped response creates one session
    clauses: [HF-7.4, HF-11.7]
    level: core
    steps:
      - fault A open drop-response
      - A: acquire orders/1 -> granted $a
      - server sessions -> 1 session
      - wire A open -> calls n=2 nonces=1

  - name: open survives three dropped requests
    clauses: [HF-7.4, HF-11.7]
    steps:
      - fault A open drop-request times=3
      - A: acquire orders/1 -> granted $a
      - server sessions -> 1 session
      - wire A open -> calls n=4 nonces=1

  - name: duplicated open creates one session
    clauses: [HF-7.4]
    steps:
      - fault A open duplicate
      - A: acquire orders/1 -> granted $a
      - A: check $a -> held
      - server sessions -> 1 session

  - name: clients have separate sessions
    clauses: [HF-2.1]
    steps:
      - A: acquire orders/1 -> granted $a
      - B: acquire orders/2 -> granted $b
      - expect $a.session != $b.session
      - A: close release -> ok
      - B: check $b -> held

  - name: killed holder expires after its TTL
    clauses: [HF-2.3, HF-2.7]
    level: core
    steps:
      - B: watch orders -> stream $s
      - A: open ttl=5s
      - start-timer
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - kill A
      - B: sees $s -> event kind=EXPIRED grant=$a after=5s
      - await $w -> granted

  - name: killed waiter is removed on expiry
    clauses: [HF-4.10, HF-2.3]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: open ttl=5s
      - B: acquire orders/42 -> queued $w1
      - C: acquire orders/42 -> queued $w2
      - kill B
      - server sessions -> no session session=B
      - A: release $a -> ok
      - await $w2 -> granted

  - name: endpoint without a scheme uses http
    clauses: [HF-11.34]
    nodes: 1
    steps:
      - A: open scheme=none
      - A: try orders/42 -> granted

  - name: endpoint with an unknown scheme is rejected
    clauses: [HF-11.34]
    steps:
      - A: open scheme=grpc -> INVALID_ARGUMENT field=endpoints
