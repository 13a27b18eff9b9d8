package state

import (
	"slices"
	"strings"

	"github.com/tidwall/btree"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Account tracks the usage of one namespace or principal, whether or not it has a quota. It is
// derived state, and exists as long as Bytes is positive.
type Account struct {
	lockcmd.Usage
	Limited bool // quota is not zero
	Scope   lockcmd.QuotaScope
	Name    string
	Quota   policy.Quota
	total   *lockcmd.MemoryUsage    // the table's
	Pool    *btree.BTreeG[PoolItem] // see dedup.go; allocated on first use
}

// Tenant is the pair of accounts that an entity is charged to, indexed by lockcmd.QuotaScope.
type Tenant [lockcmd.ScopeCount]*Account

// EnsureTenant creates the accounts if necessary. The caller must charge them or call RemoveIfUnused.
func (st *State) EnsureTenant(namespace, principal string) Tenant {
	return Tenant{st.ensureAccount(lockcmd.NamespaceScope, namespace), st.ensureAccount(lockcmd.PrincipalScope, principal)}
}

func (st *State) ensureAccount(scope lockcmd.QuotaScope, name string) *Account {
	a := st.Accounts[scope][name]
	if a == nil {
		a = &Account{Scope: scope, Name: strings.Clone(name), total: &st.Memory}
		a.setQuota(st.Admission.Policy)
		st.Accounts[scope][a.Name] = a
	}
	return a
}

func (st *State) RemoveIfUnused(tn Tenant) {
	for _, a := range tn {
		if a.Bytes == 0 {
			delete(st.Accounts[a.Scope], a.Name)
		}
	}
}

// Charge adds to the usage of both accounts. Negative values refund an earlier charge.
func (tn *Tenant) Charge(delta lockcmd.Usage) {
	tn[lockcmd.NamespaceScope].Add(delta)
	tn[lockcmd.PrincipalScope].Add(delta)
	tn[lockcmd.PrincipalScope].total.Bytes += delta.Bytes
}

// ChargeBytes is a cheaper form of charge.
func (tn *Tenant) ChargeBytes(delta int64) {
	tn[lockcmd.NamespaceScope].Bytes += delta
	tn[lockcmd.PrincipalScope].Bytes += delta
	tn[lockcmd.PrincipalScope].total.Bytes += delta
}

// ChargeByName is ChargeBytes for an entity that may be the tenant's only one.
func (st *State) ChargeByName(namespace, principal string, delta int64) {
	tn := st.EnsureTenant(namespace, principal)
	tn.ChargeBytes(delta)
	st.RemoveIfUnused(tn)
}

// Sizes in bytes, not counting strings (HF-16.2). They approximate the memory that is used, but are
// part of the semantics, so they must not follow changes to the data structures.
//
// A waiter uses about as much memory as the grant or tombstone that replaces it, and a grant reserves
// the bytes of its tombstone. Those transitions therefore need no quota check.
const (
	sessionSize      = 1024
	GrantSize        = 256
	holdSize         = 256 // for each name and ancestor of a grant or tombstone
	waiterSize       = 768
	queueEntrySize   = 512 // for each name and ancestor of a waiter
	semaphoreSize    = 512 // in addition, for each claim for permits
	SlotSize         = 16  // in addition, for each slot that a numbered claim takes or prefers
	cycleStepSize    = 80
	parentSize       = 8
	ResultSize       = 128
	causeSize        = 128 // in addition, for a result with a Cause
	tombstoneSize    = 256
	DelayedClaimSize = 640 // in addition, for each name and ancestor of a tombstone
	declaredNameSize = 768 // for each declared name and ancestor
	nonceSize        = 512 // only for a cancelled nonce; other nonces are part of their session
)

func SessionBytes(namespace, principal, metadata, nonce string) int64 {
	return int64(sessionSize + len(namespace) + len(principal) + len(metadata) + len(nonce))
}

func (s *Session) Bytes() int64 {
	return SessionBytes(s.Namespace, s.Principal, s.Metadata, s.Nonce) + int64(len(s.Detail))
}

func GrantBytes(owner, metadata string, parents int) int64 {
	return int64(GrantSize + len(owner) + len(metadata) + parentSize*parents)
}

// Bytes excludes the holds, because an ended grant is retained without them.
func (g *Grant) Bytes() int64 {
	return GrantBytes(g.Owner.Key, g.Metadata, len(g.Parents)) + int64(len(g.Detail)+DeclarationBytes(g.Declaration, g.State())) + NoticeBytes(g.Notice) + g.Reserved
}

// DeclarationBytes is counted for each grant and request that carries the declaration, because any of them may be the
// last member of its job. d may be nil.
func DeclarationBytes(d *lockcmd.Declaration, st *State) int {
	if d == nil || st.IsV0() {
		return d.Size()
	}
	return d.Size() + declaredNameSize*min(lockcmd.Segments(d.Claims), lockcmd.MaxDeclaredNames)
}

func holdBytes(name string) int64 { return int64(holdSize + len(name)) }

func ClaimBytes(expanded []lockcmd.Claim) (n int64) {
	for _, c := range expanded {
		n += holdBytes(c.Name)
		if c.TakesPermits() {
			n += semaphoreSize
		}
	}
	return n
}

// NumberedBytes returns the size of the slots that a grant of the claims would hold.
func NumberedBytes(named []lockcmd.Claim) (n int64) {
	for i := range named {
		if named[i].Numbered {
			n += SlotSize * int64(named[i].Take)
		}
	}
	return n
}

func countSlots(claims []lockcmd.Claim) (n int) {
	for i := range claims {
		n += claims[i].Slots.Len()
	}
	return n
}

// Bytes is valid while the request is queued.
func (r *Request) Bytes() int64 {
	n := waiterSize + len(r.OwnerKey) + len(r.Metadata) + parentSize*len(r.Parents) + DeclarationBytes(r.Declaration, r.NS.State)
	for _, group := range r.Groups {
		n += len(group)
	}
	for i := range r.Entries {
		n += queueEntrySize + len(r.Entries[i].Lock.Name)
		if r.Entries[i].WantedTake > 0 {
			n += semaphoreSize
		}
	}
	return int64(n+SlotSize*countSlots(r.Named)) + NumberedBytes(r.Named) + NoticeBytes(r.Inherited.Notice)
}

func (entry *DedupEntry) Bytes() int64 {
	return int64(ResultSize+len(entry.Detail())) + causeBytes(entry.Cause())
}

func (ts *Tombstone) Bytes() int64 {
	return tombstoneSize + ClaimBytes(ts.Claims) + DelayedClaimSize*int64(len(ts.Claims)) + SlotSize*int64(countSlots(ts.Claims))
}

func (k NonceKey) Bytes() int64 {
	return int64(nonceSize + len(k.Namespace) + len(k.Principal) + len(k.Nonce))
}

// Bytes counts toward maxReportBytes. Reports belong to no tenant.
func (r *DeadlockReport) Bytes() (n int) {
	for _, step := range r.Cycle {
		n += cycleStepSize + len(step.Owner) + len(step.Name)
	}
	return n
}

// causeBytes is the charge for a cached result's cause (HF-16.2). c may be nil.
func causeBytes(c *lockcmd.Cause) int64 {
	if c == nil {
		return 0
	}
	return int64(causeSize + len(c.Names[0]) + len(c.Names[1]))
}

func NoticeBytes(n *lockcmd.ReleaseNotice) int64 {
	if n == nil {
		return 0
	}
	return int64(len(n.Reason) + len(n.Principal))
}

// MissingReservation returns the bytes that the grant must reserve before it can have a minimum hold.
func (g *Grant) MissingReservation() (n int64) {
	if g.Reserved == 0 && !g.State().IsV0() {
		for range g.EachHold() {
			n += DelayedClaimSize
		}
	}
	return n
}

// Reserve adds to the bytes that an attached grant has reserved for its tombstone.
func (st *State) Reserve(g *Grant, delta int64) {
	if delta != 0 {
		st.Store.Touch(g.Header())
		g.MutableExtras().Reserved += delta
		g.Session().Tenant.ChargeBytes(delta)
		st.Memory.Reserved += delta
	}
}

// updateQuotas applies a new policy to the existing accounts. It ends nothing.
func (st *State) updateQuotas() {
	p := st.Admission.Policy
	st.HasByteQuota = slices.ContainsFunc(p.Document().Quotas, func(q policy.Quota) bool { return q.MaxBytes > 0 })
	for _, accounts := range st.Accounts {
		for _, a := range accounts {
			a.setQuota(p)
		}
	}
}

func (a *Account) setQuota(p *policy.Policy) {
	if a.Scope == lockcmd.NamespaceScope {
		a.Quota = p.NamespaceQuota(a.Name)
	} else {
		a.Quota = p.PrincipalQuota(a.Name)
	}
	a.Limited = a.Quota != policy.Quota{}
}
