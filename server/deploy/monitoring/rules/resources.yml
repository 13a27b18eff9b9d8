groups:
  - name: holdfast-resources
    rules:
      - alert: HoldfastMemoryFull
        expr: max by (cluster) (holdfast_memory_full) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'The cluster rejects new sessions and locks because its memory is full.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastmemoryfull

      - alert: HoldfastMemoryHigh
        expr: holdfast_memory_usage_ratio > 0.7
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory limit.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastmemoryhigh

      - alert: HoldfastCPUHigh
        expr: rate(process_cpu_seconds_total{job="holdfast"}[5m]) / go_sched_gomaxprocs_threads{job="holdfast"} > 0.85
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its CPUs.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastcpuhigh

      - alert: HoldfastDiskSpaceLow
        expr: holdfast_disk_available_bytes / holdfast_disk_size_bytes < 0.15
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The {{ $labels.dir }} disk of {{ $labels.instance }} has {{ $value | humanizePercentage }} free.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastdiskspacelow

      - alert: HoldfastDiskSlow
        expr: histogram_quantile(0.99, rate(holdfast_disk_write_duration_seconds_bucket[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: 'The p99 disk write latency of {{ $labels.instance }} is {{ $value | humanizeDuration }}.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastdiskslow

      - alert: HoldfastConnectionsHigh
        expr: |
          holdfast_connections / holdfast_max_connections > 0.8
          or rate(holdfast_connections_rejected_total[2m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is near or at its connection limit.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastconnectionshigh

      - alert: HoldfastOverloaded
        expr: |
          avg_over_time(holdfast_overloaded_ratio[2m]) > 0.25
          or rate(holdfast_requests_shed_total[2m]) + rate(holdfast_proposer_rate_limited_total[2m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} delays or refuses requests because of overload.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastoverloaded

      - alert: HoldfastHistoryDropped
        expr: increase(holdfast_history_dropped_records_total[15m]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} dropped {{ $value | humanize }} history records in 15 minutes.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfasthistorydropped
