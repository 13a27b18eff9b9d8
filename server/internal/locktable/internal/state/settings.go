package state

import (
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// FrozenPrefix is the entity of a freeze.
type FrozenPrefix struct {
	EntityHeader
	lockcmd.FreezeView
	Namespace string
}

// Stops reports whether a named claim would lock a name under the prefix.
func (f *FrozenPrefix) Stops(c lockcmd.Claim) bool {
	return lockname.InSubtree(c.Name, f.Prefix) || c.Mode.Covers(lockcmd.S) && lockname.InSubtree(f.Prefix, c.Name)
}

// FirstFreeze returns the first of the named claims that is frozen and its first freeze, or nil.
func (st *State) FirstFreeze(namespace string, named ...lockcmd.Claim) (lockcmd.Claim, *FrozenPrefix) {
	for _, c := range named {
		st.Meter.Visit(len(st.Freezes[namespace]))
		for _, f := range st.Freezes[namespace] {
			if f.Stops(c) {
				return c, f
			}
		}
	}
	return lockcmd.Claim{}, nil
}

func (st *State) FindFreeze(namespace, prefix string) (at int, found bool) {
	return slices.BinarySearchFunc(st.Freezes[namespace], prefix, func(f *FrozenPrefix, prefix string) int {
		return strings.Compare(f.Prefix, prefix)
	})
}

func (st *State) AddFreeze(f *FrozenPrefix) {
	at, _ := st.FindFreeze(f.Namespace, f.Prefix)
	st.Freezes[f.Namespace] = slices.Insert(st.Freezes[f.Namespace], at, f)
	st.FreezeCount++
	st.Store.Add(f)
}

// StoredPlacement is the entity of a placement. It is replaced instead of modified.
type StoredPlacement struct {
	EntityHeader
	lockcmd.Placement
	ArrivedAt uint64 // see AdmissionState.ArrivedAt

	// The progress of lockcmd.ImportTombstones. The next placement resets it.
	ImportGeneration uint64
	ImportedPages    uint32
}

// AddPlacement requires that t.admission has not been published yet.
func (st *State) AddPlacement(p *StoredPlacement) {
	st.Placements[p.Namespace] = p
	st.Admission.Placements[p.Namespace] = lockcmd.PlacementRecord{Placement: p.Placement, ArrivedAt: p.ArrivedAt}
	st.Store.Add(p)
	delete(st.Draining, p.Namespace)
	if p.State == lockcmd.Draining || p.State == lockcmd.Revoking {
		st.Draining[p.Namespace] = p.State
	}
}

// PublishSharding must follow every change of Globals.Sharding.
func (st *State) PublishSharding() {
	if st.Admission.Sharding != st.Globals.Sharding {
		st.Admission = st.Admission.Clone()
		st.Admission.Sharding = st.Globals.Sharding
	}
}

// PublishTokens must follow every call that can change the catalog's tokens.
func (st *State) PublishTokens() {
	if tokens := st.Catalog.Tokens(); st.Admission.Tokens != tokens {
		st.Admission = st.Admission.Clone()
		st.Admission.Tokens = tokens
	}
}

// InstallPolicy stores a policy in a new record, and updates the state that is derived from it.
func (st *State) InstallPolicy(p *policy.Policy, record *StoredPolicy) {
	if st.Policy != nil {
		st.Store.Drop(st.Policy)
	}
	if st.IsV0() {
		record.Previous = policy.Document{}
	}
	st.Policy, record.Document = record, p.Document()
	st.Store.Add(st.Policy)
	st.Admission = st.Admission.Clone()
	st.Admission.Policy, st.Admission.Revision = p, record.Revision
	st.CachedAccess = SenderAccess{}
	st.updateQuotas()
	st.resizeResources()
}

// SenderAccess caches the access of the last sender, because a batch consists of runs of commands
// from the same client.
type SenderAccess struct {
	Principal string
	groups    []string // never modified
	Access    *policy.Access
}

// AccessOf returns what a sender may do. It writes to the table, so views must not call it.
func (st *State) AccessOf(principal string, groups []string) *policy.Access {
	c := &st.CachedAccess
	if c.Access == nil || c.Principal != principal || !slices.Equal(c.groups, groups) {
		*c = SenderAccess{strings.Clone(principal), st.CloneGroups(groups), st.Admission.Policy.For(principal, groups)}
	}
	return c.Access
}

// CloneGroups returns a read-only copy that shares no memory with the log entry.
func (st *State) CloneGroups(groups []string) (own []string) {
	if slices.Equal(st.CachedAccess.groups, groups) {
		return st.CachedAccess.groups
	}
	for _, group := range groups {
		own = append(own, strings.Clone(group))
	}
	return own
}
