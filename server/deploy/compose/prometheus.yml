global:
  scrape_interval: 10s
  evaluation_interval: 10s

rule_files:
  - rules/*.yml

scrape_configs:
  - job_name: holdfast
    static_configs:
      - targets: ["n1:7482", "n2:7582", "n3:7682"]
        labels: {cluster: compose}

  # Without the profile "redis", this target is down, which raises no alert.
  - job_name: holdfast-redis-proxy
    static_configs:
      - targets: ["redis-proxy:7484"]
        labels: {cluster: compose}
