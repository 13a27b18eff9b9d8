area: retry
cases:
  - name: a node that is shutting down is asked again
    clauses: [HF-11.7]
    level: core
    story:
      - A: acquire warm -> granted
      - fault A acquire answer=SHUTTING_DOWN times=2
      - A: acquire orders/42 -> granted $a
      - wire A acquire -> calls n=4 ids=2

  - name: no quorum is waited out
    clauses: [HF-11.7, HF-10.2]
    level: core
    story:
      - A: acquire warm -> granted
      - fault A acquire answer=NO_QUORUM times=3
      - A: acquire orders/42 -> granted
      - wire A acquire -> calls n=5 ids=2

  # Here and below nothing is held when the fault begins: a grant is looked at once the events begin, and what
  # was refused together is asked for again one by one.
  - name: what is refused for good is not tried again
    clauses: [HF-11.7]
    level: core
    story:
      - A: acquire warm -> granted $warm
      - A: release $warm -> ok
      - fault A acquire answer=PERMISSION_DENIED
      - A: acquire orders/42 -> PERMISSION_DENIED
      - wire A acquire -> calls n=2

  - name: a frozen prefix is told and not tried again
    clauses: [HF-11.7, HF-11.10]
    story:
      - A: acquire warm -> granted $warm
      - A: release $warm -> ok
      - fault A acquire answer=FROZEN
      - A: acquire orders/42 -> FROZEN
      - wire A acquire -> calls n=2

  - name: a full queue is told and not tried again
    clauses: [HF-11.10]
    story:
      - A: acquire warm -> granted $warm
      - A: release $warm -> ok
      - fault A acquire answer=QUOTA_EXCEEDED
      - A: acquire orders/42 -> QUOTA_EXCEEDED
      - wire A acquire -> calls n=2

  - name: a client that found the cluster full gets its session once there is room
    clauses: [HF-10.6, HF-11.10]
    story:
      - fault A open answer=QUOTA_EXCEEDED
      - A: acquire orders/42 -> QUOTA_EXCEEDED
      - wire A open -> calls n=1
      - A: acquire orders/42 -> granted

  - name: missing credentials are told
    clauses: [HF-11.10]
    story:
      - A: acquire warm -> granted $warm
      - A: release $warm -> ok
      - fault A acquire answer=UNAUTHENTICATED
      - A: acquire orders/42 -> UNAUTHENTICATED

  - name: retries wait between attempts
    clauses: [HF-11.7]
    nodes: 1
    story:
      - A: open call-timeout=1500ms
      - A: acquire warm -> granted
      - fault A read answer=NOT_LEADER times=1000
      - A: read lock orders/42 -> unavailable after=1s
      - wire A read -> calls least=3 most=40

  - name: a call that does not wait ends by its limit
    clauses: [HF-11.9, HF-11.7]
    level: core
    story:
      - A: open call-timeout=1200ms
      - A: acquire warm -> granted
      - freeze A
      - A: try orders/42 -> unavailable within=8s
      - heal A

  - name: a read that fails is tried again
    clauses: [HF-11.7]
    story:
      - A: acquire orders/42 -> granted $a
      - fault A read lose-reply times=2
      - B: acquire warm -> granted
      - A: read lock orders/42 -> 1 holder token=$a
      - wire A read -> calls n=3

  - name: the caller's patience bounds all attempts together
    clauses: [HF-11.7]
    needs: [deadline]
    nodes: 1
    story:
      - A: acquire warm -> granted
      - fault A acquire answer=NO_QUORUM times=1000
      - A: acquire orders/42 deadline=1500ms -> CANCELLED|NO_QUORUM|CIRCUIT_OPEN|UNAVAILABLE after=1500ms within=8s

  - name: bad luck at opening is waited out
    clauses: [HF-11.7, HF-7.4]
    story:
      - fault A open answer=NO_QUORUM times=2
      - A: acquire orders/42 -> granted
      - wire A open -> calls n=3 nonces=1
