rule_files: [../rules/forecasts.yml]
evaluation_interval: 5m

tests:
  - name: HoldfastDiskFillingUp
    interval: 5m
    input_series:
      - {series: 'holdfast_disk_available_bytes{cluster="failing", instance="n1", dir="data"}', values: 4000-5x144}
      - {series: 'holdfast_disk_available_bytes{cluster="healthy", instance="n1", dir="data"}', values: 4000-1x144}
      - {series: 'holdfast_disk_available_bytes{cluster="fast", instance="n1", dir="data"}', values: 4000-100x20 2000x123}
      - {series: 'holdfast_disk_available_bytes{cluster="jump", instance="n1", dir="data"}', values: 9000x60 1000x83}
      - {series: 'holdfast_disk_available_bytes{cluster="compacting", instance="n1", dir="data"}', values: 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3 4000-100x3}
      - {series: 'holdfast_disk_size_bytes{cluster="failing", instance="n1", dir="data"}', values: 10000x144}
      - {series: 'holdfast_disk_size_bytes{cluster="healthy", instance="n1", dir="data"}', values: 10000x144}
      - {series: 'holdfast_disk_size_bytes{cluster="fast", instance="n1", dir="data"}', values: 10000x144}
      - {series: 'holdfast_disk_size_bytes{cluster="jump", instance="n1", dir="data"}', values: 10000x144}
      - {series: 'holdfast_disk_size_bytes{cluster="compacting", instance="n1", dir="data"}', values: 10000x144}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastDiskFillingUp", alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{cluster="fast"}', value: 1}]
      - expr: count by (cluster) (ALERTS{alertname="HoldfastDiskFillingUp", alertstate="firing"})
        eval_time: 5h50m
        exp_samples: []
      - expr: count by (cluster) (ALERTS{alertname="HoldfastDiskFillingUp", alertstate="firing"})
        eval_time: 8h10m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]
      - expr: count by (cluster) (ALERTS{alertname="HoldfastDiskFillingUp", alertstate="firing"})
        eval_time: 12h
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]
    alert_rule_test:
      - alertname: HoldfastDiskFillingUp
        eval_time: 1h
        exp_alerts:
          - exp_labels: {cluster: fast, instance: n1, dir: data, resource: disk, severity: warning}
            exp_annotations:
              summary: The data disk of n1 will be full in 2h 20m 0s at its current rate.
              runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastdiskfillingup

  - name: HoldfastMemoryFillingUp
    interval: 5m
    input_series:
      - {series: 'holdfast_memory_usage_ratio{cluster="failing", instance="n1"}', values: 0.5+0.001x144}
      - {series: 'holdfast_memory_usage_ratio{cluster="healthy", instance="n1"}', values: 0.6x144}
      - {series: 'holdfast_memory_usage_ratio{cluster="slow-sawtooth", instance="n1"}', values: 0.3+0.005x71 0.3+0.005x72}
      - {series: 'holdfast_memory_usage_ratio{cluster="warming-up", instance="n1"}', values: 0+0.002x144}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastMemoryFillingUp", alertstate="firing"})
        eval_time: 9h
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]
      - expr: count by (cluster) (ALERTS{alertname="HoldfastMemoryFillingUp", alertstate="firing"})
        eval_time: 11h50m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastQuotaFillingUp
    interval: 5m
    input_series:
      - {series: 'holdfast_quota_usage_ratio{cluster="failing", instance="n1", scope="namespace", quota="*", limit="grants"}', values: 0.5+0.02x12}
      - {series: 'holdfast_quota_usage_ratio{cluster="failing", instance="n2", scope="namespace", quota="*", limit="grants"}', values: 0.5+0.02x12}
      - {series: 'holdfast_quota_usage_ratio{cluster="healthy", instance="n1", scope="namespace", quota="*", limit="grants"}', values: 0.9 0.6 0.9 0.6 0.9 0.6 0.9 0.6 0.9 0.6 0.9 0.6 0.9}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastQuotaFillingUp", alertstate="firing"})
        eval_time: 20m
        exp_samples: []
      - expr: count by (cluster) (ALERTS{alertname="HoldfastQuotaFillingUp", alertstate="firing"})
        eval_time: 1h
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]
