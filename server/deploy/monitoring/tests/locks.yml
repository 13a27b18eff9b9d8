rule_files: [../rules/locks.yml]
evaluation_interval: 1m

tests:
  - name: HoldfastDeadlocks
    interval: 1m
    input_series:
      - {series: 'holdfast_lock_deadlocks_total{cluster="failing", instance="n1", resolution="aborted"}', values: 0 0 1}
      - {series: 'holdfast_lock_deadlocks_total{cluster="healthy", instance="n1", resolution="aborted"}', values: 3 3 3}
      - {series: 'holdfast_lock_deadlocks_total{cluster="healthy", instance="n1", resolution="reordered"}', values: 0 1 2}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastDeadlocks", alertstate="firing"})
        eval_time: 2m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastSuspectedDeadlock
    interval: 1m
    input_series: # The leader of the failing cluster changes.
      - {series: 'holdfast_suspected_deadlocks{cluster="failing", instance="n1", sessions="several"}', values: 1x2 0x2}
      - {series: 'holdfast_suspected_deadlocks{cluster="failing", instance="n2", sessions="several"}', values: 0x2 1x2}
      - {series: 'holdfast_suspected_deadlocks{cluster="healthy", instance="n1", sessions="several"}', values: 0 1x4}
      - {series: 'holdfast_suspected_deadlocks{cluster="healthy", instance="n1", sessions="one"}', values: 1x5}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastSuspectedDeadlock", alertstate="firing"})
        eval_time: 5m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastPrefixFrozen
    interval: 1m
    input_series:
      - {series: 'holdfast_freezes{cluster="failing", instance="n1"}', values: 1x60}
      - {series: 'holdfast_freezes{cluster="healthy", instance="n1"}', values: 0x9 1x50}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastPrefixFrozen", alertstate="firing"})
        eval_time: 60m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastWaitsTimingOut
    interval: 1m
    input_series:
      - {series: 'holdfast_lock_timeouts_total{cluster="failing", instance="n1"}', values: 0+10x15}
      - {series: 'holdfast_lock_timeouts_total{cluster="healthy", instance="n1"}', values: 0+4x15}
      - {series: 'holdfast_lock_requests_total{cluster="failing", instance="n1"}', values: 0+100x15}
      - {series: 'holdfast_lock_requests_total{cluster="healthy", instance="n1"}', values: 0+100x15}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastWaitsTimingOut", alertstate="firing"})
        eval_time: 15m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]

  - name: HoldfastLocksExpiring
    interval: 1m
    input_series:
      - {series: 'holdfast_lock_expirations_total{cluster="failing", instance="n1", reason="session"}', values: 0+1x20}
      - {series: 'holdfast_lock_expirations_total{cluster="healthy", instance="n1", reason="session"}', values: 0x17 50x2}
    promql_expr_test:
      - expr: count by (cluster) (ALERTS{alertname="HoldfastLocksExpiring", alertstate="firing"})
        eval_time: 20m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]
