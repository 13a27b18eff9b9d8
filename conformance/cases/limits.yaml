area: limits
cases:
  - name: empty segment is rejected
    clauses: [HF-1.1, HF-10.6, HF-11.10]
    level: core
    steps:
      - A: acquire orders//42 -> INVALID_NAME has-field
      - A: acquire /orders -> INVALID_NAME
      - A: acquire orders/ -> INVALID_NAME

  - name: empty name is rejected
    clauses: [HF-1.1, HF-10.6]
    steps:
      - A: acquire "" -> INVALID_NAME

  - name: control characters are rejected
    clauses: [HF-1.1]
    steps:
      - A: acquire "orders/\n" -> INVALID_NAME
      - A: acquire "orders/\x00" -> INVALID_NAME
      - A: acquire "orders/\u0085" -> INVALID_NAME

  - name: dot segments and surrounding spaces are rejected
    clauses: [HF-1.1]
    steps:
      - A: acquire orders/. -> INVALID_NAME
      - A: acquire orders/.. -> INVALID_NAME
      - A: acquire "orders/ 42" -> INVALID_NAME
      - A: acquire "orders/42 " -> INVALID_NAME
      - A: acquire orders/.4 -> granted


  - name: rejection has no side effects
    clauses: [HF-10.6]
    level: core
    steps:
      - A: acquire orders//42 -> INVALID_NAME
      - server lock orders -> no holder
      - A: acquire orders/42 -> granted

  - name: lease below the minimum is rejected
    clauses: [HF-10.6, HF-2.5]
    steps:
      - A: acquire orders/42 lease=50ms -> INVALID_ARGUMENT has-field
      - A: acquire orders/42 max-hold=99ms -> INVALID_ARGUMENT has-field

  - name: lock delay above the maximum is rejected
    clauses: [HF-10.6, HF-4.11]
    steps:
      - A: acquire orders/42 lock-delay=61s -> INVALID_ARGUMENT has-field
      - A: acquire orders/42 lock-delay=60s -> granted

  - name: wait limit above the maximum is rejected
    clauses: [HF-10.6, HF-4.1]
    steps:
      - A: acquire orders/42 wait=25h -> INVALID_ARGUMENT has-field

  - name: invalid namespace is rejected
    clauses: [HF-1.2, HF-10.6]
    steps:
      - A: open namespace=Not_A_Name
      - A: acquire orders/42 -> INVALID_ARGUMENT

  - name: reserved namespace is rejected
    clauses: [HF-1.2]
    steps:
      - A: open namespace=system
      - A: acquire orders/42 -> INVALID_ARGUMENT

  - name: excessive safety margin is rejected
    clauses: [HF-11.2]
    steps:
      - A: open ttl=4s safety-margin=3s -> INVALID_ARGUMENT
