area: throttling
cases:
  - name: quota error has a retry delay
    clauses: [HF-11.18]
    secure: true
    steps:
      - quota A max-grants=1
      - A: acquire orders/1 -> granted $a
      - A: acquire orders/2 -> QUOTA_EXCEEDED has-retry-after
      - A: release $a -> ok
      - A: acquire orders/2 -> granted

  - name: rate limit slows acquires without failing them
    clauses: [HF-11.18]
    secure: true
    steps:
      - A: open nodes=n1 follow-leader=false # each node has its own limit
      - A: warm-up
      - A: watch orders -> stream $s
      - quota A rate=1 burst=1
      - start-timer
      - A: acquire orders/1 -> granted
      - A: acquire orders/2 -> granted
      - A: acquire orders/3 -> granted $a
      - A: sees $s -> event kind=GRANTED token=$a after=1s
      - wire A acquire -> calls ids=3
