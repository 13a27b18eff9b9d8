area: breaker
cases:
  # This case does not check that the breaker opened: the number of reset connections does not reveal
  # how many failures the SDK counted, because an HTTP library may reconnect within one attempt.
  - name: calls succeed after connections are restored
    clauses: [HF-11.8]
    nodes: 1
    steps:
      - A: acquire warm -> granted
      - cut A
      - A: acquire orders/42 -> pending $w
      - blocked $w during=1s
      - heal A
      - await $w -> granted $a
      - A: read lock orders/42 -> 1 holder token=$a
