package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// The types of conditions.
const (
	// ConditionReady is true while a cluster grants locks.
	ConditionReady = "Ready"
	// ConditionProgressing is true while the operator is working towards the spec.
	ConditionProgressing = "Progressing"
	// ConditionStalled is true while the operator cannot reach the spec without help.
	ConditionStalled = "Stalled"
	// ConditionDegraded is true while a server is down, or the doctor has a critical finding.
	ConditionDegraded = "Degraded"
)

// HoldfastCluster is a Holdfast cluster. Deleting it stops the nodes, and keeps their volumes,
// certificates and backups.
//
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:shortName=hfc,categories=holdfast
// +kubebuilder:printcolumn:name=Ready,type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name=Voters,type=string,JSONPath=`.status.availableVoters`
// +kubebuilder:printcolumn:name=Leader,type=string,JSONPath=`.status.leader`
// +kubebuilder:printcolumn:name=Doctor,type=string,JSONPath=`.status.diagnosis.summary`
// +kubebuilder:printcolumn:name=Status,type=string,JSONPath=`.status.conditions[?(@.type=="Progressing")].reason`
// +kubebuilder:printcolumn:name=Age,type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:printcolumn:name=Message,type=string,priority=1,JSONPath=`.status.conditions[?(@.type=="Progressing")].message`
type HoldfastCluster struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	Spec HoldfastClusterSpec `json:"spec"`
	// +optional
	Status HoldfastClusterStatus `json:"status,omitzero"`
}

// HoldfastClusterSpec is the desired state of a cluster.
type HoldfastClusterSpec struct {
	// Values are those of the Helm chart, whose release name is the name of this resource. Only
	// image.repository is required, and policy is not allowed. By default, the operator issues the
	// certificates, generates an admin token and discovers the issuer of service account tokens.
	//
	// +kubebuilder:pruning:PreserveUnknownFields
	Values runtime.RawExtension `json:"values"`

	// Access lists what HoldfastAccess resources may claim. By default, they may claim nothing.
	//
	// +optional
	// +listType=atomic
	// +kubebuilder:validation:MaxItems=1000
	Access []Allowance `json:"access,omitempty"`

	// Adopt lets the operator take over the objects of the chart's release that has this resource's name.
	//
	// +optional
	Adopt bool `json:"adopt,omitempty"`

	// ProgressDeadlineSeconds is the time for which a server may be down before the cluster is reported as
	// stalled. A volume whose machine has left Kubernetes is replaced after the same time.
	//
	// +optional
	// +kubebuilder:default=600
	// +kubebuilder:validation:Minimum=1
	ProgressDeadlineSeconds int32 `json:"progressDeadlineSeconds,omitempty"`
}

// HoldfastClusterStatus is the observed state of a cluster.
type HoldfastClusterStatus struct {
	// ObservedGeneration is the generation of the spec that the conditions describe.
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`

	// Conditions are Ready, Progressing, Stalled and Degraded.
	//
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty"`

	// ClusterID is set once the cluster has been bootstrapped.
	ClusterID string `json:"clusterID,omitempty"`
	// Leader is the name of the leader's pod.
	Leader string `json:"leader,omitempty"`
	// Voters are the members that vote.
	Voters []Voter `json:"voters,omitempty"`
	// AvailableVoters counts the reachable voters and all voters, as in "2/3".
	AvailableVoters string `json:"availableVoters,omitempty"`
	// Diagnosis is the latest result of `holdfast cluster doctor`.
	Diagnosis *Diagnosis `json:"diagnosis,omitempty"`
	// Connection says how to reach the cluster.
	Connection *Connection `json:"connection,omitempty"`
	// Applied is the operator's record of what it maintains.
	Applied *Applied `json:"applied,omitempty"`
}

// Voter is a member that votes.
type Voter struct {
	// Name is the name of its pod.
	Name      string `json:"name"`
	NodeID    string `json:"nodeID"`
	Reachable bool   `json:"reachable"`
	Version   string `json:"version,omitempty"`
	Zone      string `json:"zone,omitempty"`
}

// Diagnosis is a result of `holdfast cluster doctor`.
type Diagnosis struct {
	Time metav1.Time `json:"time"`
	// Summary is "ok", or counts the problems by severity.
	Summary string `json:"summary"`
	// Findings omit the checks that passed. The most urgent come first.
	Findings []Finding `json:"findings,omitempty"`
}

// Finding is a result of one check.
type Finding struct {
	Check string `json:"check"`
	// Severity is critical, warning, unknown or note.
	Severity string `json:"severity"`
	Message  string `json:"message"`
	Remedy   string `json:"remedy,omitempty"`
}

// Connection says how to reach a cluster. Its Secrets are in the cluster's namespace.
type Connection struct {
	// Endpoints are the URLs of the servers.
	Endpoints []string `json:"endpoints"`
	// TLSSecret has the CA in its key ca.crt. Its other keys give full control of the cluster.
	TLSSecret string `json:"tlsSecret"`
	// AdminTokenSecret has an admin token in its key "token".
	AdminTokenSecret string `json:"adminTokenSecret"`
	// ServiceAccountAudience is the audience of service account tokens, or empty if the nodes accept none.
	ServiceAccountAudience string `json:"serviceAccountAudience,omitempty"`
}

// Applied is the operator's record of what it maintains.
type Applied struct {
	// Values are the latest spec.values that passed all checks. They stay in force while newer ones do not.
	//
	// +kubebuilder:pruning:PreserveUnknownFields
	Values runtime.RawExtension `json:"values"`
	// Objects are deleted when the values no longer produce them.
	Objects []ObjectReference `json:"objects,omitempty"`
	// RecoveryJob is the Job that has been started for the values. It is not started again.
	RecoveryJob string `json:"recoveryJob,omitempty"`
}

// ObjectReference identifies an object in the cluster's namespace.
type ObjectReference struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Name       string `json:"name"`
}

// HoldfastClusterList is a list of HoldfastCluster resources.
//
// +kubebuilder:object:root=true
type HoldfastClusterList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`

	Items []HoldfastCluster `json:"items"`
}
