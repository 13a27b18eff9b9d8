package lockcmd

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// AdmissionState is what admits a request at one position in the log: the policy, the API tokens and the
// placements. It is immutable, so it can be retained and read concurrently with Apply.
type AdmissionState struct {
	Policy   *policy.Policy // never nil
	Revision uint64         // number of times that the policy has changed
	Sharding Sharding
	Tokens   *catalog.TokenSet // never nil

	Placements map[string]PlacementRecord // those that have been set, by namespace
}

// PlacementRecord is a placement that has been set.
type PlacementRecord struct {
	Placement
	ArrivedAt uint64 // see AdmissionState.ArrivedAt
}

// NewAdmissionState returns the state of a new cluster, which has an empty policy and no tokens.
func NewAdmissionState() *AdmissionState {
	return &AdmissionState{Policy: &policy.Policy{}, Tokens: &catalog.TokenSet{}, Placements: map[string]PlacementRecord{}}
}

// Clone returns a shallow copy.
func (a *AdmissionState) Clone() *AdmissionState { return new(*a) }

// Placement returns the placement of a namespace. One that was never set has generation 0, and is Away in a
// member and Serving in any other cluster.
func (a *AdmissionState) Placement(namespace string) Placement {
	if p, ok := a.Placements[namespace]; ok {
		return p.Placement
	}
	if a.Sharding.Enabled() && !a.Sharding.IsDirectory {
		return Placement{Namespace: namespace, State: Away}
	}
	return Placement{Namespace: namespace}
}

// Serves reports whether the cluster accepts sessions and reads in a namespace.
func (a *AdmissionState) Serves(namespace string) bool {
	return !a.Sharding.Enabled() || a.Sharding.Reconciled && a.Placement(namespace).State < Sealed
}

// ArrivedAt returns the Raft index at which a namespace last stopped being Sealed or Away, or 0. This
// cluster may lack its earlier events.
func (a *AdmissionState) ArrivedAt(namespace string) uint64 { return a.Placements[namespace].ArrivedAt }
