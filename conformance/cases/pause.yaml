area: pause
cases:
  - name: expiry is detected immediately on resume
    clauses: [HF-11.2, HF-2.6]
    level: core
    allow: [lost-handles]
    steps:
      - A: open ttl=5s
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - pause A
      - await $w -> granted $b
      - resume A
      - A: check $a -> lost reason=expired
      - B: check $b -> held

  - name: short pause is tolerated
    clauses: [HF-11.1, HF-11.3]
    steps:
      - A: open ttl=30s
      - A: acquire orders/42 -> granted $a
      - pause A for=2s
      - A: check $a -> held
      - A: renew $a -> ok

  - name: release after resume does not affect the next holder
    clauses: [HF-5.3, HF-11.9]
    allow: [lost-handles]
    steps:
      - A: open ttl=5s
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - pause A
      - await $w -> granted $b
      - resume A
      - A: release $a -> ok
      - B: check $b -> held
      - server lock orders/42 -> 1 holder token=$b

  - name: client opens a new session after resume
    clauses: [HF-11.3, HF-2.3]
    allow: [lost-handles]
    steps:
      - A: open ttl=5s
      - A: acquire orders/42 -> granted $a
      - pause A
      - server sessions -> no session
      - resume A
      - A: check $a -> lost reason=expired
      - A: acquire orders/42 -> granted $b
      - expect $b.session != $a.session

  - name: idle client acquires at once after resume
    clauses: [HF-11.40]
    steps:
      - A: open ttl=5s
      - A: acquire orders/42 -> granted $a
      - A: release $a -> ok
      - pause A
      - server sessions -> no session
      - A: try orders/42 -> pending $w
      - resume A
      - await $w -> granted $b
      - expect $b.session != $a.session

  - name: idle client learns of its expiry from an acquire
    clauses: [HF-11.40]
    allow: [leaked-sessions]
    steps:
      - A: acquire orders/42 -> granted $a
      - A: release $a -> ok
      - fault A acquire error=SESSION_EXPIRED
      - A: try orders/42 -> granted $b
      - expect $b.session != $a.session

  - name: waiter fails if its session expired
    clauses: [HF-2.3, HF-7.5]
    allow: [lost-handles]
    steps:
      - A: acquire orders/42 -> granted $a
      - B: open ttl=5s
      - B: acquire orders/42 -> queued $w
      - pause B
      - server sessions -> no session session=B
      - A: release $a -> ok
      - resume B
      - await $w -> SESSION_EXPIRED
      - A: try orders/42 -> granted

  - name: lease expires while the holder is paused
    clauses: [HF-2.5, HF-11.2]
    allow: [lost-handles]
    steps:
      - A: acquire orders/42 lease=8s -> granted $a
      - B: acquire orders/42 -> queued $w
      - pause A
      - await $w -> granted
      - resume A
      - A: check $a -> lost reason=expired
