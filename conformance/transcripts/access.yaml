area: access
transcripts:
  - name: denied requests are not retried
    clauses: [HF-11.17]
    steps:
      - on open times=1 -> PERMISSION_DENIED
      - A: acquire orders/1 -> PERMISSION_DENIED
      - advance 10s
      - count open -> sent n=1
      - on acquire -> PERMISSION_DENIED per-op
      - on read -> PERMISSION_DENIED
      - A: acquire orders/1 -> PERMISSION_DENIED
      - A: read lock orders/1 -> PERMISSION_DENIED
      - advance 10s
      - count acquire -> sent n=1
      - count read -> sent n=1

  - name: each operation of a batch has its own result
    clauses: [HF-11.17, HF-7.6]
    steps:
      - on acquire times=2 delay=1s -> granted # with two batches in flight, the remaining acquires share the third
      - on acquire claims=invoices/1:X -> PERMISSION_DENIED per-op
      - A: acquire first -> pending
      - A: acquire second -> pending
      - expect acquire claims=second:X -> sent within=500ms
      - A: acquire orders/1 -> pending $a
      - A: acquire invoices/1 -> pending $b
      - A: acquire orders/2 -> pending $c
      - await $a -> granted within=2s
      - await $b -> PERMISSION_DENIED
      - await $c -> granted
      - count acquire batch=3 -> sent n=3

  - name: release outlasts a temporary change of principal
    clauses: [HF-11.17]
    steps:
      - token alice
      - A: open auth=callback
      - A: acquire orders/1 -> granted $a
      - token bob
      - on any bearer=alice -> UNAUTHENTICATED
      - on any bearer=bob -> PERMISSION_DENIED
      - A: try orders/2 -> PERMISSION_DENIED within=1s
      - A: release $a -> pending $r
      - blocked $r during=500ms
      - count release bearer=bob -> sent min=2
      - token alice2
      - clear
      - on any bearer!=alice2 -> UNAUTHENTICATED
      - await $r -> ok within=3s
      - count release grant_id=$a bearer=alice2 -> sent n=1

  - name: new principal gets a new session after the old one expires
    clauses: [HF-11.17]
    steps:
      - token alice
      - A: open ttl=6s auth=callback
      - A: acquire orders/1 -> granted $a
      - token bob
      - on any bearer=alice -> UNAUTHENTICATED
      - on any session_id=$a -> PERMISSION_DENIED
      - A: sees $a -> lost reason=expired after=5800ms before=5900ms
      - count keep-alive bearer=bob -> sent min=6
      - A: renew $a -> LOST mentions=PERMISSION_DENIED
      - A: acquire orders/1 -> granted $b
      - assert $b.session != $a.session
      - count open bearer=bob -> sent n=1

  - name: denial after an unknown outcome leaves no grant
    clauses: [HF-11.17]
    steps:
      - on acquire times=1 -> reset applied
      - on acquire -> PERMISSION_DENIED per-op
      - A: acquire orders/1 -> PERMISSION_DENIED within=60ms
      - expect acquire -> sent $m
      - expect cancel request_id=$m -> sent within=200ms
      - expect release grant_id=$m -> sent
