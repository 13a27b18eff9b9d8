---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  annotations:
    controller-gen.kubebuilder.io/version: v0.23.0
  name: holdfastaccesses.holdfast.dev
spec:
  group: holdfast.dev
  names:
    categories:
    - holdfast
    kind: HoldfastAccess
    listKind: HoldfastAccessList
    plural: holdfastaccesses
    shortNames:
    - hfa
    singular: holdfastaccess
  scope: Namespaced
  versions:
  - additionalPrinterColumns:
    - jsonPath: .spec.cluster.name
      name: Cluster
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].status
      name: Ready
      type: string
    - jsonPath: .status.conditions[?(@.type=="Ready")].reason
      name: Reason
      type: string
    - jsonPath: .status.principal
      name: Principal
      priority: 1
      type: string
    - jsonPath: .metadata.creationTimestamp
      name: Age
      type: date
    name: v1alpha1
    schema:
      openAPIV3Schema:
        description: |-
          HoldfastAccess gives a service account or an API token a role in a HoldfastCluster. A Secret of the same
          name receives the keys endpoints, ca.crt and, for an API token, token.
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
            description: HoldfastAccessSpec is the role and the quota of one principal.
            properties:
              cluster:
                description: The cluster, whose spec.access must allow the rules.
                properties:
                  name:
                    maxLength: 253
                    minLength: 1
                    type: string
                  namespace:
                    maxLength: 63
                    minLength: 1
                    type: string
                required:
                - name
                - namespace
                type: object
                x-kubernetes-validations:
                - message: cluster is immutable
                  rule: self == oldSelf
              quota:
                description: Limits of the principal.
                minProperties: 1
                properties:
                  burst:
                    description: Operations in a burst. Defaults to rate.
                    format: int32
                    minimum: 1
                    type: integer
                  maxBytes:
                    description: Bytes of replicated state.
                    format: int64
                    minimum: 1
                    type: integer
                  maxGrants:
                    description: Grants, including queued acquires.
                    format: int32
                    minimum: 1
                    type: integer
                  maxSessions:
                    description: Live sessions.
                    format: int32
                    minimum: 1
                    type: integer
                  maxWaiters:
                    description: Queued requests.
                    format: int32
                    minimum: 1
                    type: integer
                  maxWatches:
                    description: Open watches on each node.
                    format: int32
                    minimum: 1
                    type: integer
                  rate:
                    description: Sustained operations per second.
                    format: int32
                    minimum: 1
                    type: integer
                type: object
                x-kubernetes-validations:
                - message: burst requires rate
                  rule: '!has(self.burst) || has(self.rate)'
              rules:
                description: What the principal may do.
                items:
                  description: Rule names actions on a set of locks.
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
                  required:
                  - namespace
                  type: object
                maxItems: 64
                minItems: 1
                type: array
              serviceAccount:
                description: |-
                  A service account in this Kubernetes namespace, which receives the role. Without one, the role goes to
                  an API token, which the operator keeps fresh in the Secret.
                maxLength: 253
                pattern: ^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$
                type: string
                x-kubernetes-validations:
                - message: serviceAccount is immutable
                  rule: self == oldSelf
            required:
            - cluster
            - rules
            type: object
            x-kubernetes-validations:
            - message: serviceAccount cannot be added or removed
              rule: has(self.serviceAccount) == has(oldSelf.serviceAccount)
          status:
            description: HoldfastAccessStatus reports what is in effect.
            properties:
              audience:
                description: The audience that the service account's tokens must have.
                type: string
              conditions:
                description: Ready says whether the spec is in effect. QuotaApplied
                  says the same of the quota, if there is one.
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
              principal:
                description: The principal that has the role. It is empty while the
                  resource grants nothing.
                type: string
              tokenExpiry:
                description: The time at which the API token in the Secret expires.
                format: date-time
                type: string
            type: object
        required:
        - spec
        type: object
    served: true
    storage: true
    subresources:
      status: {}
