area: shutdown
cases:
  - name: a closed client calls nobody
    clauses: [HF-11.9]
    level: core
    story:
      - A: open ttl=3s
      - A: acquire orders/42 -> granted
      - A: close -> ok
      - wait 500ms
      - quiet A during=2s

  - name: a closed client acquires nothing
    clauses: [HF-11.9]
    level: core
    story:
      - A: acquire orders/42 -> granted
      - A: close -> ok
      - A: try orders/43 -> CLOSED
      - A: acquire orders/43 -> CLOSED

  - name: a closed client reads nothing
    clauses: [HF-11.9]
    story:
      - A: read lock orders/42 -> no holder
      - A: close -> ok
      - A: read lock orders/42 -> CLOSED
      - A: read locks orders -> CLOSED
      - A: read sessions -> CLOSED
      - wire A read -> calls n=1

  - name: closing ends a watch
    clauses: [HF-11.9, HF-9.3]
    level: core
    story:
      - A: watch orders -> stream $s
      - A: close -> ok
      - await $s -> CLOSED

  - name: closing ends the observation of an election
    clauses: [HF-11.9, HF-9.3]
    needs: [election]
    story:
      - B: campaign scheduler meta=alpha -> granted $b
      - A: observe scheduler -> stream $s
      - A: sees $s -> leader value=alpha token=$b
      - A: close -> ok
      - await $s -> CLOSED

  - name: closing twice is no error
    clauses: [HF-11.9]
    story:
      - A: acquire orders/42 -> granted
      - A: close -> ok
      - A: close -> ok

  - name: closing a client that did nothing calls nobody
    clauses: [HF-11.9]
    story:
      - A: open -> ok
      - A: close -> ok
      - wire A any -> calls n=0

  - name: closing ends what waits
    clauses: [HF-11.9, HF-2.3]
    level: core
    story:
      - A: acquire orders/42 -> granted $a
      - B: acquire orders/42 -> queued $w
      - B: close -> ok
      - await $w -> CLOSED
      - server lock orders/42 -> no waiter

  - name: closing while nobody can be reached ends in time
    clauses: [HF-11.9]
    unjudged: [left]
    story:
      - A: open ttl=5s call-timeout=2s
      - A: acquire orders/42 -> granted
      - cut A
      - A: close -> unavailable within=15s
      - B: acquire orders/42 -> granted

  - name: a release is tried although its caller has gone
    clauses: [HF-11.9]
    needs: [deadline]
    story:
      - A: acquire orders/42 -> granted $a
      - A: release $a deadline=0s -> ok
      - server lock orders/42 -> no holder

  - name: closing releases cleanly, so that the next one need not wait for the ttl
    clauses: [HF-11.9]
    level: core
    story:
      - A: open ttl=60s
      - A: acquire orders/42 -> granted
      - B: acquire orders/42 -> queued $w
      - A: close -> ok
      - await $w -> granted within=5s

  - name: releasing through a closed client is no error
    clauses: [HF-11.9]
    story:
      - A: acquire orders/42 -> granted $a
      - A: close -> ok
      - A: release $a -> ok

  - name: a client may be opened again after another was closed
    clauses: [HF-11.9, HF-2.1]
    story:
      - A: acquire orders/42 -> granted $a
      - A: close -> ok
      - B: acquire orders/42 -> granted $b
      - B: close -> ok
      - C: try orders/42 -> granted
