area: multi-lock
cases:
  - name: claims are granted together
    clauses: [HF-4.1, HF-4.3]
    level: core
    steps:
      - A: acquire accounts/1 accounts/2 accounts/3 -> granted $a
      - B: try accounts/2 -> HELD
      - server lock accounts/3 -> 1 holder token=$a
      - A: release $a -> ok
      - B: try accounts/1 accounts/2 accounts/3 -> granted

  - name: failed try holds nothing
    clauses: [HF-4.3]
    level: core
    steps:
      - A: acquire accounts/2 -> granted
      - B: try accounts/1 accounts/2 -> HELD
      - C: try accounts/1 -> granted

  - name: claim order cannot cause a deadlock
    clauses: [HF-4.4]
    level: core
    steps:
      - A: acquire accounts/1 accounts/2 -> granted $a
      - B: acquire accounts/2 accounts/1 -> queued $w1
      - C: acquire accounts/1 accounts/2 -> queued $w2
      - A: release $a -> ok
      - await $w1 -> granted $b
      - B: release $b -> ok
      - await $w2 -> granted

  - name: claims may have different modes
    clauses: [HF-4.1, HF-3.1]
    steps:
      - A: acquire rates:S accounts/1 -> granted $a
      - B: try rates:S accounts/2 -> granted
      - C: try accounts/1:S -> HELD
      - C: try rates -> HELD
      - A: check $a -> held claims=accounts/1:X,rates:S

  - name: name and ancestor can be combined
    clauses: [HF-3.2, HF-3.3]
    steps:
      - A: acquire orders:S orders/42 -> granted $a
      - B: try orders/1:S -> granted
      - C: try orders/1 -> HELD
      - C: try orders/42:S -> HELD

  - name: claims share one token
    clauses: [HF-5.1, HF-6.1]
    steps:
      - A: acquire accounts/1 accounts/2 -> granted $a
      - server lock accounts/1 -> holder token=$a
      - server lock accounts/2 -> holder token=$a

  - name: duplicate name is rejected
    clauses: [HF-4.1, HF-10.6]
    steps:
      - A: acquire accounts/1 accounts/1 -> INVALID_ARGUMENT has-field

  - name: claim can be dropped
    clauses: [HF-5.2]
    steps:
      - A: acquire accounts/1 accounts/2 -> granted $a
      - B: acquire accounts/2 -> queued $w
      - A: drop $a accounts/2 -> ok
      - await $w -> granted
      - A: check $a -> held claims=accounts/1:X

  - name: last claim cannot be dropped
    clauses: [HF-5.2]
    steps:
      - A: acquire accounts/1 accounts/2 -> granted $a
      - A: drop $a accounts/2 -> ok
      - A: drop $a accounts/1 -> INVALID_ARGUMENT
      - A: check $a -> held claims=accounts/1:X

  - name: successful try creates one grant
    clauses: [HF-4.3]
    steps:
      - A: try accounts/1 accounts/2 -> granted $a
      - A: release $a -> ok
      - server lock accounts/1 -> no holder
      - server lock accounts/2 -> no holder
