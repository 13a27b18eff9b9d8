package admit

import (
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Shares of memory (HF-16.11).
//
// The leader measures its memory and replicates a capacity in the counted bytes of HF-16.2, so Apply needs
// no measurement. A principal may use at most 16 times the capacity that would remain free. For example,
// with a capacity of 1,700 MB:
//
//	one greedy principal                   stops at 1,600 MB, and 100 MB stay free
//	two that grow at the same time         stop at 824 MB each, and 52 MB stay free
//	one that arrives after the first       stops at 94 MB, and 6 MB stay free
//
// Principals that arrive one after another would soon use up the rest. Each may therefore use a small minimum
// share in any case, from a reserve beyond the capacity.

const (
	MinShares = 64 // size of the reserve, in minimum shares

	// BytesPerReservedResult converts the minimum share to a number of cached results.
	BytesPerReservedResult = 2 * state.ResultSize
)

// share returns the most bytes that a principal may use, given the usage of the others.
func share(st *state.State, principal *state.Account) int64 {
	capacity, minShare := int64(st.Globals.Capacity.Bytes), int64(st.Globals.Capacity.MinShare)
	available := capacity - (st.Memory.Bytes - principal.Bytes)
	if principal.Name == "" { // authentication is disabled, so there are no others
		return max(0, available)
	}
	return max(0, available*lockcmd.ShareFactor/(lockcmd.ShareFactor+1), min(minShare, available+MinShares*minShare))
}

// ExceedsShare reports whether an account would be above its share with need more bytes. Namespaces have no
// share, because a principal can use any number of them.
func ExceedsShare(st *state.State, a *state.Account, need int64) bool {
	return st.Globals.Capacity.Bytes > 0 && a.Scope == lockcmd.PrincipalScope && a.Bytes+need > share(st, a)
}

// isOutOfBytes reports whether an account would be above its byte quota or its share with need more bytes.
func isOutOfBytes(st *state.State, a *state.Account, need int64) bool {
	return a.Quota.MaxBytes > 0 && uint64(a.Bytes+need) > a.Quota.MaxBytes || ExceedsShare(st, a, need)
}

// MayRunOutOfBytes reports whether retained state could be the reason for a rejection.
func MayRunOutOfBytes(st *state.State) bool {
	return st.HasByteQuota || st.Globals.Capacity.Bytes > 0 && st.Memory.Bytes > int64(st.Globals.Capacity.MinShare)/2
}

// ActsOnItself reports whether an operator's command targets a session of its own sender, who is not an
// administrator. Quotas do not hinder operators, but such a sender could otherwise grow without a limit.
func ActsOnItself(st *state.State, c lockcmd.Command, target *state.Session) bool {
	principal, groups := c.Sender()
	return !st.IsV0() && principal == target.Principal && !st.AccessOf(principal, groups).AllowsCluster(policy.Admin)
}

// ReasonToStore returns a copy of the reason for a revocation, or "" if the sender has no room for it.
func ReasonToStore(st *state.State, c lockcmd.Command, target *state.Session, reason string) string {
	for _, a := range &target.Tenant {
		if isOutOfBytes(st, a, int64(len(reason))) && ActsOnItself(st, c, target) {
			return ""
		}
	}
	return strings.Clone(reason)
}

// Share checks that the tenant's principal may use need more bytes.
func Share(st *state.State, tn *state.Tenant, need int64) *Rejection {
	if a := tn[lockcmd.PrincipalScope]; need > 0 && ExceedsShare(st, a, need) {
		return overQuota(tn, lockcmd.QuotaLimit{Scope: lockcmd.PrincipalScope, Resource: lockcmd.ResourceMemory, Max: uint64(share(st, a))})
	}
	return nil
}

func HasTooManyResults(st *state.State, a *state.Account) bool {
	reserved := int64(st.Tuning.ReservedResults)
	if ExceedsShare(st, a, 0) {
		return a.Results > min(reserved, max(1, int64(st.Globals.Capacity.MinShare)/BytesPerReservedResult))
	}
	// Without a quota only principals are limited, because a client can use any number of namespaces.
	return a.Results > reserved &&
		(isOutOfBytes(st, a, 0) || a.Scope == lockcmd.PrincipalScope && (st.Globals.MemoryFull || a.Results > int64(st.Tuning.MaxResults)))
}
