area: recovery
cases:
  - name: client continues in the new epoch
    clauses: [HF-11.20, HF-11.23, HF-6.2, HF-6.3]
    nodes: 1
    needs: [fence, election]
    steps:
      - A: open ttl=120s
      - A: acquire orders/42 -> granted $a
      - A: acquire orders/42 -> queued $w
      - A: observe bills/1 -> stream $leaders
      - A: watch orders -> stream $s
      - recover n1
      - A: sees $a -> lost reason=forked
      - await $w -> SESSION_EXPIRED within=60s
      - A: sees $s -> event kind=COMPACTED
      - A: acquire orders/42 wait=0s -> SUSPENDED blocker-kind=tombstone has-retry-after=true
      - A: acquire bills/1 -> granted $b
      - A: sees $leaders -> leader token=$b
      - A: acquire bills/2 -> granted $c
      - expect $b.session != $a.session
      - expect $a.token > 1000000000000000
      - expect $b.token > $a.token
      - expect $c.token > $b.token
      - expect $c.token < 9007199254740992
      - A: read lock bills/2 -> 1 holder token=$c
      - A: fence ledger $c -> ok
      - A: fence ledger $b -> STALE
      - A: fence ledger $a -> STALE
      - A: release $c -> ok

  - name: renewal reveals a reverted disk
    clauses: [HF-10.15]
    nodes: 1
    allow: [leaked-sessions]
    steps:
      - A: open ttl=30s
      - A: acquire orders/1 -> granted $old
      - copy-disk n1
      - wait 50ms # cluster time counts milliseconds
      - A: acquire orders/42 -> granted $a
      - revert n1
      - restart n1
      - A: sees $a -> lost reason=forked within=60s
      - A: sees $old -> lost reason=forked
      - A: acquire orders/42 -> granted $b
      - expect $b.token > $a.token

  - name: batch reveals a reverted disk
    clauses: [HF-10.15]
    nodes: 1
    allow: [leaked-sessions]
    steps:
      - A: open ttl=300s
      - A: acquire orders/1 -> granted $old
      - copy-disk n1
      - wait 50ms
      - A: acquire orders/42 -> granted $a
      - revert n1
      - restart n1
      - A: acquire orders/43 -> SESSION_EXPIRED
      - A: sees $a -> lost reason=forked
      - A: sees $old -> lost reason=forked

  - name: grace period blocks and explains
    clauses: [HF-11.20, HF-4.14]
    nodes: 1
    steps:
      - recover n1 grace=10m
      - A: try orders/42 -> SUSPENDED blocker-kind=grace_period mentions="grace period" has-retry-after=true
      - A: acquire orders/42 wait=1ms -> SUSPENDED mentions="grace period" has-retry-after=true
      - A: acquire orders/42 -> queued $w
      - call ClusterService/EndGracePeriod {} -> ok
      - await $w -> granted

  - name: old cluster rejects a client of the new epoch
    clauses: [HF-11.20, HF-11.21]
    nodes: 1
    steps:
      - A: open nodes=n1,old ttl=300s
      - cut A nodes=old
      - recover n1
      - A: acquire bills/1 -> granted $a
      - heal A
      - start-timer
      - cut A nodes=n1
      - wire A events node=old since=timer within=60s -> calls done=2
      - heal A
      - A: acquire bills/2 -> granted session=$a # the old cluster would have reported SESSION_NOT_FOUND
