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
      - A: read lock invoices/1 -> PERMISSION_DENIED
      - A: acquire orders/2 -> granted session=$a
      - A: check $a -> held

  - name: principal without a role cannot open a session
    clauses: [HF-11.17]
    secure: true
    steps:
      - allow A
      - A: acquire orders/1 -> PERMISSION_DENIED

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

  - name: session belongs to one principal
    clauses: [HF-11.17]
    secure: true
    steps:
      - A: acquire orders/1 -> granted $a
      - token A other-principal
      - revoke-tokens A old
      - A: try orders/2 -> PERMISSION_DENIED
      - token A
      - revoke-tokens A old
      - A: try orders/2 -> granted session=$a

  - name: probes need no access to any lock
    clauses: [HF-11.13, HF-11.7]
    secure: true
    nodes: 3
    steps:
      - allow A orders
      - A: open nodes=followers
      - A: acquire orders/1 -> granted $a
      - A: acquire orders/1 -> queued $w
      - wire A identify within=20s -> calls done=2
      - wire A read node=leader within=20s -> calls done=1
      - wire A await-leader within=20s -> calls min=1
      - A: release $a -> ok
      - await $w -> granted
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
      - A@x: acquire orders/1 -> DEADLOCK_VICTIM mentions=another
