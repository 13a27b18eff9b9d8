package locktable

import (
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Usage returns the usage of a namespace or principal.
func (t *Table) Usage(scope lockcmd.QuotaScope, name string) lockcmd.Usage {
	if a := t.accounts[scope][name]; a != nil {
		return a.Usage
	}
	return lockcmd.Usage{}
}

// account tracks the usage of one namespace or principal, whether or not it has a quota. It is
// derived state, and exists as long as Bytes is positive.
type account struct {
	lockcmd.Usage
	limited bool // quota is not zero
	scope   lockcmd.QuotaScope
	name    string
	quota   policy.Quota
	total   *lockcmd.MemoryUsage // the table's
	pool    *sortedSet[poolItem] // see dedup_pool.go; allocated on first use
}

// tenant is the pair of accounts that an entity is charged to, indexed by lockcmd.QuotaScope.
type tenant [lockcmd.ScopeCount]*account

// ensureTenant creates the accounts if necessary. The caller must charge them or call removeIfUnused.
func (t *Table) ensureTenant(namespace, principal string) tenant {
	return tenant{t.ensureAccount(lockcmd.NamespaceScope, namespace), t.ensureAccount(lockcmd.PrincipalScope, principal)}
}

func (t *Table) ensureAccount(scope lockcmd.QuotaScope, name string) *account {
	a := t.accounts[scope][name]
	if a == nil {
		a = &account{scope: scope, name: strings.Clone(name), total: &t.memory}
		a.setQuota(t.admission.Policy)
		t.accounts[scope][a.name] = a
	}
	return a
}

func (t *Table) removeIfUnused(tn tenant) {
	for _, a := range tn {
		if a.Bytes == 0 {
			delete(t.accounts[a.scope], a.name)
		}
	}
}

// charge adds to the usage of both accounts. Negative values refund an earlier charge.
func (tn *tenant) charge(delta lockcmd.Usage) {
	tn[lockcmd.NamespaceScope].Add(delta)
	tn[lockcmd.PrincipalScope].Add(delta)
	tn[lockcmd.PrincipalScope].total.Bytes += delta.Bytes
}

// chargeBytes is a cheaper form of charge.
func (tn *tenant) chargeBytes(delta int64) {
	tn[lockcmd.NamespaceScope].Bytes += delta
	tn[lockcmd.PrincipalScope].Bytes += delta
	tn[lockcmd.PrincipalScope].total.Bytes += delta
}

// chargeByName is chargeBytes for an entity that may be the tenant's only one.
func (t *Table) chargeByName(namespace, principal string, delta int64) {
	tn := t.ensureTenant(namespace, principal)
	tn.chargeBytes(delta)
	t.removeIfUnused(tn)
}

// Sizes in bytes, not counting strings (HF-16.2). They approximate the memory that is used, but are
// part of the semantics, so they must not follow changes to the data structures.
//
// A waiter uses about as much memory as the grant or tombstone that replaces it, and a grant reserves
// the bytes of its tombstone. Those transitions therefore need no quota check.
const (
	sessionSize      = 1024
	grantSize        = 256
	holdSize         = 256 // for each name and ancestor of a grant or tombstone
	waiterSize       = 768
	queueEntrySize   = 512 // for each name and ancestor of a waiter
	semaphoreSize    = 512 // in addition, for each claim for permits
	cycleStepSize    = 80
	parentSize       = 8
	resultSize       = 128
	causeSize        = 128 // in addition, for a result with a Cause
	tombstoneSize    = 256
	delayedClaimSize = 640 // in addition, for each name and ancestor of a tombstone
	declaredNameSize = 768 // for each declared name and ancestor
	nonceSize        = 512 // only for a cancelled nonce; other nonces are part of their session
)

func sessionBytes(namespace, principal, metadata, nonce string) int64 {
	return int64(sessionSize + len(namespace) + len(principal) + len(metadata) + len(nonce))
}

func (s *session) bytes() int64 {
	return sessionBytes(s.namespace, s.principal, s.metadata, s.nonce) + int64(len(s.detail))
}

func grantBytes(owner, metadata string, parents int) int64 {
	return int64(grantSize + len(owner) + len(metadata) + parentSize*parents)
}

// bytes excludes the holds, because an ended grant is retained without them.
func (g *grant) bytes() int64 {
	return grantBytes(g.owner.key, g.Metadata, len(g.parents)) + int64(len(g.detail)+declarationBytes(g.Declaration, g.table())) + noticeBytes(g.notice) + g.reserved
}

// declarationBytes is counted for each grant and request that carries the declaration, because any of them may be the
// last member of its job. d may be nil.
func declarationBytes(d *lockcmd.Declaration, t *Table) int {
	if d == nil || t.isV0() {
		return d.Size()
	}
	names := 0
	for _, c := range d.Claims {
		names += 1 + strings.Count(c.Name, "/")
	}
	return d.Size() + declaredNameSize*min(names, lockcmd.MaxDeclaredNames)
}

func holdBytes(name string) int64 { return int64(holdSize + len(name)) }

func claimBytes(expanded []lockcmd.Claim) (n int64) {
	for _, c := range expanded {
		n += holdBytes(c.Name)
		if c.TakesPermits() {
			n += semaphoreSize
		}
	}
	return n
}

// acquireUsage returns what the acquire needs for a new grant.
func acquireUsage(c *lockcmd.Acquire, t *Table, expanded []lockcmd.Claim) lockcmd.Usage {
	n := grantBytes(c.Owner, c.Metadata, c.Listed()) + int64(declarationBytes(c.Declaration, t)) + claimBytes(expanded)
	if c.MayLeaveTombstone() && !t.isV0() {
		n += delayedClaimSize * int64(len(expanded))
	}
	return lockcmd.Usage{Grants: 1, Bytes: n}
}

// bytes is valid while the request is queued.
func (r *request) bytes() int64 {
	n := waiterSize + len(r.ownerKey) + len(r.Metadata) + parentSize*len(r.parents) + declarationBytes(r.Declaration, r.ns.t)
	for _, group := range r.groups {
		n += len(group)
	}
	for i := range r.entries {
		n += queueEntrySize + len(r.entries[i].lock.name)
		if r.entries[i].wantedTake > 0 {
			n += semaphoreSize
		}
	}
	return int64(n) + noticeBytes(r.inherited.notice)
}

func (entry *dedupEntry) bytes() int64 {
	return int64(resultSize+len(entry.detail())) + causeBytes(entry.cause())
}

func (ts *tombstone) bytes() int64 {
	return tombstoneSize + claimBytes(ts.claims) + delayedClaimSize*int64(len(ts.claims))
}

func (k nonceKey) bytes() int64 {
	return int64(nonceSize + len(k.namespace) + len(k.principal) + len(k.nonce))
}

// bytes counts toward maxReportBytes. Reports belong to no tenant.
func (r *deadlockReport) bytes() (n int) {
	for _, step := range r.cycle {
		n += cycleStepSize + len(step.Owner) + len(step.Name)
	}
	return n
}
