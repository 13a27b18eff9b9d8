rule_files: [../rules/resources.yml]
evaluation_interval: 1m

tests:
  - name: HoldfastMemoryFull
    interval: 1m
    input_series:
      - {series: 'holdfast_memory_full{cluster="failing", instance="n1"}', values: 1x2}
      - {series: 'holdfast_memory_full{cluster="healthy", instance="n1"}', values: 0x2}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastMemoryFull", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastMemoryHigh
    interval: 1m
    input_series:
      - {series: 'holdfast_memory_usage_ratio{cluster="failing", instance="n1"}', values: 0.75x11}
      - {series: 'holdfast_memory_usage_ratio{cluster="healthy", instance="n1"}', values: 0.65x11}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastMemoryHigh", alertstate="firing"})
        eval_time: 11m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastCPUHigh
    interval: 1m
    input_series:
      - {series: 'process_cpu_seconds_total{cluster="failing", instance="n1", job="holdfast"}', values: 0+110x25}
      - {series: 'process_cpu_seconds_total{cluster="healthy", instance="n1", job="holdfast"}', values: 0+110x25}
      - {series: 'go_sched_gomaxprocs_threads{cluster="failing", instance="n1", job="holdfast"}', values: 2x25}
      - {series: 'go_sched_gomaxprocs_threads{cluster="healthy", instance="n1", job="holdfast"}', values: 4x25}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastCPUHigh", alertstate="firing"})
        eval_time: 25m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastDiskSpaceLow
    interval: 1m
    input_series:
      - {series: 'holdfast_disk_available_bytes{cluster="failing", instance="n1", dir="data"}', values: 10x6}
      - {series: 'holdfast_disk_available_bytes{cluster="healthy", instance="n1", dir="data"}', values: 20x6}
      - {series: 'holdfast_disk_size_bytes{cluster="failing", instance="n1", dir="data"}', values: 100x6}
      - {series: 'holdfast_disk_size_bytes{cluster="healthy", instance="n1", dir="data"}', values: 100x6}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastDiskSpaceLow", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastDiskSlow
    interval: 1m
    input_series:
      - {series: 'holdfast_disk_write_duration_seconds_bucket{cluster="failing", instance="n1", le="0.064"}', values: 0+900x20}
      - {series: 'holdfast_disk_write_duration_seconds_bucket{cluster="healthy", instance="n1", le="0.064"}', values: 0+995x20}
      - {series: 'holdfast_disk_write_duration_seconds_bucket{cluster="failing", instance="n1", le="0.256"}', values: 0+1000x20}
      - {series: 'holdfast_disk_write_duration_seconds_bucket{cluster="healthy", instance="n1", le="0.256"}', values: 0+1000x20}
      - {series: 'holdfast_disk_write_duration_seconds_bucket{cluster="failing", instance="n1", le="+Inf"}', values: 0+1000x20}
      - {series: 'holdfast_disk_write_duration_seconds_bucket{cluster="healthy", instance="n1", le="+Inf"}', values: 0+1000x20}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastDiskSlow", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastConnectionsHigh
    interval: 1m
    input_series:
      - {series: 'holdfast_connections{cluster="failing", instance="n1"}', values: 90x6}
      - {series: 'holdfast_connections{cluster="healthy", instance="n1"}', values: 70x6}
      - {series: 'holdfast_max_connections{cluster="failing", instance="n1"}', values: 100x6}
      - {series: 'holdfast_max_connections{cluster="healthy", instance="n1"}', values: 100x6}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastConnectionsHigh", alertstate="firing"})
        eval_time: 6m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastOverloaded
    interval: 1m
    input_series:
      - {series: 'holdfast_requests_shed_total{cluster="failing", instance="n1"}', values: 0+60x8}
      - {series: 'holdfast_requests_shed_total{cluster="healthy", instance="n1"}', values: 0x6 60 60}
      - {series: 'holdfast_proposer_rate_limited_total{cluster="failing", instance="n1"}', values: 0x8}
      - {series: 'holdfast_proposer_rate_limited_total{cluster="healthy", instance="n1"}', values: 0x8}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastOverloaded", alertstate="firing"})
        eval_time: 8m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: Clients are told to wait in waves, and not only in one burst
    interval: 1m
    input_series:
      - {series: 'holdfast_overloaded_ratio{cluster="failing", instance="n1"}', values: 0.9 0.1 0.9 0.1 0.9 0.1 0.9 0.1 0.9}
      - {series: 'holdfast_overloaded_ratio{cluster="healthy", instance="n1"}', values: 0.2x6 1 1}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastOverloaded", alertstate="firing"})
        eval_time: 8m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: Connections are rejected for lack of memory
    interval: 1m
    input_series:
      - {series: 'holdfast_connections_rejected_total{cluster="failing", instance="n1"}', values: 0+5x8}
      - {series: 'holdfast_connections_rejected_total{cluster="healthy", instance="n1"}', values: 5x8}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastConnectionsHigh", alertstate="firing"})
        eval_time: 8m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastHistoryDropped
    interval: 1m
    input_series:
      - {series: 'holdfast_history_dropped_records_total{cluster="failing", instance="n1"}', values: 0 0 9}
      - {series: 'holdfast_history_dropped_records_total{cluster="healthy", instance="n1"}', values: 9 9 9}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastHistoryDropped", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]
