area: fencing
cases:
  - name: tokens increase with every grant
    clauses: [HF-6.1]
    level: core
    steps:
      - A: acquire orders/42 -> granted $a
      - A: release $a -> ok
      - B: acquire orders/42 -> granted $b
      - B: release $b -> ok
      - A: acquire orders/42 -> granted $c
      - C: acquire bills -> granted $d
      - expect $b.token > $a.token
      - expect $c.token > $b.token
      - expect $d.token > $c.token

  - name: resource rejects a stale write
    clauses: [HF-6.4]
    level: core
    steps:
      - A: acquire accounts/7 lease=5s -> granted $a
      - store accounts/7 $a -> accepted
      - B: acquire accounts/7 -> granted $b
      - store accounts/7 $b -> accepted
      - store accounts/7 $a -> rejected
      - A: check $a -> lost reason=expired

  - name: paused client cannot write after expiry
    clauses: [HF-6.4, HF-11.2, HF-2.6]
    level: core
    allow: [lost-handles]
    steps:
      - A: open ttl=5s
      - A: acquire accounts/7 -> granted $a
      - store accounts/7 $a -> accepted
      - B: acquire accounts/7 -> queued $w
      - pause A
      - await $w -> granted $b
      - store accounts/7 $b -> accepted
      - resume A
      - A: check $a -> lost reason=expired
      - store accounts/7 $a -> rejected

  - name: readers do not fence each other
    clauses: [HF-6.4]
    steps:
      - A: acquire accounts/7:S -> granted $a
      - B: acquire accounts/7:S -> granted $b
      - load accounts/7 $b -> accepted
      - load accounts/7 $a -> accepted
      - A: release $a -> ok
      - A: acquire accounts/7:S -> granted $c
      - load accounts/7 $c -> accepted

  - name: resource rejects a stale read
    clauses: [HF-6.4]
    steps:
      - A: acquire accounts/7:S lease=5s -> granted $a
      - load accounts/7 $a -> accepted
      - B: acquire accounts/7 -> granted $b
      - store accounts/7 $b -> accepted
      - load accounts/7 $a -> rejected
      - A: check $a -> lost reason=expired

  - name: helper rejects stale writes
    clauses: [HF-11.4, HF-6.4]
    needs: [fence]
    steps:
      - A: fence accounts/7 10 -> ok
      - A: fence accounts/7 10 -> ok
      - A: fence accounts/7 11 -> ok
      - A: fence accounts/7 10 -> STALE
      - A: fence accounts/8 10 -> ok

  - name: helper rejects only reads older than a write
    clauses: [HF-11.4, HF-6.4]
    needs: [fence]
    steps:
      - A: fence accounts/7 10 -> ok
      - A: fence accounts/7 12 read -> ok
      - A: fence accounts/7 11 read -> ok
      - A: fence accounts/7 9 read -> STALE
      - A: fence accounts/7 11 -> STALE
      - A: fence accounts/7 12 -> ok
      - A: fence accounts/7 11 read -> STALE

  - name: helper rejects non-positive tokens
    clauses: [HF-11.4, HF-6.3]
    needs: [fence]
    steps:
      - A: fence accounts/7 0 -> STALE
      - A: fence accounts/7 -1 -> STALE
      - A: fence accounts/7 1 -> ok

  - name: helper supports 63-bit tokens
    clauses: [HF-6.3, HF-11.4]
    needs: [fence]
    steps:
      - A: fence accounts/7 9223372036854775806 -> ok
      - A: fence accounts/7 9223372036854775807 -> ok
      - A: fence accounts/7 9223372036854775806 -> STALE

  - name: handle token matches the server
    clauses: [HF-11.4]
    level: core
    steps:
      - A: acquire orders/42 -> granted $a
      - server lock orders/42 -> 1 holder token=$a grant=$a
