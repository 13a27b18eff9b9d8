area: pools
cases:
  - name: numbered permits get preferred slots and then the lowest
    clauses: [HF-11.41, HF-27.10]
    needs: [pool]
    steps:
      - A: acquire gpus:2/4 numbered -> granted $a slots=0,1
      - B: acquire gpus:1/4 numbered prefer=1,3 -> granted slots=3
      - B: acquire gpus:1/4 -> granted slots=
      - B: acquire gpus:2/4 numbered prefer=2 -> queued $w
      - A: release $a -> ok
      - await $w -> granted slots=0,2

  - name: each item has one user
    clauses: [HF-11.41]
    needs: [pool]
    steps:
      - A: acquire phones items=red,green -> granted $a item=red claims=phones:1/2
      - B: try phones items=red,green -> granted item=green
      - B: try phones items=red,green -> HELD
      - B: try tablets items=red,red -> INVALID_ARGUMENT
      - B: acquire phones items=red,green -> queued $w
      - A: release $a -> ok
      - await $w -> granted $b item=red
      - expect $b.token > $a.token

  - name: pool prefers its last item
    clauses: [HF-11.41]
    needs: [pool]
    steps:
      - B: acquire phones:1/2 numbered -> granted $b slots=0
      - A: acquire phones items=red,green -> granted $a item=green
      - A: release $a -> ok
      - B: release $b -> ok
      - A: acquire phones items=red,green -> granted item=green

  - name: resizing serves waiters and takes no permit away
    clauses: [HF-27.11, HF-11.25]
    secure: true
    steps:
      - A: acquire gpus:1/1 -> granted $a
      - B: acquire gpus:1/1 -> queued $w
      - lock-policy A gpus resize=2
      - await $w -> granted $b claims=gpus:1/2
      - B: acquire gpus:2/2 -> queued $large
      - lock-policy A gpus resize=1
      - await $large -> PERMITS_MISMATCH
      - server lock gpus -> lock permits=1; 2 holder; no waiter
      - A: release $a -> ok
      - A: try gpus:1/2 -> HELD
      - B: check $b -> held
      - B: release $b -> ok
      - A: try gpus:1/2 -> granted claims=gpus:1/1

  - name: resized pool gives no item beyond its list
    clauses: [HF-11.41, HF-27.11, HF-4.15]
    needs: [pool]
    secure: true
    steps:
      - A: acquire phones items=red -> granted item=red
      - A: acquire phones items=red -> queued $w
      - lock-policy A phones resize=2
      - await $w -> PERMITS_MISMATCH
      - B: try phones items=red,green -> granted item=green
