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

  - name: missing token fails promptly
    clauses: [HF-11.16]
    secure: true
    steps:
      - A: open auth=none
      - A: acquire orders/1 -> UNAUTHENTICATED
      - A: read lock orders/1 -> UNAUTHENTICATED
      - wire A open -> calls n=1

  - name: wrong token is not retried and opens no breaker
    clauses: [HF-11.16, HF-11.8]
    secure: true
    nodes: 1
    steps:
      - token A wrong
      - A: read lock orders/1 times=10 -> UNAUTHENTICATED
      - A: acquire orders/1 -> UNAUTHENTICATED before=1900ms
      - wire A read -> calls n=10
      - wire A open -> calls n=1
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

  - name: replacement token is tried only once
    clauses: [HF-11.16]
    secure: true
    steps:
      - A: read lock orders/1 -> ok
      - token A wrong
      - revoke-tokens A
      - start-timer
      - A: read lock orders/1 -> UNAUTHENTICATED
      - wire A read since=timer -> calls n=2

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
      - wire A watch within=5s -> calls min=2
      - A: check $a -> held
      - A: release $a -> ok
      - await $w -> granted $b
      - A: sees $s -> event kind=GRANTED token=$b; 1 event kind=QUEUED
      - A: read lock orders/1 -> 1 holder token=$b principal=A

  - name: callback tokens expire while holding waiting and watching
    clauses: [HF-11.14, HF-11.16]
    secure: true
    steps:
      - token A ttl=3s every=500ms
      - A: acquire orders/1 -> granted $a
      - A: watch orders -> stream $s
      - A: acquire orders/1 -> queued $w
      - wire A watch within=10s -> calls min=2
      - A: check $a -> held
      - A: release $a -> ok
      - await $w -> granted $b
      - A: sees $s -> event kind=GRANTED token=$b; 1 event kind=QUEUED
      - A: read lock orders/1 -> 1 holder token=$b principal=A

  - name: certificates expire while holding waiting and watching
    clauses: [HF-11.15]
    secure: true
    steps:
      # The first certificate is long-lived, because a client cannot be created during a rotation.
      - cert A
      - A: open auth=cert
      - cert A ttl=4s every=1s
      - wait 1s
      - A: acquire orders/1 -> granted $a
      - A: watch orders -> stream $s
      - A: acquire orders/1 -> queued $w
      - blocked $w during=4500ms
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
      - A: open auth=file direct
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
      - wait 1500ms
      - A: acquire orders/2 -> pending $w
      - blocked $w during=500ms
      - trust A cluster
      - await $w -> granted

  - name: empty or missing token file keeps the last token
    clauses: [HF-11.14]
    secure: true
    steps:
      - A: open auth=file
      - B: open auth=file
      - token A empty
      - token B missing
      - wait 1100ms
      - A: acquire orders/1 -> granted
      - B: acquire orders/2 -> granted

  - name: callback outage delays nothing while the token is valid
    clauses: [HF-11.14]
    secure: true
    steps:
      - A: warm-up
      - B: warm-up
      - token A ttl=12s
      - token B ttl=12s
      - revoke-tokens A old
      - revoke-tokens B old
      - A: acquire orders/1 -> granted $a
      - B: acquire orders/2 -> granted $b
      - token A hang
      - token B missing
      # After half of the lifetime, the next call starts a refresh.
      - wait 6s
      - A: renew $a -> ok before=4s
      - B: renew $b -> ok before=4s
      - A: close release -> ok
      - B: close release -> ok

  - name: failing callback without a token is reported
    clauses: [HF-11.14]
    secure: true
    steps:
      - token A missing
      - A: acquire orders/1 -> UNAUTHENTICATED mentions=callback
      - wire A open -> calls n=0
      - token A
      - A: acquire orders/1 -> granted

  - name: token that is fixed in time loses nothing
    clauses: [HF-11.16]
    secure: true
    steps:
      - B: acquire orders/1 -> granted $b
      - A: acquire orders/2 -> granted $kept
      - A: acquire orders/3 -> granted $a
      - A: acquire orders/1 -> queued $w
      - revoke-tokens A
      - A: try orders/4 -> UNAUTHENTICATED
      - A: release $a -> pending $r
      - wire A release within=5s -> calls done=2
      - blocked $w during=1s
      - B: release $b -> ok
      - token A
      - await $r -> ok
      - await $w -> granted
      - server lock orders/3 -> no holder
      - A: check $kept -> held

  - name: revoked token loses the lock at its deadline
    clauses: [HF-11.16, HF-11.3]
    secure: true
    steps:
      - A: open ttl=4s
      - A: watch orders -> stream $s
      - start-timer
      - A: acquire orders/1 -> granted $a
      - revoke-tokens A
      - await $s -> UNAUTHENTICATED
      - A: sees $a -> lost reason=expired after=2s
      - A: renew $a -> LOST mentions=UNAUTHENTICATED
      - server lock orders/1 -> no holder

  - name: rejection after an unknown outcome leaves no grant
    clauses: [HF-11.16]
    steps:
      - A: warm-up
      - fault A acquire drop-response
      - fault A acquire error=UNAUTHENTICATED
      - fault A cancel error=UNAUTHENTICATED times=2
      - fault A release error=UNAUTHENTICATED times=2
      - A: acquire orders/1 -> UNAUTHENTICATED
      - server lock orders/1 -> no holder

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

  - name: waiter leaves a frozen leader
    clauses: [HF-11.14, HF-11.7]
    secure: true
    nodes: 3
    steps:
      - allow A orders
      - A: acquire orders/1 -> granted $a
      - A: acquire orders/1 -> queued $w
      - wire A await-leader within=5s -> calls min=1
      - pause leader
      - A: release $a -> ok
      - await $w -> granted
      - wire A any -> calls refused=0
      - resume nodes

  - name: http endpoint for a TLS port suggests https
    clauses: [HF-13.4]
    secure: true
    steps:
      - A: open direct scheme=http auth=none call-timeout=2s
      - A: try orders/1 -> INTERNAL|UNAVAILABLE mentions=https
