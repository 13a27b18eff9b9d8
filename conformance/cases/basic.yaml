area: basic
cases:
  - name: free lock is granted immediately
    clauses: [HF-4.2, HF-4.3]
    level: core
    steps:
      - A: acquire orders/42 -> granted $a
      - A: check $a -> held
      - server lock orders/42 -> 1 holder session=A token=$a mode=X
      - A: release $a -> ok
      - server lock orders/42 -> no holder

  - name: try on a held lock returns HELD
    clauses: [HF-4.2, HF-4.3]
    level: core
    steps:
      - A: acquire orders/42 -> granted $a
      - B: try orders/42 -> HELD
      - A: release $a -> ok
      - B: try orders/42 -> granted $b
      - expect $b.token > $a.token

  - name: released handle is not held
    clauses: [HF-5.3, HF-11.2]
    level: core
    steps:
      - A: acquire orders/42 -> granted $a
      - A: release $a -> ok
      - A: check $a -> released
      - B: try orders/42 -> granted

  - name: second release is a no-op
    clauses: [HF-5.3]
    level: core
    steps:
      - A: acquire orders/42 -> granted $a
      - A: release $a -> ok
      - B: acquire orders/42 -> granted $b
      - A: release $a -> ok
      - B: check $b -> held
      - server lock orders/42 -> 1 holder token=$b

  - name: different names are independent
    clauses: [HF-4.3]
    level: core
    steps:
      - A: acquire orders/42 -> granted
      - B: acquire orders/43 -> granted
      - B: acquire bills -> granted

  - name: namespaces are isolated
    clauses: [HF-1.2]
    steps:
      - A: acquire orders/42 -> granted
      - B: open namespace=conformance-elsewhere
      - B: read lock orders/42 -> lock name=orders/42 holders=0

  - name: threads of one client exclude each other
    clauses: [HF-2.4]
    steps:
      - A@one: acquire orders/42 -> granted $a
      - A@two: try orders/42 -> HELD
      - A@one: release $a -> ok
      - A@two: try orders/42 -> granted

  - name: lock is listed only while held
    clauses: [HF-1.4]
    steps:
      - A: acquire orders/42 -> granted $a
      - A: read locks orders -> 1 lock name=orders/42
      - A: release $a -> ok
      - A: read locks orders -> no lock name=orders/42

  - name: reads return grant metadata
    clauses: [HF-4.1, HF-9.1]
    steps:
      - A: acquire orders/42 meta="invoice run" -> granted
      - B: read lock orders/42 -> 1 holder metadata="invoice run" session=A

  - name: names are compared bytewise
    clauses: [HF-1.1]
    steps:
      - A: acquire "Müller" -> granted
      - B: try "Mu\u0308ller" -> granted
      - B: try "Müller" -> HELD

  # The names are 512 and 513 bytes long. Each "€" is one character but three bytes of UTF-8.
  - name: name is limited to 512 bytes
    clauses: [HF-1.1]
    steps:
      - A: acquire €€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€a/€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€a/€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€a/€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€aa -> granted
      - A: acquire €€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€a/€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€a/€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€a/€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€€aaa -> INVALID_NAME

  - name: name is limited to 32 segments
    clauses: [HF-1.1]
    steps:
      - A: acquire 0/1/2/3/4/5/6/7/8/9/a/b/c/d/e/f/g/h/i/j/k/l/m/n/o/p/q/r/s/t/u/v -> granted $a
      - A: release $a -> ok
      - A: acquire 0/1/2/3/4/5/6/7/8/9/a/b/c/d/e/f/g/h/i/j/k/l/m/n/o/p/q/r/s/t/u/v/w -> INVALID_NAME
