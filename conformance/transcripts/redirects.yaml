area: redirects
transcripts:
  - name: move keeps wait limits
    clauses: [HF-11.31]
    steps:
      - A: acquire orders/41 -> granted $a
      - start-timer
      - on acquire times=1 -> queued
      - A: acquire orders/42 wait=200s -> pending $w
      - expect acquire -> sent $m
      - advance 50s
      - on open times=1 -> NAMESPACE_UNAVAILABLE retry_after=2s
      - on open node=n1 -> WRONG_CLUSTER home.cluster=other home.cluster_id=other home.generation=2 home.endpoints=@other
      - send $a -> ended ended=MOVED
      - A: sees $a -> lost reason=revoked
      - await $w -> granted after=52s before=52510ms
      - count acquire node=other session_id!=$a wait>=147490ms wait<=148s -> sent n=1

  - name: waiter outlasts a move that exceeds the call timeout
    clauses: [HF-11.31]
    steps:
      - A: open call-timeout=2s
      - A: acquire orders/41 -> granted $a
      - A: release $a -> ok
      - on acquire times=1 -> queued
      - A: acquire orders/42 -> pending $w
      - on open -> NAMESPACE_UNAVAILABLE
      - send $a -> ended ended=MOVED
      - blocked $w during=1m
      - clear
      - on open node=n1 -> WRONG_CLUSTER home.cluster=other home.cluster_id=other home.generation=2 home.endpoints=@other
      - await $w -> granted within=2010ms
      - count acquire node=other -> sent n=1

  - name: redirect loop backs off and keeps the session
    clauses: [HF-11.30]
    steps:
      - A: open call-timeout=5s
      - A: acquire orders/42 -> granted $a
      - on read node=n1 -> WRONG_CLUSTER home.cluster=other home.cluster_id=other home.generation=2 home.endpoints=@other
      - on read node=other -> WRONG_CLUSTER home.cluster=main home.cluster_id=main home.generation=1 home.endpoints=@n1
      - A: read lock orders/42 -> pending $r
      - count read name=orders/42 -> sent min=4 max=5 # the first backoff may be 0
      - await $r -> unavailable before=5010ms
      - count read name=orders/42 -> sent min=8 max=30
      - A: acquire orders/43 -> granted session=$a
      - count acquire node=other -> sent n=0
      - clear
      - A: read lock orders/42 -> 1 holder token=$a
