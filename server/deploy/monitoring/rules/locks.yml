groups:
  - name: holdfast-locks
    rules:
      - alert: HoldfastDeadlocks
        expr: sum by (cluster) (increase(holdfast_lock_deadlocks_total{resolution="aborted"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | printf "%.0f" }} requests were aborted in 15 minutes to break deadlocks.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastdeadlocks

      - alert: HoldfastSuspectedDeadlock
        expr: sum by (cluster) (holdfast_suspected_deadlocks{sessions="several"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Sessions have been waiting for each other's locks for 5 minutes."
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastsuspecteddeadlock

      - alert: HoldfastPrefixFrozen
        expr: max by (cluster) (holdfast_freezes) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: 'Locks have been frozen for an hour.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastprefixfrozen

      - alert: HoldfastWaitsTimingOut
        expr: |
          sum by (cluster) (rate(holdfast_lock_timeouts_total[5m]))
          / sum by (cluster) (rate(holdfast_lock_requests_total[5m])) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of lock requests time out.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastwaitstimingout

      - alert: HoldfastLocksExpiring
        expr: sum by (cluster) (rate(holdfast_lock_expirations_total{reason="session"}[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Clients keep losing locks because their sessions expire.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastlocksexpiring
