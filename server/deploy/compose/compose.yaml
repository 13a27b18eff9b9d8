# Three nodes with Prometheus and Grafana, for development. Run `make image` first, and see
# docs/guides/installing.md. There is no TLS or authentication, so publish ports on 127.0.0.1 only.
name: holdfast

x-node: &node
  image: ${IMAGE:-holdfast:0.1.0}
  pull_policy: never
  command:
    - server
    - --dir=/var/lib/holdfast
    - --listen=0.0.0.0
    - --insecure
    - --allow-host=n1,n2,n3
    - --bootstrap-expect=3
    - --join=n1:7481,n2:7581,n3:7681
    - --rejoin
    - --grace-period=0s # as in `holdfast dev`; omit it in production
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  stop_grace_period: 30s
  healthcheck:
    test: [CMD, holdfast, cluster, status, --timeout=3s]
    interval: 5s
    timeout: 5s
    start_period: 30s

services:
  n1:
    <<: *node
    environment:
      HOLDFAST_NODE_NAME: n1
      HOLDFAST_ADVERTISE: n1
      HOLDFAST_CLIENT_PORT: "7480"
      HOLDFAST_CLIENT_ADVERTISE: http://127.0.0.1:7480
      HOLDFAST_ENDPOINTS: http://127.0.0.1:7480 # for the CLI in this container
    ports: ["127.0.0.1:7480:7480"]
    volumes: ["n1:/var/lib/holdfast"]

  n2:
    <<: *node
    environment:
      HOLDFAST_NODE_NAME: n2
      HOLDFAST_ADVERTISE: n2
      HOLDFAST_CLIENT_PORT: "7580"
      HOLDFAST_CLIENT_ADVERTISE: http://127.0.0.1:7580
      HOLDFAST_ENDPOINTS: http://127.0.0.1:7580
    ports: ["127.0.0.1:7580:7580"]
    volumes: ["n2:/var/lib/holdfast"]

  n3:
    <<: *node
    environment:
      HOLDFAST_NODE_NAME: n3
      HOLDFAST_ADVERTISE: n3
      HOLDFAST_CLIENT_PORT: "7680"
      HOLDFAST_CLIENT_ADVERTISE: http://127.0.0.1:7680
      HOLDFAST_ENDPOINTS: http://127.0.0.1:7680
    ports: ["127.0.0.1:7680:7680"]
    volumes: ["n3:/var/lib/holdfast"]

  # For Redis lock clients. Start it with `docker compose --profile redis up`.
  redis-proxy:
    <<: *node
    profiles: [redis]
    command: [redis-proxy, --listen=0.0.0.0:7483, --admin-listen=0.0.0.0:7484, --insecure]
    environment:
      HOLDFAST_ENDPOINTS: http://n1:7480,http://n2:7580,http://n3:7680 # also for the health check
    ports: ["127.0.0.1:7483:7483"]

  prometheus:
    image: prom/prometheus:v3.5.0
    command: [--config.file=/etc/prometheus/prometheus.yml, --storage.tsdb.path=/prometheus]
    restart: unless-stopped
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../monitoring/rules:/etc/prometheus/rules:ro
      - prometheus:/prometheus

  grafana:
    image: grafana/grafana:12.1.0
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_AUTH_ANONYMOUS_ORG_ROLE: Viewer
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/grafana/dashboards/locks.json
    restart: unless-stopped
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./grafana/datasources.yml:/etc/grafana/provisioning/datasources/holdfast.yml:ro
      - ./grafana/dashboards.yml:/etc/grafana/provisioning/dashboards/holdfast.yml:ro
      - ../monitoring/dashboards:/etc/grafana/dashboards:ro

volumes:
  n1:
  n2:
  n3:
  prometheus:
