area: clusters
transcripts:
  - name: mixed endpoints block acquires until resolved
    clauses: [HF-11.13]
    steps:
      - A: open nodes=n1,other
      - on identify node=other times=1 delay=240ms -> ok
      - A: try orders/42 -> FORKED mentions=other after=240ms
      - advance 700ms
      - A: try orders/42 -> FORKED
      - count identify -> sent n=2
      - count acquire -> sent n=0
      - cut nodes=other
      - advance 1s
      - A: try orders/42 -> granted
      - count identify node=n1 -> sent n=2
      - count acquire node=other -> sent n=0

  - name: late foreign endpoint does not affect held locks
    clauses: [HF-11.13]
    steps:
      - A: open nodes=n1,other
      - freeze nodes=other
      - A: acquire orders/42 -> granted $a before=260ms
      - heal
      - A: try orders/43 -> FORKED
      - never lost $a during=1m
      - A: release $a -> ok
      - count release node=n1 -> sent n=1

  - name: endpoint check runs once and skips unreachable nodes
    clauses: [HF-11.13]
    steps:
      - A: open nodes=n1,n2,n3 follow-leader=false
      - freeze nodes=n2
      - cut nodes=n3
      - A: acquire orders/42 -> granted before=260ms
      - expect identify node=n2 stale=true -> sent $m
      - await $m -> cancelled after=3s
      - advance 1m
      - A: acquire orders/43 -> granted
      - count identify -> sent n=3
