# You must set image.repository, and either tls.existingSecret or tls.certManager.enabled.

image:
  # The repository to which you pushed the result of `make image`.
  repository: ""
  # Defaults to the chart's appVersion. A digest, such as sha256:..., takes precedence.
  tag: ""
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Prefix of all object names, with at most 38 characters. Defaults to the release name, followed by
# "-holdfast" unless it contains that word. Changing it creates a separate, empty cluster.
fullnameOverride: ""
clusterDomain: cluster.local

# Number of servers: 3, 5 or 7. To go from 7 to 3, upgrade to 5 first.
replicas: 3

# Further settings from docs/reference/configuration.md, for servers and gateways. They are stored in a
# ConfigMap, so pass secrets with extraEnv. auth.admins and auth.oidc add to the chart's entries.
config:
  log:
    format: json

# Roles, quotas and rules, in the format of `holdfast policy apply`. If this is not empty, every install
# and upgrade replaces the cluster's whole policy with it.
policy: {}

tls:
  # A Secret with ca.crt, tls.crt and tls.key, which all nodes share.
  existingSecret: ""
  certManager:
    enabled: false
    # An issuer that fills in ca.crt, such as {name: internal, kind: ClusterIssuer}. Anyone who can use
    # it can join the cluster. By default, the chart creates a CA for this release.
    issuerRef: {}
    duration: 2160h
    # Further names of the nodes, such as that of a load balancer.
    dnsNames: []

auth:
  # Accept Kubernetes service account tokens, as oidc:k8s:system:serviceaccount:NAMESPACE:NAME.
  serviceAccounts:
    enabled: true
    # Shown by `kubectl get --raw /.well-known/openid-configuration`.
    issuer: https://kubernetes.default.svc.cluster.local
    audience: holdfast
    # Where nodes fetch the signing keys: apiServer, or issuer if that is a public URL.
    keysFrom: apiServer
  # A Secret whose key "token" is an admin token. Required if service accounts are disabled.
  adminTokenSecret: ""

# Encryption at rest and of backups. Set at most one of these, from the first install.
encryption:
  # A Secret whose key "key" is the file from `holdfast encryption keygen`.
  existingSecret: ""
  kmsKeyArn: ""

# To change these values later, see "Grow the volumes" in docs/guides/kubernetes.md. Volumes are never
# deleted automatically.
persistence:
  size: 20Gi
  # Defaults to the cluster's default class. Use block storage with WaitForFirstConsumer.
  storageClass: ""

# To enable backups, set either url or existingClaim. The intervals and retention are in config.backup.
backup:
  # s3://BUCKET/PREFIX?region=REGION, gs://BUCKET/PREFIX or azblob://CONTAINER/PREFIX?storage_account=NAME.
  url: ""
  # A ReadWriteMany claim.
  existingClaim: ""
  # A CronJob that restores the newest backup to a temporary directory, and starts a node on it.
  restoreCheck:
    enabled: true
    schedule: "17 3 * * 0"
    # The check fails if the backup is older. Keep this above config.backup.interval.
    maxAge: 2h
    # The check has its own service account, NAME-restore-check, because it needs only read access.
    serviceAccountAnnotations: {}

# Disaster recovery; see docs/guides/kubernetes.md. Every step other than none STOPS ALL NODES.
recovery:
  # none, stop, and after stop, restore (from the backups) or recover (from a surviving volume).
  step: none
  # The server whose volume is restored or recovered.
  ordinal: 0
  # Further arguments, such as --dry-run or --grace=5m.
  args: []

# Also used by the restore check and recovery, which load the whole state. A node derives GOMEMLIMIT
# from the memory limit. There is no CPU limit, because throttling adds to tail latency.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 1Gi}

# The client Service of the servers.
service:
  type: ClusterIP
  annotations: {}
  loadBalancerClass: ""
  loadBalancerSourceRanges: []

# Non-voting nodes that take client connections, behind the Service NAME-gateway.
gateways:
  enabled: false
  # Ignored if autoscaling is enabled.
  replicas: 2
  # A gateway holds the whole lock table, so it needs as much memory as a server.
  resources:
    requests: {cpu: 500m, memory: 1Gi}
    limits: {memory: 1Gi}
  service:
    type: ClusterIP
    annotations: {}
    loadBalancerClass: ""
    loadBalancerSourceRanges: []
  autoscaling:
    enabled: false
    minReplicas: 2
    maxReplicas: 6
    targetCPUUtilizationPercentage: 70

# Proxies for Redis lock clients, behind the Service NAME-redis-proxy. See docs/guides/redis-proxy.md.
redisProxy:
  enabled: false
  replicas: 2
  # The Holdfast namespace of their locks.
  namespace: default
  # The TTL of locks whose client sets none, from 1s to 24h. By default, such locks are refused.
  defaultTTL: ""
  # A Secret with tls.crt and tls.key, which must not be a node certificate. With cert-manager, the chart
  # issues one by default.
  tlsSecret: ""
  resources:
    requests: {cpu: 250m, memory: 512Mi}
    limits: {memory: 512Mi}

# Each list has NetworkPolicy peers. An empty list allows only the release's own pods.
networkPolicy:
  enabled: true
  # The client port, the Redis proxy, and config.admin.health_listen if set. By default, all pods in the
  # release's namespace.
  clients:
    - podSelector: {}
  # The admin port, for Prometheus.
  monitoring: []
  # The peer port, for nodes outside this release.
  peers: []

# Objects for the Prometheus Operator.
metrics:
  serviceMonitor:
    enabled: false
    labels: {}
    interval: 10s
    # The value of the "cluster" label. Defaults to NAMESPACE/NAME.
    cluster: ""
    # A Secret with tls.crt and tls.key, whose principal has the monitor action. With cert-manager, the
    # chart issues one for cert:prometheus. It is not needed with config.admin.public_metrics.
    clientCertSecret: ""
  # The rules cover all Holdfast clusters, so enable them in one release per Prometheus.
  rules:
    enabled: false
    labels: {}

spread:
  # required: no two servers share a machine. Use preferred for a test cluster with fewer machines.
  hosts: required
  # required: servers stay pending unless they can be spread evenly over at least three zones.
  zones: preferred

podDisruptionBudget:
  enabled: true

# Time for which a terminating pod keeps serving, while proxies and load balancers stop choosing it.
shutdownDelaySeconds: 5
# Must cover shutdownDelaySeconds, config.drain (10s) and 5s to flush the log. For the rest of this time,
# a terminating server keeps running while the quorum depends on it.
terminationGracePeriodSeconds: 3600

# The service account of the nodes, which has no Kubernetes permissions.
serviceAccount:
  create: true
  # Defaults to NAME.
  name: ""
  annotations: {}

# These apply to all pods. If the platform assigns IDs, as OpenShift does, set the three IDs to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podLabels: {}
podAnnotations: {}

# These apply to servers, gateways, the restore check and recovery. The check that precedes an upgrade does
# not see them, so put settings in config, and only secrets here.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []
