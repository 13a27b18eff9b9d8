---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
  name: holdfastclusters.holdfast.dev
spec:
  group: holdfast.dev
  names:
    categories:
    - holdfast
    kind: HoldfastCluster
    listKind: HoldfastClusterList
    plural: holdfastclusters
    shortNames:
    - hfc
    singular: holdfastcluster
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.availableVoters
      name: Voters
      type: string
    - jsonPath: .status.leader
      name: Leader
      type: string
    - jsonPath: .status.diagnosis.summary
      name: Doctor
      type: string
    - jsonPath: .status.conditions[?(@.type=="Progressing")].reason
      name: Status
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    - jsonPath: .status.conditions[?(@.type=="Progressing")].message
      name: Message
      priority: 1
      type: string
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          HoldfastCluster is a Holdfast cluster. Deleting it stops the nodes, and keeps their volumes,
          certificates and backups.
        properties:
          apiVersion:
            description: |-
              APIVersion defines the versioned schema of this representation of an object.
              Servers should convert recognized schemas to the latest internal value, and
              may reject unrecognized values.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#resources
            type: string
          kind:
            description: |-
              Kind is a string value representing the REST resource this object represents.
              Servers may infer this from the endpoint the client submits requests to.
              Cannot be updated.
              In CamelCase.
              More info: https://git.k8s.io/community/contributors/devel/sig-architecture/api-conventions.md#types-kinds
            type: string
          metadata:
            type: object
          spec:
            description: HoldfastClusterSpec is the desired state of a cluster.
            properties:
              access:
                description: Access lists what HoldfastAccess resources may claim.
                  By default, they may claim nothing.
                items:
                  description: Allowance lets the HoldfastAccess resources of some
                    Kubernetes namespaces claim a rule, or any part of it.
                  properties:
                    actions:
                      default:
                      - lock
                      description: Any of lock, read and revoke.
                      items:
                        description: Action is something that a team may do with locks.
                          Both lock and revoke imply read.
                        enum:
                        - lock
                        - read
                        - revoke
                        type: string
                      minItems: 1
                      type: array
                      x-kubernetes-list-type: set
                    kubernetesNamespaces:
                      description: The Kubernetes namespaces that may make the claim.
                        The network policy admits their pods.
                      items:
                        pattern: ^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$
                        type: string
                      minItems: 1
                      type: array
                      x-kubernetes-list-type: set
                    namespace:
                      description: The Holdfast namespace of the locks.
                      pattern: ^[a-z][a-z0-9-]{0,62}$
                      type: string
                    prefix:
                      description: A prefix of lock names, matched by whole segments.
                        By default, the rule covers the whole namespace.
                      maxLength: 512
                      minLength: 1
                      type: string
                    wholeNamespace:
                      description: Required instead of a prefix. Kubernetes may drop
                        a misspelled field, which must not widen the access.
                      type: boolean
                  required:
                  - kubernetesNamespaces
                  - namespace
                  type: object
                  x-kubernetes-validations:
                  - message: set either prefix or wholeNamespace
                    rule: has(self.prefix) != (has(self.wholeNamespace) && self.wholeNamespace)
                  - message: a prefix has no wildcard and no final slash
                    rule: '!has(self.prefix) || !(self.prefix.endsWith(''/'') || self.prefix.contains(''*''))'
                maxItems: 1000
                type: array
                x-kubernetes-list-type: atomic
              adopt:
                description: Adopt lets the operator take over the objects of the
                  chart's release that has this resource's name.
                type: boolean
              progressDeadlineSeconds:
                default: 600
                description: |-
                  ProgressDeadlineSeconds is the time for which a server may be down before the cluster is reported as
                  stalled. A volume whose machine has left Kubernetes is replaced after the same time.
                format: int32
                minimum: 1
                type: integer
              values:
                description: |-
                  Values are those of the Helm chart, whose release name is the name of this resource. Only
                  image.repository is required, and policy is not allowed. By default, the operator issues the
                  certificates, generates an admin token and discovers the issuer of service account tokens.
                type: object
                x-kubernetes-preserve-unknown-fields: true
            required:
            - values
            type: object
          status:
            description: HoldfastClusterStatus is the observed state of a cluster.
            properties:
              applied:
                description: Applied is the operator's record of what it maintains.
                properties:
                  objects:
                    description: Objects are deleted when the values no longer produce
                      them.
                    items:
                      description: ObjectReference identifies an object in the cluster's
                        namespace.
                      properties:
                        apiVersion:
                          type: string
                        kind:
                          type: string
                        name:
                          type: string
                      required:
                      - apiVersion
                      - kind
                      - name
                      type: object
                    type: array
                  recoveryJob:
                    description: RecoveryJob is the Job that has been started for
                      the values. It is not started again.
                    type: string
                  values:
                    description: Values are the latest spec.values that passed all
                      checks. They stay in force while newer ones do not.
                    type: object
                    x-kubernetes-preserve-unknown-fields: true
                required:
                - values
                type: object
              availableVoters:
                description: AvailableVoters counts the reachable voters and all voters,
                  as in "2/3".
                type: string
              clusterID:
                description: ClusterID is set once the cluster has been bootstrapped.
                type: string
              conditions:
                description: Conditions are Ready, Progressing, Stalled and Degraded.
                items:
                  description: Condition contains details for one aspect of the current
                    state of this API Resource.
                  properties:
                    lastTransitionTime:
                      description: |-
                        lastTransitionTime is the last time the condition transitioned from one status to another.
                        This should be when the underlying condition changed.  If that is not known, then using the time when the API field changed is acceptable.
                      format: date-time
                      type: string
                    message:
                      default: ""
                      description: |-
                        message is a human readable message indicating details about the transition.
                        This may be an empty string.
                      maxLength: 32768
                      type: string
                    observedGeneration:
                      description: |-
                        observedGeneration represents the .metadata.generation that the condition was set based upon.
                        For instance, if .metadata.generation is currently 12, but the .status.conditions[x].observedGeneration is 9, the condition is out of date
                        with respect to the current state of the instance.
                      format: int64
                      minimum: 0
                      type: integer
                    reason:
                      description: |-
                        reason contains a programmatic identifier indicating the reason for the condition's last transition.
                        Producers of specific condition types may define expected values and meanings for this field,
                        and whether the values are considered a guaranteed API.
                        The value should be a CamelCase string.
                        This field may not be empty.
                      maxLength: 1024
                      minLength: 1
                      pattern: ^[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?$
                      type: string
                    status:
                      description: status of the condition, one of True, False, Unknown.
                      enum:
                      - "True"
                      - "False"
                      - Unknown
                      type: string
                    type:
                      description: type of condition in CamelCase or in foo.example.com/CamelCase.
                      maxLength: 316
                      pattern: ^([a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*/)?(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])$
                      type: string
                  required:
                  - lastTransitionTime
                  - reason
                  - status
                  - type
                  type: object
                type: array
                x-kubernetes-list-map-keys:
                - type
                x-kubernetes-list-type: map
              connection:
                description: Connection says how to reach the cluster.
                properties:
                  adminTokenSecret:
                    description: AdminTokenSecret has an admin token in its key "token".
                    type: string
                  endpoints:
                    description: Endpoints are the URLs of the servers.
                    items:
                      type: string
                    type: array
                  serviceAccountAudience:
                    description: ServiceAccountAudience is the audience of service
                      account tokens, or empty if the nodes accept none.
                    type: string
                  tlsSecret:
                    description: TLSSecret has the CA in its key ca.crt. Its other
                      keys give full control of the cluster.
                    type: string
                required:
                - adminTokenSecret
                - endpoints
                - tlsSecret
                type: object
              diagnosis:
                description: Diagnosis is the latest result of `holdfast cluster doctor`.
                properties:
                  findings:
                    description: Findings omit the checks that passed. The most urgent
                      come first.
                    items:
                      description: Finding is a result of one check.
                      properties:
                        check:
                          type: string
                        message:
                          type: string
                        remedy:
                          type: string
                        severity:
                          description: Severity is critical, warning, unknown or note.
                          type: string
                      required:
                      - check
                      - message
                      - severity
                      type: object
                    type: array
                  summary:
                    description: Summary is "ok", or counts the problems by severity.
                    type: string
                  time:
                    format: date-time
                    type: string
                required:
                - summary
                - time
                type: object
              leader:
                description: Leader is the name of the leader's pod.
                type: string
              observedGeneration:
                description: ObservedGeneration is the generation of the spec that
                  the conditions describe.
                format: int64
                type: integer
              voters:
                description: Voters are the members that vote.
                items:
                  description: Voter is a member that votes.
                  properties:
                    name:
                      description: Name is the name of its pod.
                      type: string
                    nodeID:
                      type: string
                    reachable:
                      type: boolean
                    version:
                      type: string
                    zone:
                      type: string
                  required:
                  - name
                  - nodeID
                  - reachable
                  type: object
                type: array
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
