package locktable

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

	placements map[string]*storedPlacement // by namespace
}

// NewAdmissionState returns the state of a new cluster, which has an empty policy and no tokens.
func NewAdmissionState() *AdmissionState {
	return &AdmissionState{Policy: &policy.Policy{}, Tokens: &catalog.TokenSet{}, placements: map[string]*storedPlacement{}}
}

// clone returns a shallow copy.
func (a *AdmissionState) clone() *AdmissionState { return new(*a) }

// AdmissionState returns the current policy and API tokens.
func (t *Table) AdmissionState() *AdmissionState { return t.admission }
