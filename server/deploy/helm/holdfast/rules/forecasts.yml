groups:
  - name: holdfast-forecasts
    rules:
      # 1 means that a resource has run out. There is no room for new locks from 80% of the memory limit.
      - record: cluster:holdfast_usage:ratio
        labels: {resource: disk}
        expr: 1 - holdfast_disk_available_bytes / holdfast_disk_size_bytes
      - record: cluster:holdfast_usage:ratio
        labels: {resource: memory}
        expr: holdfast_memory_usage_ratio / 0.8
      - record: cluster:holdfast_usage:ratio
        labels: {resource: quota}
        expr: max by (cluster, scope, quota, limit) (holdfast_quota_usage_ratio)

      # The floor is the lowest usage within a window, and the growth is its rise above all earlier floors.
      # A sawtooth, as from log compaction or garbage collection, therefore has none. The forecast uses the
      # lowest growth in two windows, which is 0 after a single jump. It is capped at a year.
      - record: cluster:holdfast_usage_floor:ratio
        labels: {window: 10m}
        expr: min_over_time(cluster:holdfast_usage:ratio[10m])
      - record: cluster:holdfast_usage_growth:ratio
        expr: |
          cluster:holdfast_usage_floor:ratio{window="10m"}
            - max_over_time(cluster:holdfast_usage_floor:ratio{window="10m"}[6h] offset 10m)
          or 0 * cluster:holdfast_usage_floor:ratio{window="10m"}
      - record: cluster:holdfast_exhaustion:seconds
        expr: |
          clamp_max(
            600 * clamp_min(1 - cluster:holdfast_usage:ratio, 0) / ignoring (window) group_right ()
              clamp_min(min_over_time(cluster:holdfast_usage_growth:ratio{window="10m"}[20m]), 0),
            365 * 86400
          )

      - record: cluster:holdfast_usage_floor:ratio
        labels: {window: 2h}
        expr: min_over_time(cluster:holdfast_usage:ratio[2h])
      - record: cluster:holdfast_usage_growth:ratio
        expr: |
          cluster:holdfast_usage_floor:ratio{window="2h"}
            - max_over_time(cluster:holdfast_usage_floor:ratio{window="2h"}[1d] offset 2h)
          or 0 * cluster:holdfast_usage_floor:ratio{window="2h"}
      - record: cluster:holdfast_exhaustion:seconds
        expr: |
          clamp_max(
            7200 * clamp_min(1 - cluster:holdfast_usage:ratio, 0) / ignoring (window) group_right ()
              clamp_min(min_over_time(cluster:holdfast_usage_growth:ratio{window="2h"}[4h]), 0),
            365 * 86400
          )

      - alert: HoldfastDiskFillingUp
        expr: |
          min without (window) (
            cluster:holdfast_exhaustion:seconds{resource="disk", window="10m"} < 4 * 3600
            or cluster:holdfast_exhaustion:seconds{resource="disk", window="2h"} < 4 * 86400
          ) and cluster:holdfast_usage:ratio > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The {{ $labels.dir }} disk of {{ $labels.instance }} will be full in {{ $value | humanizeDuration }} at its current rate.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastdiskfillingup

      - alert: HoldfastMemoryFillingUp
        expr: |
          min without (window) (
            cluster:holdfast_exhaustion:seconds{resource="memory", window="10m"} < 4 * 3600
            or cluster:holdfast_exhaustion:seconds{resource="memory", window="2h"} < 4 * 86400
          ) and cluster:holdfast_usage:ratio > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} will have no memory for new locks in {{ $value | humanizeDuration }} at its current rate.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastmemoryfillingup

      - alert: HoldfastQuotaFillingUp
        expr: |
          min without (window) (
            cluster:holdfast_exhaustion:seconds{resource="quota", window="10m"} < 4 * 3600
            or cluster:holdfast_exhaustion:seconds{resource="quota", window="2h"} < 4 * 86400
          ) and cluster:holdfast_usage:ratio > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The {{ $labels.scope }} quota "{{ $labels.quota }}" will run out of {{ $labels.limit }} in {{ $value | humanizeDuration }} at its current rate.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastquotafillingup
