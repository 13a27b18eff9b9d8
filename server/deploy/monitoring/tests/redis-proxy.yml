rule_files: [../rules/redis-proxy.yml]
evaluation_interval: 30s

tests:
  - name: HoldfastRedisProxyFailing
    interval: 30s
    input_series:
      # One proxy is cut off, while a much busier one works.
      - {series: 'holdfast_redis_proxy_commands_total{cluster="failing", instance="p1", command="set", result="unavailable"}', values: 0+3x10}
      - {series: 'holdfast_redis_proxy_commands_total{cluster="failing", instance="p1", command="ping", result="ok"}', values: 0+3x10}
      - {series: 'holdfast_redis_proxy_commands_total{cluster="failing", instance="p2", command="set", result="ok"}', values: 0+3000x10}
      # One burst of errors, a few errors among many commands, and clients with a wrong password.
      - {series: 'holdfast_redis_proxy_commands_total{cluster="healthy", instance="p1", command="set", result="unavailable"}', values: 0 0 50x8}
      - {series: 'holdfast_redis_proxy_commands_total{cluster="healthy", instance="p2", command="set", result="unavailable"}', values: 0+1x10}
      - {series: 'holdfast_redis_proxy_commands_total{cluster="healthy", instance="p2", command="set", result="ok"}', values: 0+100x10}
      - {series: 'holdfast_redis_proxy_commands_total{cluster="healthy", instance="p2", command="auth", result="denied"}', values: 0+100x10}
    promql_expr_test:
      - expr: count by (cluster) (count_over_time(ALERTS{alertname="HoldfastRedisProxyFailing", alertstate="firing"}[5m]))
        eval_time: 5m
        exp_samples: [{labels: '{cluster="failing"}', value: 1}]
