groups:
  - name: holdfast-trends
    rules:
      - alert: HoldfastTrafficDoubled
        expr: |
          sum by (cluster) (rate(holdfast_lock_requests_total[6h])) > 100
          and sum by (cluster) (rate(holdfast_lock_requests_total[6h]))
            > 2 * sum by (cluster) (rate(holdfast_lock_requests_total[6h] offset 1w))
        for: 1h
        labels: {severity: info}
        annotations:
          summary: 'Lock requests have more than doubled since last week, to {{ $value | humanize }} per second.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfasttrafficdoubled

      - alert: HoldfastContentionHigh
        expr: |
          sum by (cluster) (rate(holdfast_lock_contended_total[6h]))
          / sum by (cluster) (rate(holdfast_lock_requests_total[6h])) > 0.5
        for: 1h
        labels: {severity: info}
        annotations:
          summary: '{{ $value | humanizePercentage }} of lock requests find the lock held.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastcontentionhigh

      - alert: HoldfastTenantThrottled
        expr: sum by (cluster, scope, quota, limit) (rate(holdfast_throttled_total[1h])) > 1
        for: 1h
        labels: {severity: info}
        annotations:
          summary: 'The {{ $labels.scope }} quota "{{ $labels.quota }}" keeps limiting {{ $labels.limit }}.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfasttenantthrottled

      - alert: HoldfastVersionSkew
        expr: count by (cluster) (count by (cluster, version) (holdfast_node_info)) > 1
        for: 4h
        labels: {severity: info}
        annotations:
          summary: 'The nodes run {{ $value }} different versions.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastversionskew
