package locktable

import (
	"strings"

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
	minShares = 64 // size of the reserve, in minimum shares

	// bytesPerReservedResult converts the minimum share to a number of cached results.
	bytesPerReservedResult = 2 * resultSize
)

func (t *Table) setCapacity(c *lockcmd.SetCapacity) {
	const maxBytes = 1 << 56 // rules out an overflow
	if t.isV0() {            // 810b1277 has continued the log
		t.leaveV0()
	}
	t.globals.capacity = lockcmd.Capacity{Bytes: min(c.Bytes, maxBytes), MinShare: min(c.MinShare, maxBytes/minShares)}
	t.succeed()
}

// share returns the most bytes that a principal may use, given the usage of the others.
func (t *Table) share(principal *account) int64 {
	capacity, minShare := int64(t.globals.capacity.Bytes), int64(t.globals.capacity.MinShare)
	available := capacity - (t.memory.Bytes - principal.Bytes)
	if principal.name == "" { // authentication is disabled, so there are no others
		return max(0, available)
	}
	return max(0, available*lockcmd.ShareFactor/(lockcmd.ShareFactor+1), min(minShare, available+minShares*minShare))
}

// exceedsShare reports whether an account would be above its share with need more bytes. Namespaces have no
// share, because a principal can use any number of them.
func (t *Table) exceedsShare(a *account, need int64) bool {
	return t.globals.capacity.Bytes > 0 && a.scope == lockcmd.PrincipalScope && a.Bytes+need > t.share(a)
}

// checkShare rejects the command and returns false if the tenant's principal may not use need more bytes.
func (t *Table) checkShare(tn *tenant, need int64) bool {
	if a := tn[lockcmd.PrincipalScope]; need > 0 && t.exceedsShare(a, need) {
		t.reject(lockcmd.QuotaExceeded)
		t.result.Namespace, t.result.Quota = tn[lockcmd.NamespaceScope].name, lockcmd.QuotaLimit{Scope: lockcmd.PrincipalScope, Resource: lockcmd.ResourceMemory, Max: uint64(t.share(a))}
		return false
	}
	return true
}

// isOutOfBytes reports whether an account would be above its byte quota or its share with need more bytes.
func (t *Table) isOutOfBytes(a *account, need int64) bool {
	return a.quota.MaxBytes > 0 && uint64(a.Bytes+need) > a.quota.MaxBytes || t.exceedsShare(a, need)
}

// mayRunOutOfBytes reports whether retained state could be the reason for a rejection.
func (t *Table) mayRunOutOfBytes() bool {
	return t.hasByteQuota || t.globals.capacity.Bytes > 0 && t.memory.Bytes > int64(t.globals.capacity.MinShare)/2
}

// actsOnItself reports whether an operator's command targets a session of its own sender, who is not an
// administrator. Quotas do not hinder operators, but such a sender could otherwise grow without a limit.
func (t *Table) actsOnItself(c lockcmd.Command, target *session) bool {
	principal, groups := c.Sender()
	return !t.isV0() && principal == target.principal && !t.accessOf(principal, groups).AllowsCluster(policy.Admin)
}

// reasonToStore returns a copy of the reason for a revocation, or "" if the sender has no room for it.
func (t *Table) reasonToStore(c lockcmd.Command, target *session, reason string) string {
	for _, a := range &target.tenant {
		if t.isOutOfBytes(a, int64(len(reason))) && t.actsOnItself(c, target) {
			return ""
		}
	}
	return strings.Clone(reason)
}

// missingReservation returns the bytes that the grant must reserve before it can have a minimum hold.
func (g *grant) missingReservation() (n int64) {
	if g.reserved == 0 && !g.table().isV0() {
		for range g.eachHold() {
			n += delayedClaimSize
		}
	}
	return n
}

// reserve adds to the bytes that an attached grant has reserved for its tombstone.
func (t *Table) reserve(g *grant, delta int64) {
	if delta != 0 {
		t.store.touch(g.header())
		g.mutableExtras().reserved += delta
		g.session().tenant.chargeBytes(delta)
		t.memory.Reserved += delta
	}
}

// LargestPrincipal returns the principal with the most counted bytes, and whether it has used 99% of its share.
func (t *Table) LargestPrincipal() (name string, atShare bool) {
	var largest *account
	for _, a := range t.accounts[lockcmd.PrincipalScope] {
		if largest == nil || a.Bytes > largest.Bytes {
			largest = a
		}
	}
	if largest == nil {
		return "", false
	}
	return largest.name, t.exceedsShare(largest, largest.Bytes/100)
}
