package locktable

import (
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// checkPolicy verifies that the stored policy is in effect and allows every waiter (HF-15.3).
func (t *Table) checkPolicy() error {
	if t.policy == nil {
		return nil
	}
	if t.admission.Revision != t.policy.revision || !t.admission.Policy.Document().Equal(t.policy.document) {
		return errors.New("the policy in effect is not the stored one")
	}
	for _, ns := range t.namespacesByName() {
		for r := ns.order.First; r != nil; r = r.order.Next {
			if name := firstDenied(t.admission.Policy.For(r.session.principal, r.groups), policy.Lock, ns.name, r.named); name != "" {
				return fmt.Errorf("waiter %s is not allowed to lock %s", r.arrival, name)
			}
		}
	}
	return nil
}

// checkTokens verifies that exactly the unrevoked tokens are published (HF-15.4).
func (t *Table) checkTokens() error {
	valid, revoked := len(slices.Collect(t.admission.Tokens.All)), len(t.catalog.RevokedTokens())
	if valid+revoked != len(t.catalogStore.tokens) {
		return fmt.Errorf("%d tokens are stored, but %d are published and %d revoked", len(t.catalogStore.tokens), valid, revoked)
	}
	for id, stored := range t.catalogStore.tokens {
		if token, ok := t.admission.Tokens.Get(id); ok == stored.isRevoked() || ok && token != stored.APIToken {
			return fmt.Errorf("token %s is published incorrectly", id)
		}
	}
	return t.catalog.CheckInvariants()
}

// checkAccounts verifies the usage of every namespace and principal (HF-16.1, HF-16.2).
func (t *Table) checkAccounts() error {
	if err := t.checkTotals(); err != nil {
		return err
	}
	for scope, want := range t.recomputeUsage() {
		if got := len(t.accounts[scope]); got != len(want) {
			return fmt.Errorf("found %d %s accounts, want %d", got, lockcmd.QuotaScope(scope), len(want))
		}
		for name, a := range t.accounts[scope] {
			if a.Usage != want[name] {
				return fmt.Errorf("%s %q has usage %+v, want %+v", a.scope, name, a.Usage, want[name])
			}
			if err := t.checkPool(a); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkTotals verifies the sums over all principals and deadlock reports (HF-16.11, HF-8.5).
func (t *Table) checkTotals() error {
	var want lockcmd.MemoryUsage
	for _, a := range t.accounts[lockcmd.PrincipalScope] {
		want.Bytes += a.Bytes
	}
	for _, s := range t.sessions {
		for g := range s.eachGrant() {
			want.Reserved += g.reserved
		}
	}
	reportBytes := 0
	for _, r := range t.reports.all() {
		reportBytes += r.bytes()
	}
	if t.memory != want || t.reportBytes != reportBytes {
		return fmt.Errorf("the table has %+v and %d bytes of reports, want %+v and %d", t.memory, t.reportBytes, want, reportBytes)
	}
	return nil
}

// checkPool verifies that an eviction can find each of the account's results.
func (t *Table) checkPool(a *account) error {
	var items []poolItem
	if a.pool != nil {
		items = setOf(a.pool).Items()
	}
	results := int64(0)
	for _, item := range items {
		s := item.session
		if s.dropped || s.poolIndex[a.scope] != item.index || s.dedup.Len > 0 && t.store.dedup.At(s.dedup.First).firstIndex < item.index {
			return fmt.Errorf("session %d is misplaced in the pool of %s %q", s.id, a.scope, a.name)
		}
		results += int64(s.dedup.Len)
	}
	if results != a.Results {
		return fmt.Errorf("the pool of %s %q has %d results, want %d", a.scope, a.name, results, a.Results)
	}
	return nil
}

func (t *Table) recomputeUsage() [lockcmd.ScopeCount]map[string]lockcmd.Usage {
	all := [lockcmd.ScopeCount]map[string]lockcmd.Usage{{}, {}}
	add := func(namespace, principal string, delta lockcmd.Usage) {
		for scope, name := range []string{namespace, principal} {
			sum := all[scope][name]
			sum.Add(delta)
			all[scope][name] = sum
		}
	}
	for _, s := range t.sessions {
		add(s.namespace, s.principal, t.recomputeSessionUsage(s))
	}
	for _, ts := range t.tombstones {
		add(ts.namespace, ts.principal, ts.usage())
	}
	for _, n := range t.cancelledNonces.all() {
		add(n.namespace, n.principal, lockcmd.Usage{Bytes: n.bytes()})
	}
	return all
}

func (t *Table) recomputeSessionUsage(s *session) lockcmd.Usage {
	u := lockcmd.Usage{Grants: int64(s.queuedAcquires), Bytes: s.bytes()}
	if s.alive() {
		u.Sessions = 1
	}
	for g := range s.eachGrant() {
		u.Add(lockcmd.Usage{Grants: 1, Bytes: g.bytes()})
		for h := range g.eachHold() {
			u.Bytes += claimBytes([]lockcmd.Claim{t.lockOf(h).claimOf(g, h.mode)})
		}
	}
	for r := s.waits.First; r != nil; r = r.sessionLinks.Next {
		if r.isQueued() {
			u.Add(lockcmd.Usage{Waiters: 1, Bytes: r.bytes()})
		}
	}
	counted := map[grantRef]bool{}
	for entry := range t.eachDedupEntry(s) {
		u.Add(lockcmd.Usage{Results: 1, Bytes: entry.bytes()})
		if entry.grant == 0 || counted[entry.grant] {
			continue
		}
		if g := t.store.grants.At(entry.grant); g.ended != lockcmd.NotEnded {
			counted[entry.grant] = true
			u.Bytes += g.bytes()
		}
	}
	return u
}
