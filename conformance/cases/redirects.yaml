area: redirects
cases:
  - name: calls follow the namespace and stay at its home
    clauses: [HF-11.30, HF-11.33]
    sharded: true
    nodes: 1
    steps:
      - move other
      - A: acquire orders/42 -> granted $a
      - server lock orders/42 -> 1 holder token=$a
      - B: read lock orders/42 stale -> 1 holder token=$a
      - C: watch orders -> stream $s
      - freeze B nodes=n1 # the directory
      - fault B open error=NO_QUORUM node=other times=2
      - B: acquire orders/42 -> queued $w
      - A: release $a -> ok
      - await $w -> granted $b
      - C: sees $s -> event kind=GRANTED token=$b
      - wire A acquire node=n1 -> calls n=0
      - wire B open node=n1 -> calls n=0

  - name: member redirects to all nodes of the directory cluster
    clauses: [HF-11.30]
    sharded: true
    nodes: 3
    steps:
      - A: open nodes=other
      - cut A nodes=n1
      - A: acquire orders/42 -> granted $a
      - server lock orders/42 -> 1 holder token=$a

  - name: holder can take further locks while a move drains
    clauses: [HF-30.4, HF-4.14]
    sharded: true
    steps:
      - A: acquire orders/42 -> granted $a
      - move other start
      - A: sees $a -> release-requested
      - B: try bills -> SUSPENDED mentions=moving
      - B: try orders/42 -> HELD
      - A: try bills -> granted $b
      - A: release $b -> ok
      - A: release $a -> ok
      - move other

  - name: waiters and watches continue after a move
    clauses: [HF-11.31]
    sharded: true
    needs: [election]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: watch orders -> stream $s
      - B: observe orders/42 -> stream $leaders
      - B: acquire orders/42 -> queued $w
      - move other start
      - A: sees $a -> release-requested
      - A: release $a -> ok
      - move other
      - await $w -> granted $b
      - expect $b.token > $a.token
      - B: sees $leaders -> leader token=$b
      - B: sees $s -> event kind=MOVED; no event kind=COMPACTED
      - A: acquire orders/42 wait=600s -> queued $back
      - B: sees $s -> event kind=QUEUED
      - move main start
      - B: sees $b -> release-requested
      - B: release $b -> ok
      - move main
      - await $back -> granted $c
      - expect $c.token > $b.token
      - B: sees $s -> event kind=MOVED; no event kind=COMPACTED

  - name: idle session is replaced without an error
    clauses: [HF-11.31]
    sharded: true
    nodes: 1
    steps:
      - A: open ttl=300s
      - freeze A nodes=n1 streams # so that only the acquire learns of the move
      - A: acquire orders/42 -> granted $a
      - A: release $a -> ok
      - move other
      - A: try orders/42 -> granted $b
      - expect $b.session != $a.session

  - name: revoking move loses handles and keeps waiters
    clauses: [HF-11.31]
    sharded: true
    nodes: 1
    steps:
      - A: open ttl=300s # the new home blocks the lock for as long as A might trust it
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 wait=200s -> queued $w
      - move other revoke-after=100ms
      - A: sees $a -> lost reason=revoked
      - server lock orders/42 within=20s -> 1 tombstone; 1 waiter
      - B: cancel $w
      - await $w -> CANCELLED
      - A: acquire orders/43 -> granted

  - name: nested acquire fails with its revoked scope
    clauses: [HF-11.31]
    sharded: true
    nodes: 1
    steps:
      - B: open ttl=300s
      - B: acquire stock/7 -> granted $b
      - A: acquire orders/42 -> granted $a
      - A: acquire stock/7 parent=$a -> queued $w
      - move other revoke-after=100ms
      - B: sees $b -> lost reason=revoked
      - A: sees $a -> lost reason=revoked
      - await $w -> SESSION_EXPIRED|LOST

  - name: each cluster has its own epoch
    clauses: [HF-11.30, HF-11.21]
    sharded: true
    nodes: 1
    steps:
      - move other
      - A: acquire orders/42 -> granted $a
      - recover n1
      - A: check $a -> held
      - A: release $a -> ok
      - move main
      - A: acquire orders/42 -> granted $b
      - A: release $b -> ok
      - move other # which would reject the epoch of main
      - A: acquire orders/42 -> granted $c
      - expect $c.token > $b.token

  - name: unreachable former home is left
    clauses: [HF-11.33]
    sharded: true
    nodes: 1
    steps:
      - move other
      - A: read lock orders/42 -> no holder
      - cut A nodes=other
      - move main
      - A: acquire orders/42 -> granted

  - name: downgrade to http is refused
    clauses: [HF-11.32]
    sharded: true
    nodes: 1
    needs: [tls]
    steps:
      - move other
      - A: open tls=mutual trusted-hosts=localhost redirect-to=http://localhost
      - A: try orders/42 -> REDIRECT_REFUSED mentions="does not use TLS"
      - wire A any node=other -> calls connections=0
      - B: open tls=mutual
      - B: try orders/42 -> granted

  - name: token never reaches an untrusted host
    clauses: [HF-11.32]
    sharded: true
    secure: true
    nodes: 1
    steps:
      - move other
      - A: open redirect-to=http://localhost # its endpoint is 127.0.0.1
      - A: try orders/42 -> REDIRECT_REFUSED mentions=localhost
      - A: read lock orders/42 -> REDIRECT_REFUSED
      - B: open redirect-to=http://localhost trusted-hosts=localhost
      - B: try orders/42 -> granted
      - wire A any node=other -> calls connections=0

  - name: certificate never reaches an unlisted host
    clauses: [HF-11.32]
    sharded: true
    nodes: 1
    needs: [tls]
    steps:
      - A: open tls=mutual trusted-hosts=*.example.com,localhost:1
      - B: acquire orders/42 -> granted $b
      - A: acquire orders/42 -> queued $w
      - move other start
      - B: sees $b -> release-requested
      - B: release $b -> ok
      - move other
      - await $w -> REDIRECT_REFUSED mentions="not a trusted host"
      - wire A any node=other -> calls connections=0

  - name: token and certificate work at the new home
    clauses: [HF-11.31, HF-11.32]
    sharded: true
    secure: true
    nodes: 1
    steps:
      - cert A
      - A: open auth=cert
      - B: open direct
      - B: acquire orders/42 -> granted $first # which tells the runner its session
      - B: release $first -> ok
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - move other start
      - A: sees $a -> release-requested
      - A: release $a -> ok
      - move other
      - await $w -> granted $b
      - A: read lock orders/42 -> 1 holder token=$b principal=B
