# Sends critical alerts to PagerDuty, and all alerts to Slack. Requires Alertmanager 0.25 or later.
global:
  pagerduty_url: https://events.pagerduty.com/v2/enqueue

route:
  receiver: slack
  group_by: [cluster, alertname, severity]
  group_wait: 5s
  group_interval: 1m
  repeat_interval: 4h
  routes:
    - matchers: [severity="critical"]
      receiver: pagerduty-and-slack
    - matchers: [severity="info"]
      group_wait: 10m
      group_interval: 1h
      repeat_interval: 3d

inhibit_rules:
  # Report an outage once, without its symptoms.
  - source_matchers: ['alertname=~"Holdfast(QuorumLost|ClusterDown)"']
    target_matchers: ['alertname=~"Holdfast(ErrorBudget.*|NodeDown|NodeNotReady|PeerUnreachable|RedisProxyFailing)"']
    equal: [cluster]
  - source_matchers: [alertname="HoldfastErrorBudgetFastBurn"]
    target_matchers: [alertname="HoldfastErrorBudgetSlowBurn"]
    equal: [cluster]
  - source_matchers: [alertname="HoldfastMemoryFull"]
    target_matchers: [alertname="HoldfastMemoryHigh"]
    equal: [cluster]
  - source_matchers: [alertname="HoldfastCertificateExpiryImminent"]
    target_matchers: [alertname="HoldfastCertificateExpiring"]
    equal: [cluster, instance, port]

receivers:
  - name: slack
    slack_configs:
      - &slack
        api_url_file: /etc/alertmanager/slack-webhook-url
        send_resolved: true
        title: '[{{ .Status }}, {{ .GroupLabels.severity }}] {{ .GroupLabels.alertname }} in {{ .GroupLabels.cluster }}'
        text: |-
          {{ range .Alerts }}{{ .Annotations.summary }}{{ if eq .Status "resolved" }} (resolved){{ end }}
          {{ end }}<{{ .CommonAnnotations.runbook_url }}|Runbook>

  - name: pagerduty-and-slack
    slack_configs: [*slack]
    pagerduty_configs:
      - routing_key_file: /etc/alertmanager/pagerduty-routing-key
        severity: critical
        description: '{{ .GroupLabels.alertname }} in {{ .GroupLabels.cluster }}: {{ (index .Alerts 0).Annotations.summary }}'
        links:
          - {text: Runbook, href: '{{ .CommonAnnotations.runbook_url }}'}
