area: reentrancy
transcripts:
  - name: lost grant is not re-entered
    clauses: [HF-11.5, HF-11.3]
    steps:
      - A: open safety-margin=2s
      - A: acquire orders/42 lease=5s owner=job -> granted $a
      - A: sees $a -> lost reason=expired before=3s
      - A: acquire orders/42 owner=job -> granted $b
      - assert $b.grant != $a.grant
      - never lost $b during=10s

  # The client gives the lease up 2 s before the server does, so the server may still let its owner enter the grant.
  - name: owner with other locks does not re-enter a lost grant
    clauses: [HF-11.5, HF-11.3]
    steps:
      - A: open safety-margin=2s
      - A: acquire bills owner=job -> granted $other
      - A: acquire orders/42 lease=5s owner=job -> granted $a
      - expect acquire claims=orders/42:X -> sent $m
      - on release times=1 delay=500ms -> NO_QUORUM
      - A: sees $a -> lost reason=expired before=3s
      - on acquire owner=$m times=1 -> granted grant.id=$a grant.token=$a grant.depth=2 grant.deadlines.lease_ms=+5s
      - A: acquire orders/42 owner=job -> granted $b within=5s
      - assert $b.grant != $a.grant
      - never lost $b during=10s
      - A: check $other -> held
