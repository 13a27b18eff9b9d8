package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// ConditionQuotaApplied is true while the quota of a HoldfastAccess is in effect.
const ConditionQuotaApplied = "QuotaApplied"

// Action is something that a team may do with locks. Both lock and revoke imply read.
// +kubebuilder:validation:Enum=lock;read;revoke
type Action string

// The values of Action.
const (
	ActionLock   Action = "lock"
	ActionRead   Action = "read"
	ActionRevoke Action = "revoke"
)

// Rule names actions on a set of locks.
type Rule struct {
	// The Holdfast namespace of the locks.
	// +kubebuilder:validation:Pattern=`^[a-z][a-z0-9-]{0,62}$`
	Namespace string `json:"namespace"`

	// A prefix of lock names, matched by whole segments. By default, the rule covers the whole namespace.
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=512
	Prefix string `json:"prefix,omitempty"`

	// Any of lock, read and revoke.
	// +optional
	// +listType=set
	// +kubebuilder:default={lock}
	// +kubebuilder:validation:MinItems=1
	Actions []Action `json:"actions,omitempty"`
}

// Allowance lets the HoldfastAccess resources of some Kubernetes namespaces claim a rule, or any part of it.
//
// +kubebuilder:validation:XValidation:rule="has(self.prefix) != (has(self.wholeNamespace) && self.wholeNamespace)",message="set either prefix or wholeNamespace"
// +kubebuilder:validation:XValidation:rule="!has(self.prefix) || !(self.prefix.endsWith('/') || self.prefix.contains('*'))",message="a prefix has no wildcard and no final slash"
type Allowance struct {
	// The Kubernetes namespaces that may make the claim. The network policy admits their pods.
	// +listType=set
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:items:Pattern=`^[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?$`
	KubernetesNamespaces []string `json:"kubernetesNamespaces"`

	// Required instead of a prefix. Kubernetes may drop a misspelled field, which must not widen the access.
	// +optional
	WholeNamespace bool `json:"wholeNamespace,omitempty"`

	Rule `json:",inline"`
}

// Quota limits a principal. A limit never exceeds the cluster's default for principals, which also applies
// to the limits that are not set here.
// +kubebuilder:validation:MinProperties=1
// +kubebuilder:validation:XValidation:rule="!has(self.burst) || has(self.rate)",message="burst requires rate"
type Quota struct {
	// Live sessions.
	// +optional
	// +kubebuilder:validation:Minimum=1
	MaxSessions int32 `json:"maxSessions,omitempty"`

	// Grants, including queued acquires.
	// +optional
	// +kubebuilder:validation:Minimum=1
	MaxGrants int32 `json:"maxGrants,omitempty"`

	// Queued requests.
	// +optional
	// +kubebuilder:validation:Minimum=1
	MaxWaiters int32 `json:"maxWaiters,omitempty"`

	// Open watches on each node.
	// +optional
	// +kubebuilder:validation:Minimum=1
	MaxWatches int32 `json:"maxWatches,omitempty"`

	// Bytes of replicated state.
	// +optional
	// +kubebuilder:validation:Minimum=1
	MaxBytes int64 `json:"maxBytes,omitempty"`

	// Sustained operations per second.
	// +optional
	// +kubebuilder:validation:Minimum=1
	Rate int32 `json:"rate,omitempty"`

	// Operations in a burst. Defaults to rate.
	// +optional
	// +kubebuilder:validation:Minimum=1
	Burst int32 `json:"burst,omitempty"`
}

// ClusterReference names a HoldfastCluster.
type ClusterReference struct {
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=63
	Namespace string `json:"namespace"`

	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	Name string `json:"name"`
}

// HoldfastAccessSpec is the role and the quota of one principal.
// +kubebuilder:validation:XValidation:rule="has(self.serviceAccount) == has(oldSelf.serviceAccount)",message="serviceAccount cannot be added or removed"
type HoldfastAccessSpec struct {
	// The cluster, whose spec.access must allow the rules.
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="cluster is immutable"
	Cluster ClusterReference `json:"cluster"`

	// A service account in this Kubernetes namespace, which receives the role. Without one, the role goes to
	// an API token, which the operator keeps fresh in the Secret.
	// +optional
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$`
	// +kubebuilder:validation:XValidation:rule="self == oldSelf",message="serviceAccount is immutable"
	ServiceAccount string `json:"serviceAccount,omitempty"`

	// What the principal may do.
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:MaxItems=64
	Rules []Rule `json:"rules"`

	// Limits of the principal.
	// +optional
	Quota *Quota `json:"quota,omitempty"`
}

// HoldfastAccessStatus reports what is in effect.
type HoldfastAccessStatus struct {
	// Ready says whether the spec is in effect. QuotaApplied says the same of the quota, if there is one.
	// +optional
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty"`

	// The principal that has the role. It is empty while the resource grants nothing.
	// +optional
	Principal string `json:"principal,omitempty"`

	// The audience that the service account's tokens must have.
	// +optional
	Audience string `json:"audience,omitempty"`

	// The time at which the API token in the Secret expires.
	// +optional
	TokenExpiry *metav1.Time `json:"tokenExpiry,omitempty"`
}

// HoldfastAccess gives a service account or an API token a role in a HoldfastCluster. A Secret of the same
// name receives the keys endpoints, ca.crt and, for an API token, token.
//
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:path=holdfastaccesses,shortName=hfa,categories=holdfast
// +kubebuilder:printcolumn:name=Cluster,type=string,JSONPath=`.spec.cluster.name`
// +kubebuilder:printcolumn:name=Ready,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name=Reason,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].reason`
// +kubebuilder:printcolumn:name=Principal,type=string,JSONPath=`.status.principal`,priority=1
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=`.metadata.creationTimestamp`
type HoldfastAccess struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec HoldfastAccessSpec `json:"spec"`
	// +optional
	Status HoldfastAccessStatus `json:"status,omitzero"`
}

// HoldfastAccessList is a list of HoldfastAccess resources.
// +kubebuilder:object:root=true
type HoldfastAccessList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`

	Items []HoldfastAccess `json:"items"`
}
