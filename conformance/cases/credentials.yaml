area: credentials
cases:
  - name: token value authenticates every kind of call
    clauses: [HF-11.14]
    secure: true
    steps:
      - A: open auth=value
      - A: watch orders -> stream $s
      - A: acquire orders/1 -> granted $a
      - B: acquire orders/1 -> queued $w
      - A: read lock orders/1 -> 1 holder principal=A; 1 waiter principal=B
      - A: read sessions -> 1 session principal=A
      - A: release $a -> ok
      - await $w -> granted $b
      - A: sees $s -> event kind=GRANTED token=$b

  - name: missing token is rejected
    clauses: [HF-11.16]
    secure: true
    steps:
      - A: open auth=none
      - A: acquire orders/1 -> UNAUTHENTICATED
      - A: read lock orders/1 -> UNAUTHENTICATED

  - name: wrong token is rejected until it is replaced
    clauses: [HF-11.16]
    secure: true
    steps:
      - token A wrong
      - A: acquire orders/1 -> UNAUTHENTICATED
      - token A
      - A: acquire orders/1 -> granted

  - name: malformed token is rejected
    clauses: [HF-11.14]
    secure: true
    steps:
      - token A malformed
      - A: open auth=value -> INVALID_ARGUMENT has-field

  - name: expired token is rejected
    clauses: [HF-11.16]
    secure: true
    steps:
      - token A ttl=1s
      - A: open auth=value
      - wait 1200ms
      - A: acquire orders/1 -> UNAUTHENTICATED

  - name: token file rotates while holding waiting and watching
    clauses: [HF-11.14, HF-11.16]
    secure: true
    steps:
      - A: open auth=file
      - A: acquire orders/1 -> granted $a
      - A: watch orders -> stream $s
      - A: acquire orders/1 -> queued $w
      - token A
      - revoke-tokens A old
      - wire A watch within=20s -> calls min=2
      - A: check $a -> held
      - A: release $a -> ok
      - await $w -> granted $b
      - A: sees $s -> event kind=GRANTED token=$b; 1 event kind=QUEUED
      - A: read lock orders/1 -> 1 holder token=$b principal=A

  - name: certificates expire while holding waiting and watching
    clauses: [HF-11.15]
    secure: true
    steps:
      - cert A ttl=3s
      - A: open auth=cert
      - cert A # the client connects with the first one, unless a second has passed
      - A: acquire orders/1 -> granted $a
      - A: watch orders -> stream $s
      - A: acquire orders/1 -> queued $w
      - blocked $w during=3s
      - A: check $a -> held
      - A: release $a -> ok
      - await $w -> granted $b
      - A: sees $s -> event kind=GRANTED token=$b; 1 event kind=QUEUED
      - A: read lock orders/1 -> 1 holder token=$b principal=A

  - name: half-rotated certificate is ignored
    clauses: [HF-11.15]
    secure: true
    steps:
      - cert A
      - A: open auth=cert
      - cert A key-only
      - wait 1100ms
      - A: acquire orders/1 -> granted

  - name: replaced CA bundle is used
    clauses: [HF-11.15]
    secure: true
    steps:
      - trust A other
      - A: open auth=file direct call-timeout=60s
      - A: acquire orders/1 -> pending $w
      - blocked $w during=500ms
      - trust A cluster
      - await $w -> granted

  - name: new TLS files replace working connections
    clauses: [HF-11.15]
    secure: true
    steps:
      - A: open auth=file direct
      - A: acquire orders/1 -> granted
      - trust A other
      - wait 1100ms # the client reads the files at most once a second
      - A: acquire orders/2 -> pending $w
      - blocked $w during=500ms
      - trust A cluster
      - await $w -> granted

  - name: revoked token ends a watch
    clauses: [HF-11.16]
    secure: true
    steps:
      - A: watch orders -> stream $s
      - revoke-tokens A
      - await $s -> UNAUTHENTICATED

  - name: forked child authenticates
    clauses: [HF-11.14]
    secure: true
    extra: [fork]
    allow: [leaked-sessions]
    steps:
      - A: acquire orders/1 -> granted $a
      - token A
      - revoke-tokens A old
      - A: extra fork $a -> row lost=forked acquired=true

  - name: http endpoint for a TLS port suggests https
    clauses: [HF-13.4]
    secure: true
    steps:
      - A: open direct scheme=http auth=none call-timeout=10s
      - A: try orders/1 -> INTERNAL|UNAVAILABLE mentions=https
