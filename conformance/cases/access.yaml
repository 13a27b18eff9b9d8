area: access
cases:
  - name: denial leaves the session and its locks intact
    clauses: [HF-11.17]
    secure: true
    steps:
      - allow A orders
      - A: acquire orders/1 -> granted $a
      - A: acquire invoices/1 -> PERMISSION_DENIED
      - A: acquire orders/2 invoices/1 -> PERMISSION_DENIED
      - wire A acquire -> calls n=3
      - A: read lock invoices/1 -> PERMISSION_DENIED
      - A: acquire orders/2 -> granted session=$a
      - A: check $a -> held

  - name: principal without a role cannot open a session
    clauses: [HF-11.17]
    secure: true
    steps:
      - allow A
      - A: acquire orders/1 -> PERMISSION_DENIED
      - wire A open -> calls n=1

  - name: each operation of a batch has its own result
    clauses: [HF-11.17, HF-7.6]
    secure: true
    steps:
      - allow A orders
      - A: warm-up
      # With two batches in flight, the remaining acquires share the third.
      - fault A acquire delay-response=1s times=2
      - A: acquire orders/1 -> pending $one
      - wire A acquire within=5s -> calls n=1
      - A: acquire invoices/1 -> pending $two
      - wire A acquire within=5s -> calls n=2
      - A: acquire orders/2 -> pending $a
      - A: acquire invoices/2 -> pending $b
      - A: acquire orders/3 -> pending $c
      - await $one -> granted
      - await $two -> PERMISSION_DENIED
      - await $a -> granted
      - await $b -> PERMISSION_DENIED
      - await $c -> granted

  - name: withdrawal keeps held locks and ends waits and watches
    clauses: [HF-11.17]
    secure: true
    steps:
      - A: acquire orders/1:S -> granted $a
      - A: acquire orders/1 -> queued $w
      - A: watch orders -> stream $s
      - allow A
      - await $w -> REVOKED mentions=permission
      - await $s -> PERMISSION_DENIED
      - A: convert $a orders/1 X -> PERMISSION_DENIED
      - A: renew $a -> ok
      - A: release $a -> ok
      - server lock orders/1 -> no holder

  - name: election needs access only to its name
    clauses: [HF-11.17]
    secure: true
    needs: [election]
    steps:
      - allow A scheduler
      - A: observe scheduler -> stream $s
      - A: campaign scheduler meta=alpha -> granted $a
      - A: sees $s -> leader value=alpha
      - A: campaign billing -> PERMISSION_DENIED
      - allow A
      - await $s -> PERMISSION_DENIED
      - A: resign $a -> ok

  - name: release outlasts a temporary change of principal
    clauses: [HF-11.17]
    secure: true
    steps:
      - A: acquire orders/1 -> granted $a
      - token A other-principal
      - revoke-tokens A old
      - A: try orders/2 -> PERMISSION_DENIED
      - A: release $a -> pending $r
      - wire A release within=5s -> calls done=2
      - token A
      - revoke-tokens A old
      - await $r -> ok
      - server lock orders/1 -> no holder

  - name: new principal gets a new session after the old one expires
    clauses: [HF-11.17]
    secure: true
    steps:
      - A: open ttl=4s
      - A: acquire orders/1 -> granted $a
      - token A other-principal
      - revoke-tokens A old
      - A: sees $a -> lost reason=expired
      - A: renew $a -> LOST mentions=PERMISSION_DENIED
      - A: acquire orders/1 -> granted $b
      - expect $b.session != $a.session

  - name: denial after an unknown outcome leaves no grant
    clauses: [HF-11.17]
    steps:
      - A: warm-up
      - fault A acquire drop-response
      - fault A acquire error=PERMISSION_DENIED per-op
      - A: acquire orders/1 -> PERMISSION_DENIED
      - server lock orders/1 -> no holder

  - name: probes need no access to any lock
    clauses: [HF-11.13, HF-11.7]
    secure: true
    nodes: 3
    steps:
      - allow A orders
      - A: open nodes=followers
      - A: acquire orders/1 -> granted
      - wire A identify within=5s -> calls done=2
      - wire A read node=leader within=5s -> calls done=1
      - wire A any -> calls refused=0

  - name: messages do not describe the owners of hidden locks
    clauses: [HF-15.8]
    secure: true
    steps:
      - allow A orders/1 left
      - B@y: acquire orders -> granted
      - A: acquire orders/1 wait=500ms -> WAIT_LIMIT_REACHED mentions=orders/1
      - A@x: acquire left -> granted
      - B@y: acquire left -> queued $w
      - A@x: acquire orders/1 -> DEADLOCK_VICTIM mentions=another within=5s
