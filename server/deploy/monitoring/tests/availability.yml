rule_files: [../rules/availability.yml]
evaluation_interval: 1m

tests:
  - name: HoldfastQuorumLost
    interval: 1m
    input_series:
      - {series: 'holdfast_ready{cluster="failing", instance="n1"}', values: 1 0 0}
      - {series: 'holdfast_ready{cluster="healthy", instance="n1"}', values: 1 0 0}
      - {series: 'holdfast_ready{cluster="failing", instance="n2"}', values: 1 stale}
      - {series: 'holdfast_ready{cluster="healthy", instance="n2"}', values: 1 1 1}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastQuorumLost", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastClusterDown
    interval: 1m
    input_series:
      - {series: 'up{cluster="failing", instance="n1", job="holdfast"}', values: 1 0 0}
      - {series: 'up{cluster="healthy", instance="n1", job="holdfast"}', values: 1 0 0}
      - {series: 'up{cluster="failing", instance="n2", job="holdfast"}', values: 1 0 0}
      - {series: 'up{cluster="healthy", instance="n2", job="holdfast"}', values: 1 1 1}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastClusterDown", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastTargetsMissing
    interval: 1m
    input_series:
      - {series: 'up{cluster="healthy", instance="n1", job="holdfast"}', values: 1x6 stale}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastTargetsMissing", alertstate="firing"})
        eval_time: 6m
        exp_samples: []
      - expr: count by (cluster) (ALERTS{alertname="HoldfastTargetsMissing", alertstate="firing"})
        eval_time: 13m
        exp_samples: [{labels: '{}', value: 1}]

  - name: HoldfastErrorBudgetFastBurn
    interval: 1m
    input_series:
      - {series: 'up{cluster="failing", instance="n1", job="holdfast"}', values: 1x10}
      - {series: 'up{cluster="healthy", instance="n1", job="holdfast"}', values: 1x10}
      - {series: 'holdfast_ready{cluster="failing", instance="n1"}', values: 1x10}
      - {series: 'holdfast_ready{cluster="healthy", instance="n1"}', values: 1x10}
      - {series: 'holdfast_request_results_total{cluster="failing", instance="n1", result="ok"}', values: 0+10000x10}
      - {series: 'holdfast_request_results_total{cluster="healthy", instance="n1", result="ok"}', values: 0+10000x10}
      - {series: 'holdfast_request_results_total{cluster="failing", instance="n1", result="server_error"}', values: 0+20x10}
      - {series: 'holdfast_request_results_total{cluster="healthy", instance="n1", result="server_error"}', values: 0+5x10}
      - {series: 'holdfast_request_results_total{cluster="healthy", instance="n1", result="client_error"}', values: 0+500x10}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastErrorBudgetFastBurn", alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastErrorBudgetSlowBurn
    interval: 1m
    input_series:
      - {series: 'up{cluster="failing", instance="n1", job="holdfast"}', values: 1x70}
      - {series: 'up{cluster="healthy", instance="n1", job="holdfast"}', values: 1x70}
      - {series: 'holdfast_ready{cluster="failing", instance="n1"}', values: 1x70}
      - {series: 'holdfast_ready{cluster="healthy", instance="n1"}', values: 1x70}
      - {series: 'holdfast_request_results_total{cluster="failing", instance="n1", result="ok"}', values: 0+100000x70}
      - {series: 'holdfast_request_results_total{cluster="healthy", instance="n1", result="ok"}', values: 0+100000x70}
      - {series: 'holdfast_request_results_total{cluster="failing", instance="n1", result="server_error"}', values: 0+20x70}
      - {series: 'holdfast_request_results_total{cluster="healthy", instance="n1", result="server_error"}', values: 0+5x70}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastErrorBudgetSlowBurn", alertstate="firing"})
        eval_time: 70m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: The budget burns while all nodes are down and count no requests
    interval: 1m
    input_series:
      - {series: 'up{cluster="failing", instance="n1", job="holdfast"}', values: 1x60 0x4 1x40}
      - {series: 'up{cluster="healthy", instance="n1", job="holdfast"}', values: 1x106}
      - {series: 'holdfast_ready{cluster="failing", instance="n1"}', values: 1x60 stale _x4 1x40}
      - {series: 'holdfast_ready{cluster="healthy", instance="n1"}', values: 1x106}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastErrorBudgetFastBurn", alertstate="firing"})
        eval_time: 60m
        exp_samples: []
      - expr: count by (cluster) (ALERTS{alertname="HoldfastErrorBudgetFastBurn", alertstate="firing"})
        eval_time: 64m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]
      - expr: count by (cluster) (ALERTS{alertname="HoldfastErrorBudgetFastBurn", alertstate="firing"})
        eval_time: 100m
        exp_samples: []

  - name: The budget burns without a quorum, although no request fails
    interval: 1m
    input_series:
      - {series: 'up{cluster="failing", instance="n1", job="holdfast"}', values: 1x10}
      - {series: 'up{cluster="healthy", instance="n1", job="holdfast"}', values: 1x10}
      - {series: 'holdfast_ready{cluster="failing", instance="n1"}', values: 1x5 0x4}
      - {series: 'holdfast_ready{cluster="healthy", instance="n1"}', values: 1x10}
      - {series: 'holdfast_request_results_total{cluster="failing", instance="n1", result="ok"}', values: 100x10}
      - {series: 'holdfast_request_results_total{cluster="healthy", instance="n1", result="ok"}', values: 100x10}
      - {series: 'holdfast_request_results_total{cluster="failing", instance="n1", result="server_error"}', values: 0x10}
      - {series: 'holdfast_request_results_total{cluster="healthy", instance="n1", result="server_error"}', values: 0x10}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastErrorBudgetFastBurn", alertstate="firing"})
        eval_time: 10m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: A cluster that leaves service discovery is down
    interval: 1m
    input_series:
      - {series: 'up{cluster="failing", instance="n1", job="holdfast"}', values: 1x5 stale}
      - {series: 'up{cluster="healthy", instance="n1", job="holdfast"}', values: 1x70}
      - {series: 'holdfast_ready{cluster="failing", instance="n1"}', values: 1x5 stale}
      - {series: 'holdfast_ready{cluster="healthy", instance="n1"}', values: 1x70}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastClusterDown", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]
      - expr: count by (cluster) (ALERTS{alertname="HoldfastErrorBudgetFastBurn", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]
      - expr: count by (cluster) (ALERTS{alertname="HoldfastClusterDown", alertstate="firing"})
        eval_time: 70m
        exp_samples: []

  - name: One error on an idle cluster with one node down does not page
    interval: 1m
    input_series:
      - {series: 'up{cluster="healthy", instance="n1", job="holdfast"}', values: 1x10}
      - {series: 'up{cluster="healthy", instance="n2", job="holdfast"}', values: 0x10}
      - {series: 'holdfast_ready{cluster="healthy", instance="n1"}', values: 1x10}
      - {series: 'holdfast_request_results_total{cluster="healthy", instance="n1", result="ok"}', values: 0+1x10}
      - {series: 'holdfast_request_results_total{cluster="healthy", instance="n1", result="server_error"}', values: 0x6 1x3}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastErrorBudgetFastBurn", alertstate="firing"})
        eval_time: 10m
        exp_samples: []
