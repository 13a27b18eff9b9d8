# Scrapes a secured Holdfast cluster. See docs/guides/monitoring.md. Paths are relative to this file.
global:
  scrape_interval: 10s
  evaluation_interval: 10s

rule_files:
  - rules/*.yml

alerting:
  alertmanagers:
    - static_configs:
        - targets: ["127.0.0.1:9093"]

scrape_configs:
  # The rules and dashboards need the label job="holdfast", and a "cluster" label that is unique to
  # each Holdfast cluster. For a cluster with another CA, copy this job under another job_name.
  - job_name: holdfast
    scheme: https
    tls_config:
      # Created by: holdfast cert client prometheus --out holdfast-tls
      ca_file: holdfast-tls/ca.crt
      cert_file: holdfast-tls/tls.crt
      key_file: holdfast-tls/tls.key
    static_configs:
      # List the admin port of every node, and not a load balancer.
      - targets: ["10.0.0.1:7482", "10.0.0.2:7482", "10.0.0.3:7482"]
        labels: {job: holdfast, cluster: production}

  # List the --admin-listen address of every Redis proxy, or remove this job if you run none. It must not
  # have the label job="holdfast", because the rules would take a proxy for a node.
  - job_name: holdfast-redis-proxy
    static_configs:
      - targets: ["10.0.0.4:7482"]
        labels: {cluster: production}
