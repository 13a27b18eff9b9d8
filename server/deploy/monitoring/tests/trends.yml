rule_files: [../rules/trends.yml]
evaluation_interval: 1h

tests:
  - name: HoldfastTrafficDoubled
    interval: 1h
    input_series:
      - {series: 'holdfast_lock_requests_total{cluster="failing", instance="n1"}', values: 0+1000000x168 171000000+3000000x8}
      - {series: 'holdfast_lock_requests_total{cluster="healthy", instance="n1"}', values: 0+3000000x177}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastTrafficDoubled", alertstate="firing"})
        eval_time: 177h
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastContentionHigh
    interval: 1h
    input_series:
      - {series: 'holdfast_lock_contended_total{cluster="failing", instance="n1"}', values: 0+60x8}
      - {series: 'holdfast_lock_contended_total{cluster="healthy", instance="n1"}', values: 0+40x8}
      - {series: 'holdfast_lock_requests_total{cluster="failing", instance="n1"}', values: 0+100x8}
      - {series: 'holdfast_lock_requests_total{cluster="healthy", instance="n1"}', values: 0+100x8}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastContentionHigh", alertstate="firing"})
        eval_time: 8h
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastTenantThrottled
    interval: 30m
    input_series:
      - {series: 'holdfast_throttled_total{cluster="failing", instance="n1", scope="namespace", quota="crawler", limit="writes"}', values: 0+3600x6}
      - {series: 'holdfast_throttled_total{cluster="healthy", instance="n1", scope="namespace", quota="crawler", limit="writes"}', values: 0+900x6}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastTenantThrottled", alertstate="firing"})
        eval_time: 3h
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastVersionSkew
    interval: 1h
    input_series:
      - {series: 'holdfast_node_info{cluster="failing", instance="n1", version="1"}', values: 1x5}
      - {series: 'holdfast_node_info{cluster="healthy", instance="n1", version="1"}', values: 1 1 stale}
      - {series: 'holdfast_node_info{cluster="failing", instance="n2", version="2"}', values: 1x5}
      - {series: 'holdfast_node_info{cluster="healthy", instance="n2", version="2"}', values: 1x5}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastVersionSkew", alertstate="firing"})
        eval_time: 5h
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]
