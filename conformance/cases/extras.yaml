area: extras
cases:
  - name: context cause reports loss
    clauses: [HF-11.3]
    extra: [context-cause]
    steps:
      - A: acquire orders/42 lease=5s -> granted $a
      - A: sees $a -> ended reason=expired
      - A: extra context-cause $a -> row cause=LOST lost=expired

  - name: context cause reports release
    clauses: [HF-11.3]
    extra: [context-cause]
    steps:
      - A: acquire orders/42 -> granted $a
      - A: release $a -> ok
      - A: extra context-cause $a -> row cause=RELEASED

  - name: forked child does not inherit locks
    clauses: [HF-11.3]
    extra: [fork]
    allow: [leaked-sessions]
    steps:
      - A: acquire orders/42 -> granted $a
      - A: extra fork $a -> row lost=forked acquired=true
      - A: check $a -> held

  - name: forked child exit keeps parent locks
    clauses: [HF-11.3]
    extra: [fork-exit]
    steps:
      - A: open ttl=9s
      - A: acquire orders/42 -> granted $a
      - A: extra fork-exit $a -> row exit=0
      - start-timer
      - wire A keep-alive since=timer within=20s -> calls done=1
      - A: renew $a -> ok
      - server lock orders/42 -> 1 holder token=$a

  - name: 1000 virtual threads contend
    clauses: [HF-11.5, HF-11.6]
    extra: [virtual-threads]
    steps:
      - A: open -> ok
      - A: extra virtual-threads -> row done=1000

  - name: worker thread uses its own client
    clauses: [HF-11.5]
    extra: [worker]
    steps:
      - A: acquire orders/42 -> granted $a
      - A: extra worker -> row acquired=true
      - A: check $a -> held

  - name: collected handle does not keep its lock
    clauses: [HF-11.37]
    extra: [abandon]
    steps:
      - A: open ttl=6s
      - A: acquire orders/42 -> granted $a
      - A: extra abandon -> row acquired=true
      - B: try abandoned -> HELD
      - server lock abandoned -> no holder
      - A: check $a -> held

  - name: resigning withdraws a pending campaign
    clauses: [HF-11.38]
    extra: [withdraw]
    steps:
      - B: campaign scheduler meta=beta -> granted $b
      - A: extra withdraw -> row campaign=CANCELLED
      - B: resign $b -> ok
      - server lock scheduler -> no holder

  - name: block refuses a lazy result
    clauses: [HF-11.36]
    extra: [lazy]
    steps:
      - A: extra lazy -> row refused=true
      - B: try lazy -> granted

  - name: loss causes no unhandled errors
    clauses: [HF-11.3]
    extra: [unhandled]
    steps:
      - A: acquire orders/42 lease=5s -> granted $a
      - A: sees $a -> lost reason=expired
      - A: extra unhandled -> row count=0

  - name: lock adapter rejects unlock by another thread
    clauses: [HF-11.5]
    extra: [lock-unlock-other]
    flavor: lock
    steps:
      - A: acquire orders/42 -> granted $a
      - A: extra lock-unlock-other $a -> row exception=IllegalMonitorStateException
      - A: check $a -> held

  - name: lock adapter is reentrant on its thread
    clauses: [HF-11.5, HF-5.1]
    extra: [lock-unlock-other]
    flavor: lock
    steps:
      - A@job: acquire orders/42 -> granted $a
      - A@job: acquire orders/42 -> granted $b
      - expect $a.grant = $b.grant
      - wire A acquire -> calls n=1
      - A: release $b -> ok
      - A@other: try orders/42 -> HELD
      - A: release $a -> ok
      - A@other: try orders/42 -> granted
