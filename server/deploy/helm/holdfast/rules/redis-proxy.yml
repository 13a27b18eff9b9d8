groups:
  - name: holdfast-redis-proxy
    rules:
      # The range is shorter than "for", so that the errors of one election cannot fire the alert.
      - alert: HoldfastRedisProxyFailing
        expr: |
          sum by (cluster, instance) (rate(holdfast_redis_proxy_commands_total{result="unavailable"}[2m]))
            / sum by (cluster, instance) (rate(holdfast_redis_proxy_commands_total[2m]))
            > 0.05
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: 'The Redis proxy {{ $labels.instance }} fails {{ $value | humanizePercentage }} of its commands because the cluster is unavailable to it.'
          runbook_url: https://github.com/holdfast-dev/holdfast/blob/main/docs/guides/runbooks.md#holdfastredisproxyfailing
