# Fits several clusters on one small machine, and shortens the waits.
image: {repository: localhost/holdfast, pullPolicy: Never}
tls: {existingSecret: holdfast-tls}
encryption: {existingSecret: holdfast-key}
backup: {existingClaim: backups}
spread: {hosts: preferred}
shutdownDelaySeconds: 1
resources:
  requests: {cpu: 100m, memory: 64Mi}
gateways:
  replicas: 1
  resources:
    requests: {cpu: 100m, memory: 64Mi}
config:
  grace_period: 0s
  log: {format: text}
  autopilot: {stabilization: 1s, failure_timeout: 5s}
policy:
  roles:
    - name: applications
      subjects: ["group:k8s:default"]
      rules:
        - {actions: [lock], namespace: default}
    - name: monitoring
      subjects: ["cert:prometheus"]
      rules:
        - {actions: [monitor]}
networkPolicy:
  monitoring:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: monitoring}
metrics:
  serviceMonitor: {enabled: true, clientCertSecret: prometheus}
