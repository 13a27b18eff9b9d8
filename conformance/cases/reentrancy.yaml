area: reentrancy
cases:
  - name: re-entry returns the same token
    clauses: [HF-5.1, HF-11.5, HF-6.1]
    level: core
    steps:
      - A: acquire orders/42 owner=job -> granted $a
      - A: acquire orders/42 owner=job -> granted $b
      - expect $a.token = $b.token
      - expect $a.grant = $b.grant
      - wire A acquire -> calls n=1

  - name: last release frees the lock
    clauses: [HF-5.1, HF-5.3, HF-11.5]
    level: core
    steps:
      - A: acquire orders/42 owner=job -> granted $a
      - A: acquire orders/42 owner=job -> granted $b
      - A: release $b -> ok
      - A: check $a -> held
      - B: try orders/42 -> HELD
      - A: release $a -> ok
      - B: try orders/42 -> granted

  - name: release order does not matter
    clauses: [HF-5.1, HF-11.5]
    steps:
      - A: acquire orders/42 owner=job -> granted $a
      - A: acquire orders/42 owner=job -> granted $b
      - A: acquire orders/42 owner=job -> granted $c
      - A: release $a -> ok
      - A: release $c -> ok
      - B: try orders/42 -> HELD
      - A: check $b -> held
      - A: release $b -> ok
      - B: try orders/42 -> granted

  - name: plain lock does not enter the lock of its thread
    clauses: [HF-11.5]
    level: core
    steps:
      - A@one: acquire orders/42 -> granted $a
      - A: try orders/42 inside=$a -> HELD # unsupported by flavors whose threads are explicit owners
      - A@one: try orders/42 -> HELD
      - A@one: try orders/42/items -> HELD
      - A: release $a -> ok
      - A@one: try orders/42 -> granted

  - name: another thread does not re-enter
    clauses: [HF-2.4, HF-11.5]
    level: core
    steps:
      - A@one: acquire orders/42 -> granted $a
      - A@two: try orders/42 -> HELD
      - A@two: acquire orders/42 -> queued $w
      - A: release $a -> ok
      - await $w -> granted $b
      - expect $b.token > $a.token

  - name: S does not cover X
    clauses: [HF-5.1, HF-4.3]
    steps:
      - A: acquire orders/42:S owner=job -> granted $a
      - A: try orders/42 owner=job -> granted $b
      - expect $b.grant != $a.grant
      - expect $b.token > $a.token
      - B: try orders/42:S -> HELD
      - A: release $b -> ok
      - B: try orders/42:S -> granted

  - name: X covers S
    clauses: [HF-5.1, HF-11.5]
    steps:
      - A: acquire orders/42 owner=job -> granted $a
      - A: acquire orders/42:S owner=job -> granted $b
      - expect $a.grant = $b.grant
      - expect $a.token = $b.token

  - name: acquire after the last release gets a new token
    clauses: [HF-5.1, HF-6.1]
    steps:
      - A: acquire orders/42 owner=job -> granted $a
      - A: release $a -> ok
      - A: acquire orders/42 owner=job -> granted $b
      - expect $b.token > $a.token

  - name: ancestor does not cover a descendant
    clauses: [HF-5.1]
    steps:
      - A: acquire orders owner=job -> granted $a
      - A: try orders/42 owner=job -> granted $b
      - expect $b.grant != $a.grant
      - A: release $a -> ok
      - A: check $b -> held
      - B: try orders/43 -> granted
      - B: try orders/42 -> HELD

  - name: subset of claims re-enters the grant
    clauses: [HF-5.1]
    steps:
      - A: acquire orders/1 orders/2 owner=job -> granted $a
      - A: acquire orders/2 owner=job -> granted $b
      - expect $a.grant = $b.grant
      - A: release $a -> ok
      - B: try orders/1 -> HELD
      - A: release $b -> ok
      - B: try orders/1 orders/2 -> granted

  - name: re-entry with a lease calls the server
    clauses: [HF-5.1, HF-11.5]
    steps:
      - A: acquire orders/42 lease=60s owner=job -> granted $a
      - A: acquire orders/42 lease=90s owner=job -> granted $b
      - expect $a.grant = $b.grant
      - wire A acquire -> calls n=2
      - server lock orders/42 -> 1 holder depth=2
      - A: release $b -> ok
      - B: try orders/42 -> HELD
      - A: release $a -> ok
      - B: try orders/42 -> granted

  - name: inner downgrade keeps the outer mode
    clauses: [HF-11.5, HF-5.2]
    level: core
    steps:
      - A: acquire catalog owner=job -> granted $outer
      - A: acquire catalog owner=job -> granted $inner
      - A: convert $inner catalog S -> ok
      - B: try catalog:S -> HELD
      - A: release $inner -> ok
      - B: try catalog:S -> HELD
      - A: check $outer -> held claims=catalog:X
      - A: convert $outer catalog S -> ok
      - B: try catalog:S -> granted

  - name: inner drop keeps the outer claim
    clauses: [HF-11.5, HF-5.2]
    steps:
      - A: acquire accounts/1 accounts/2 owner=job -> granted $outer
      - A: acquire accounts/1 accounts/2 owner=job -> granted $inner
      - A: drop $inner accounts/2 -> ok
      - B: try accounts/2 -> HELD
      - A: check $outer -> held claims=accounts/1:X,accounts/2:X
      - A: release $outer -> ok
      - A: drop $inner accounts/2 -> ok
      - B: try accounts/2 -> granted
      - B: try accounts/1 -> HELD

  - name: inner IX joins outer S as SIX
    clauses: [HF-11.5, HF-3.2]
    steps:
      - A: acquire catalog:S owner=job -> granted $outer
      - A: acquire catalog:S owner=job -> granted $inner
      - A: convert $inner catalog IX -> ok
      - B: try catalog:IX -> HELD
      - A: check $outer -> held claims=catalog:SIX
