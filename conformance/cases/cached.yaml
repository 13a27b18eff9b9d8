area: cached
cases:
  # A slow machine can turn a hit into a miss. Only `hit` asserts that a grant is reused, and all other steps hold either way.
  - name: clients take an idle lock from each other
    clauses: [HF-32.10, HF-32.13, HF-32.15, HF-32.4]
    needs: [cached]
    steps:
      - A: hit orders/42 -> granted $old; granted $a
      - A: release $a -> ok
      - B: hit orders/42 -> granted $old; granted $b
      - expect $b.token > $a.token
      - B: release $b -> ok
      - A: try orders/42 patient -> granted $c
      - expect $c.token > $b.token

  - name: recalled use excludes other clients
    clauses: [HF-32.10, HF-32.2, HF-32.3]
    needs: [cached]
    steps:
      - A: acquire orders/42 cached -> granted $a
      - B: acquire orders/42 -> queued $w
      - server lock orders/42 within=20s -> 1 holder grant=$a; no holder cached=true
      - B: try orders/42 -> HELD
      - A: release $a -> ok
      - await $w -> granted $b
      - expect $b.token > $a.token

  - name: mark is visible until its holder confirms the use
    clauses: [HF-32.3, HF-32.4, HF-32.7]
    needs: [cached]
    steps:
      - 'call SessionService/OpenSession {"namespace":"NAMESPACE","ttl":"600s"} -> ok $s'
      - 'call Acquire {"sessionId":"$s.sessionId","name":"orders/42","cached":true} -> ok $x'
      - A: read lock orders/42 -> 1 holder cached=true
      - A: try orders/42 -> pending $t
      - wire A acquire within=20s -> calls min-ids=2
      - 'call Renew {"sessionId":"$s.sessionId","grantId":"$x.grant.id"} -> ok'
      - await $t -> HELD|SUSPENDED
      - A: read lock orders/42 -> 1 holder; no holder cached=true
      - A: try orders/42 -> HELD
      - 'call SessionService/CloseSession {"sessionId":"$s.sessionId"} -> ok'

  - name: recall survives a leader crash
    clauses: [HF-32.10, HF-32.7]
    needs: [cached]
    nodes: 3
    steps:
      - A: open ttl=2m
      - A: acquire idle cached -> granted $idle
      - A: acquire busy cached -> granted $busy
      - A: release $idle -> ok
      - A: acquire busy -> queued $w
      - kill leader
      - A: acquire idle -> granted $b within=60s
      - expect $b.token > $idle.token
      - A: release $busy -> ok
      - await $w -> granted

  - name: deadlock through a cached grant is detected
    clauses: [HF-32.11, HF-8.1, HF-8.4]
    needs: [cached]
    steps:
      - A: acquire left cached -> granted $a
      - B: acquire right cached -> granted $b
      - A: acquire right cached parent=$a -> queued $w
      - B: acquire left cached parent=$b -> DEADLOCK_VICTIM
      - B: check $b -> held
      - B: acquire left cached parent=$b release-owner -> DEADLOCK_VICTIM|LOST
      - B: sees $b -> lost reason=victim
      - await $w -> granted
      - B: try right cached -> HELD

  - name: reference to a cached grant is refused
    clauses: [HF-32.18, HF-11.47]
    needs: [cached, under]
    steps:
      - A: acquire deploy cached -> granted $a
      - B: under $a.grant-$a.session -> INVALID_ARGUMENT mentions="earlier use"
      # The first attempt has cleared the mark.
      - B: under $a.grant-$a.session -> INVALID_ARGUMENT mentions="earlier use"
      - A: under $a.grant-$a.session -> INVALID_ARGUMENT mentions="earlier use"
      - A: check $a -> held
      - A: release $a -> ok

  - name: deadlock through an inner use is detected
    clauses: [HF-32.14, HF-8.1]
    needs: [cached]
    steps:
      - A: acquire orders cached reentrant -> granted $job
      - A: acquire orders cached reentrant parent=$job -> granted $a
      - A: acquire stock parent=$job -> granted $b
      - A: acquire stock parent=$a -> queued $w
      - A: acquire orders cached reentrant parent=$b -> DEADLOCK_VICTIM
      - A: release $b -> ok
      - await $w -> granted

  - name: audited or limited name is not cached
    clauses: [HF-32.1, HF-32.9, HF-32.13]
    needs: [cached]
    secure: true
    steps:
      - audit A invoices
      - lock-policy A limited max-hold=1h
      - A: acquire invoices/1 cached -> granted $a
      - A: release $a -> ok
      - A: acquire invoices/1 cached -> granted $b
      - expect $b.token > $a.token
      - A: acquire orders/1 invoices/2 cached -> granted $a
      - A: release $a -> ok
      - A: acquire orders/1 invoices/2 cached -> granted $b
      - expect $b.token > $a.token
      - A: acquire limited cached -> granted $a
      - A: release $a -> ok
      - A: acquire limited cached -> granted $b
      - expect $b.token > $a.token
      - A: hit orders/2 -> granted $first; granted $second

  - name: move drains overlapping cached keys
    clauses: [HF-32.10, HF-32.1, HF-30.4]
    needs: [cached]
    sharded: true
    nodes: 1
    steps:
      - A: acquire orders:S cached -> granted $a
      - A: acquire orders/1:S cached -> granted $b
      - A: release $a -> ok
      - move other start
      - A: sees $b -> release-requested
      - A: release $b -> ok
      - move other
      - A: acquire orders/1:S cached -> granted $c
      - expect $c.token > $b.token

  - name: forked child discards the cache
    clauses: [HF-32.16]
    needs: [cached]
    extra: [fork]
    allow: [leaked-sessions]
    steps:
      - A: acquire orders/42 cached -> granted $a
      - A: extra fork $a -> row lost=forked acquired=true
      - A: check $a -> held
      - server lock orders/42 -> 1 holder grant=$a
