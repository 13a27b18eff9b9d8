# The operator, without the CRDs. `make operator-manifest` prints both. See docs/guides/operator.md.
apiVersion: v1
kind: Namespace
metadata:
  name: holdfast-system
  labels: {pod-security.kubernetes.io/enforce: restricted}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: holdfast-operator, namespace: holdfast-system}
---
# The operator's tests run with exactly these permissions.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: holdfast-operator}
rules:
  - {apiGroups: [holdfast.dev], resources: [holdfastclusters], verbs: [get, list, watch]}
  # patch is for the finalizer.
  - {apiGroups: [holdfast.dev], resources: [holdfastaccesses], verbs: [list, watch, patch]}
  - {apiGroups: [holdfast.dev], resources: [holdfastclusters/status, holdfastaccesses/status], verbs: [update]}
  - {apiGroups: [events.k8s.io], resources: [events], verbs: [create, patch]}

  # Certificates, admin tokens and the teams' credentials.
  - {apiGroups: [""], resources: [secrets], verbs: [get, create, update]}

  # The chart's objects.
  - {apiGroups: [""], resources: [configmaps, services, serviceaccounts], verbs: [get, create, patch, delete]}
  - {apiGroups: [apps], resources: [deployments], verbs: [get, create, patch, delete]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [batch], resources: [cronjobs], verbs: [get, create, patch, delete]}
  - {apiGroups: [batch], resources: [jobs], verbs: [get, list, watch, create, delete]}
  - {apiGroups: [autoscaling], resources: [horizontalpodautoscalers], verbs: [get, create, patch, delete]}
  - {apiGroups: [policy], resources: [poddisruptionbudgets], verbs: [get, create, patch, delete]}
  - {apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: [get, create, patch, delete]}
  - {apiGroups: [cert-manager.io], resources: [certificates, issuers], verbs: [get, create, patch, delete]}
  - {apiGroups: [monitoring.coreos.com], resources: [servicemonitors, prometheusrules], verbs: [get, create, patch, delete]}

  # Restarting servers, and growing and replacing their volumes.
  - {apiGroups: [""], resources: [pods], verbs: [get, list, watch, delete]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [get]}
  - {apiGroups: [""], resources: [nodes], verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: holdfast-operator}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: holdfast-operator}
subjects: [{kind: ServiceAccount, name: holdfast-operator, namespace: holdfast-system}]
---
# Leader election.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: holdfast-operator, namespace: holdfast-system}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [holdfast-operator], verbs: [get, update]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: holdfast-operator, namespace: holdfast-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: holdfast-operator}
subjects: [{kind: ServiceAccount, name: holdfast-operator, namespace: holdfast-system}]
---
# Whoever may edit a namespace may declare its access, which the cluster's allowances limit. Nobody receives
# permission to write a HoldfastCluster.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: holdfast-access-edit
  labels: {rbac.authorization.k8s.io/aggregate-to-edit: "true"}
rules:
  - {apiGroups: [holdfast.dev], resources: [holdfastaccesses], verbs: [create, update, patch, delete, deletecollection]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: holdfast-view
  labels: {rbac.authorization.k8s.io/aggregate-to-view: "true"}
rules:
  - {apiGroups: [holdfast.dev], resources: [holdfastaccesses, holdfastclusters], verbs: [get, list, watch]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: holdfast-operator, namespace: holdfast-system}
spec:
  # Clusters keep granting locks while the operator is down.
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: holdfast-operator}
  template:
    metadata:
      # Each cluster's network policy admits pods with this label.
      labels: {app.kubernetes.io/name: holdfast-operator}
    spec:
      serviceAccountName: holdfast-operator
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: operator
          image: holdfast-operator:0.1.0
          env:
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
          ports: [{name: health, containerPort: 8081}]
          livenessProbe: {httpGet: {path: /healthz, port: health}, periodSeconds: 20, timeoutSeconds: 10}
          readinessProbe: {httpGet: {path: /readyz, port: health}, timeoutSeconds: 10}
          resources:
            requests: {cpu: 50m, memory: 128Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
