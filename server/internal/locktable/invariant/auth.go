package invariant

import (
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// checkPolicy verifies that the stored policy is in effect and allows every waiter (HF-15.3).
func checkPolicy(st *state.State) error {
	if st.Policy == nil {
		return nil
	}
	if st.Admission.Revision != st.Policy.Revision || !st.Admission.Policy.Document().Equal(st.Policy.Document) {
		return errors.New("the policy in effect is not the stored one")
	}
	for _, ns := range st.NamespacesByName() {
		for r := ns.Order.First; r != nil; r = r.Order.Next {
			if name := admit.FirstDenied(st.Admission.Policy.For(r.Session.Principal, r.Groups), policy.Lock, ns.Name, r.Named); name != "" {
				return fmt.Errorf("waiter %s is not allowed to lock %s", r.Arrival, name)
			}
		}
	}
	return nil
}

// checkTokens verifies that exactly the unrevoked tokens are published (HF-15.4).
func checkTokens(st *state.State) error {
	valid, revoked := len(slices.Collect(st.Admission.Tokens.All)), len(st.Catalog.RevokedTokens())
	if valid+revoked != len(st.CatalogStore.Tokens) {
		return fmt.Errorf("%d tokens are stored, but %d are published and %d revoked", len(st.CatalogStore.Tokens), valid, revoked)
	}
	for id, stored := range st.CatalogStore.Tokens {
		if token, ok := st.Admission.Tokens.Get(id); ok == stored.IsRevoked() || ok && token != stored.APIToken {
			return fmt.Errorf("token %s is published incorrectly", id)
		}
	}
	return st.Catalog.CheckInvariants()
}

// checkAccounts verifies the usage of every namespace and principal (HF-16.1, HF-16.2).
func checkAccounts(st *state.State) error {
	if err := checkTotals(st); err != nil {
		return err
	}
	for scope, want := range recomputeUsage(st) {
		if got := len(st.Accounts[scope]); got != len(want) {
			return fmt.Errorf("found %d %s accounts, want %d", got, lockcmd.QuotaScope(scope), len(want))
		}
		for name, a := range st.Accounts[scope] {
			if a.Usage != want[name] {
				return fmt.Errorf("%s %q has usage %+v, want %+v", a.Scope, name, a.Usage, want[name])
			}
			if err := checkPool(st, a); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkTotals verifies the sums over all principals and deadlock reports (HF-16.11, HF-8.5).
func checkTotals(st *state.State) error {
	var want lockcmd.MemoryUsage
	for _, a := range st.Accounts[lockcmd.PrincipalScope] {
		want.Bytes += a.Bytes
	}
	for _, s := range st.Sessions {
		for g := range s.EachGrant() {
			want.Reserved += g.Reserved
		}
	}
	reportBytes := 0
	for _, r := range st.Reports.All() {
		reportBytes += r.Bytes()
	}
	if st.Memory != want || st.ReportBytes != reportBytes {
		return fmt.Errorf("the table has %+v and %d bytes of reports, want %+v and %d", st.Memory, st.ReportBytes, want, reportBytes)
	}
	return nil
}

// checkPool verifies that an eviction can find each of the account's results.
func checkPool(st *state.State, a *state.Account) error {
	var items []state.PoolItem
	if a.Pool != nil {
		items = a.Pool.Items()
	}
	results := int64(0)
	for _, item := range items {
		s := item.Session
		if s.Dropped || s.PoolIndex[a.Scope] != item.Index || s.Dedup.Len > 0 && st.Store.Dedup.At(s.Dedup.First).FirstIndex < item.Index {
			return fmt.Errorf("session %d is misplaced in the pool of %s %q", s.ID, a.Scope, a.Name)
		}
		results += int64(s.Dedup.Len)
	}
	if results != a.Results {
		return fmt.Errorf("the pool of %s %q has %d results, want %d", a.Scope, a.Name, results, a.Results)
	}
	return nil
}

func recomputeUsage(st *state.State) [lockcmd.ScopeCount]map[string]lockcmd.Usage {
	all := [lockcmd.ScopeCount]map[string]lockcmd.Usage{{}, {}}
	add := func(namespace, principal string, delta lockcmd.Usage) {
		for scope, name := range []string{namespace, principal} {
			sum := all[scope][name]
			sum.Add(delta)
			all[scope][name] = sum
		}
	}
	for _, s := range st.Sessions {
		add(s.Namespace, s.Principal, recomputeSessionUsage(st, s))
	}
	for _, ts := range st.Tombstones {
		add(ts.Namespace, ts.Principal, ts.Usage())
	}
	for _, n := range st.CancelledNonces.All() {
		add(n.Namespace, n.Principal, lockcmd.Usage{Bytes: n.Bytes()})
	}
	return all
}

func recomputeSessionUsage(st *state.State, s *state.Session) lockcmd.Usage {
	u := lockcmd.Usage{Grants: int64(s.QueuedAcquires), Bytes: s.Bytes()}
	if s.Alive() {
		u.Sessions = 1
	}
	for g := range s.EachGrant() {
		u.Add(lockcmd.Usage{Grants: 1, Bytes: g.Bytes()})
		for h := range g.EachHold() {
			claim := []lockcmd.Claim{st.LockOf(h).ClaimOf(g, h.Mode)}
			u.Bytes += state.ClaimBytes(claim) + state.NumberedBytes(claim)
		}
	}
	for r := s.Waits.First; r != nil; r = r.SessionLinks.Next {
		if r.IsQueued() {
			u.Add(lockcmd.Usage{Waiters: 1, Bytes: r.Bytes()})
		}
	}
	counted := map[state.GrantRef]bool{}
	for entry := range st.EachDedupEntry(s) {
		u.Add(lockcmd.Usage{Results: 1, Bytes: entry.Bytes()})
		if entry.Grant == 0 || counted[entry.Grant] {
			continue
		}
		if g := st.Store.Grants.At(entry.Grant); g.Ended != lockcmd.NotEnded {
			counted[entry.Grant] = true
			u.Bytes += g.Bytes()
		}
	}
	return u
}
