area: release-requests
transcripts:
  - name: request overtakes the grant
    clauses: [HF-11.27]
    steps:
      - on acquire delay=1s -> granted
      - A: acquire orders/42 notify -> pending $w
      - expect acquire notify_contention=true -> sent $m
      - send $m -> release-requested
      - await $w -> granted $a after=1s
      - A: sees $a -> release-requested
      - A: check $a -> held release-cause=contention

  - name: deadline applies without the server
    clauses: [HF-11.27]
    steps:
      - A: open ttl=120s
      - A: acquire orders/42 -> granted $a
      - send $a -> release-requested cause=OPERATOR reason=maintenance deadline_ms=+4s
      - A: sees $a -> release-requested
      - A: check $a -> held release-cause=operator release-reason=maintenance has-revoke-deadline=true
      - cut
      - A: sees $a -> lost reason=revoked after=3800ms before=4s

  - name: request does not release the lock
    clauses: [HF-11.27]
    steps:
      - A: acquire orders/42 notify -> granted $a
      - send $a -> release-requested
      - A: sees $a -> release-requested
      - send $a -> release-requested
      - never release-requested $a during=1m
      - count release -> sent n=0
