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
      - A: open ttl=15s
      - A: acquire orders/1 -> granted $old
      - copy-disk n1
      - wait 50ms # cluster time counts milliseconds
      - A: acquire orders/42 -> granted $a
      - revert n1
      - restart n1
      - A: sees $a -> lost reason=forked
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
      - recover n1 grace=6s
      - A: try orders/42 -> SUSPENDED blocker-kind=grace_period mentions="grace period" has-retry-after=true
      - A: acquire orders/42 wait=1ms -> SUSPENDED mentions="grace period" has-retry-after=true
      - A: acquire orders/42 -> granted

  - name: client never returns to the old epoch
    clauses: [HF-11.20, HF-11.21]
    nodes: 1
    steps:
      - A: open nodes=n1,old ttl=300s
      - A: acquire orders/42 -> granted $a
      - cut A nodes=n1
      - recover n1
      - A: acquire orders/43 -> granted $stale session=$a # from the old cluster
      - wait 3s # until no circuit breaker is open
      - heal A
      - fault A read error=NO_QUORUM node=old
      - A: read lock bills -> no holder
      - A: check $a -> lost reason=forked # although only a read has seen the new epoch
      - A: check $stale -> lost reason=forked
      - A: acquire bills/1 -> granted $b
      - start-timer
      - cut A nodes=n1
      # The stream goes first and alone: a batch that is being retried could take every attempt that the breaker admits.
      - wire A events node=old since=timer within=10s -> calls done=2 # unlike a batch, its error does not show the epoch
      - A: acquire bills/2 -> pending $w
      - wire A acquire node=old since=timer within=10s -> calls done=1
      - never lost $b during=500ms # the old cluster would report SESSION_NOT_FOUND
      - heal A
      - await $w -> granted session=$b

  - name: new client chooses the latest epoch
    clauses: [HF-11.22]
    nodes: 1
    steps:
      - recover n1
      - A: open nodes=old,n1
      - fault A identify delay-response=2s node=old # the check waits only 250 ms after the first response
      - A: acquire orders/42 -> granted $a
      - server lock orders/42 -> 1 holder token=$a
      - wire A acquire node=old -> calls n=0
