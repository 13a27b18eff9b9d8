# Amazon EKS. Copy this file and fill in the empty values. docs/guides/kubernetes.md lists the add-ons and
# IAM permissions. The account number, key, bucket, host name and VPC range are examples.

image:
  repository: "" # your ECR repository

auth:
  serviceAccounts:
    # aws eks describe-cluster --name CLUSTER --query cluster.identity.oidc.issuer --output text
    issuer: ""
    keysFrom: issuer

tls:
  certManager:
    enabled: true
    dnsNames: [locks.example.com]

persistence:
  storageClass: gp3-encrypted

spread:
  zones: required

# With EKS Pod Identity, remove both role annotations and associate the roles with the service accounts.
serviceAccount:
  annotations:
    eks.amazonaws.com/role-arn: arn:aws:iam::111122223333:role/holdfast

encryption:
  kmsKeyArn: arn:aws:kms:us-east-1:111122223333:key/1234abcd-12ab-34cd-56ef-1234567890ab

backup:
  url: s3://amzn-s3-demo-bucket/holdfast?region=us-east-1
  restoreCheck:
    serviceAccountAnnotations:
      eks.amazonaws.com/role-arn: arn:aws:iam::111122223333:role/holdfast-restore-check

# The load balancer's HTTPS health checks lack TLS 1.3, which the admin port requires.
config:
  admin:
    health_listen: 0.0.0.0:7483

# An internal Network Load Balancer that passes TLS through, for clients outside Kubernetes.
service:
  type: LoadBalancer
  loadBalancerClass: service.k8s.aws/nlb
  loadBalancerSourceRanges: [&vpc 10.0.0.0/16]
  annotations:
    service.beta.kubernetes.io/aws-load-balancer-scheme: internal
    service.beta.kubernetes.io/aws-load-balancer-nlb-target-type: ip
    service.beta.kubernetes.io/aws-load-balancer-attributes: load_balancing.cross_zone.enabled=true
    service.beta.kubernetes.io/aws-load-balancer-healthcheck-protocol: http
    service.beta.kubernetes.io/aws-load-balancer-healthcheck-port: "7483"
    service.beta.kubernetes.io/aws-load-balancer-healthcheck-path: /readyz
    service.beta.kubernetes.io/aws-load-balancer-healthcheck-interval: "5"
    service.beta.kubernetes.io/aws-load-balancer-healthcheck-timeout: "3"
    service.beta.kubernetes.io/aws-load-balancer-healthcheck-healthy-threshold: "2"
    service.beta.kubernetes.io/aws-load-balancer-healthcheck-unhealthy-threshold: "2"
    service.beta.kubernetes.io/aws-load-balancer-target-group-attributes: deregistration_delay.timeout_seconds=30,deregistration_delay.connection_termination.enabled=true

shutdownDelaySeconds: 30

# With the VPC CNI, this range includes both the load balancer and the pods.
networkPolicy:
  clients:
    - ipBlock: {cidr: *vpc}
