package rpc

import (
	"fmt"
	"slices"
	"testing"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth"
)

func mustRead[R any](resp R, err error) R {
	if err != nil {
		panic(err)
	}
	return resp
}

// HF-9.6: these pages end at the size limit, in the middle of a step.
func TestListChildrenPages(t *testing.T) {
	s, _ := newTableServices(700, func(i int) lockcmd.Command {
		return acquireCommand(fmt.Sprintf("a/%03d/x", i), i, lockcmd.X, filler(4096))
	})
	seen, pages := 0, 0
	for req := (&v1.ListChildrenRequest{Parent: "a", PageSize: 1000, Stale: true}); pages == 0 || req.GetPageToken() != ""; pages++ {
		page := mustRead(browseService{s}.ListChildren(t.Context(), req))
		for _, l := range page.GetLocks() {
			if l.GetName() != fmt.Sprintf("a/%03d", seen) || l.GetMode() != v1.Mode_MODE_INTENTION_EXCLUSIVE {
				t.Fatalf("child %d is %s in %s", seen, l.GetName(), l.GetMode())
			}
			seen++
		}
		req.PageToken = page.GetNextPageToken()
	}
	if seen != 700 || pages != 3 {
		t.Errorf("got %d children in %d pages, want 700 in 3", seen, pages)
	}
}

// HF-9.7, HF-9.8: later requests have a higher priority, so the queue is in reverse order of age.
func TestWaitsAreListedByAge(t *testing.T) {
	services, node := newTableServices(10, func(i int) lockcmd.Command {
		c := acquireCommand("a/b", i, lockcmd.X, fmt.Sprint("job ", i)).(*lockcmd.Acquire)
		c.Priority = int32(i)
		return c
	})
	s := browseService{services}
	listed := mustRead(s.ListWaits(t.Context(), &v1.ListWaitsRequest{Prefix: "a", PageSize: 2, Stale: true}))
	req := &v1.GetSessionRequest{SessionId: 1, PageSize: 2, Stale: true}
	session := mustRead(s.GetSession(t.Context(), req))
	for _, waits := range [][]*v1.Wait{listed.GetWaits(), session.GetWaits()} {
		var got string
		for _, w := range waits {
			got += fmt.Sprintln(w.GetWaiter().GetMetadata(), w.GetBlockersTotal(), w.GetBlockers()[0].GetMetadata(), w.GetBlockers()[1].GetMetadata())
		}
		if want := "job 1 9 job 0 job 9\njob 2 8 job 0 job 9\n"; got != want || listed.GetWaitsTotal() != 9 || len(session.GetGrants()) != 1 {
			t.Errorf("got %q of %d waits and %d grants, want %q of 9 and 1", got, listed.GetWaitsTotal(), len(session.GetGrants()), want)
		}
	}
	node.table.Apply(lockcmd.Batch{Index: 2, Commands: []lockcmd.Command{&lockcmd.RevokeSession{Session: 1, Reason: "stuck"}}})
	if got := mustRead(s.GetSession(t.Context(), req)); got.GetEnded() != v1.EndReason_END_REASON_REVOKED || got.GetDetail() != "stuck" {
		t.Errorf("got %v, want a revoked session", got)
	}
	req.Namespace = "other"
	if _, err := s.GetSession(t.Context(), req); errorDetail(t, err).GetReason() != apierror.SessionNotFound {
		t.Errorf("got %v, want SESSION_NOT_FOUND", err)
	}
}

// HF-9.7: 600 requests wait for the holder of a, half of them below it, and then one for that of b.
func TestLongQueueHidesNoOtherWait(t *testing.T) {
	services, _ := newTableServices(603, func(i int) lockcmd.Command {
		name := "a"
		if i > 600 {
			name = "b"
		} else if i%2 == 1 {
			name = fmt.Sprint("a/", i)
		}
		return acquireCommand(name, i, lockcmd.X, fmt.Sprint(i))
	})
	s := browseService{services}
	var got string
	for _, w := range mustRead(s.ListWaits(t.Context(), &v1.ListWaitsRequest{Sample: true, PageSize: 4, Stale: true})).GetWaits() {
		got += fmt.Sprintf("%s:%d ", w.GetWaiter().GetMetadata(), w.GetGroupSize())
	}
	if want := "1:300 2:300 602:1 3:0 "; got != want {
		t.Errorf("got the sample %q, want %q", got, want)
	}

	listed := map[string]int{}
	for req, more := (&v1.ListWaitsRequest{PageSize: 1000, Stale: true}), true; more; more = req.GetPageToken() != "" {
		page := mustRead(s.ListWaits(t.Context(), req))
		for _, w := range page.GetWaits() {
			listed[w.GetWaiter().GetMetadata()]++
			if listed[w.GetWaiter().GetMetadata()] > 1 {
				t.Fatalf("listed %v twice", w.GetWaiter())
			}
		}
		req.PageToken = page.GetNextPageToken()
	}
	if len(listed) != 601 {
		t.Errorf("the pages have %d waits, want 601", len(listed))
	}
}

// HF-9.1, HF-9.6
func TestSearchesIgnoreCaseInEveryScript(t *testing.T) {
	s, _ := newTableServices(1, func(int) lockcmd.Command {
		return acquireCommand("Émile-ΟΔΟΣ", 0, lockcmd.X, "Émile-ΟΔΟΣ")
	})
	for query, want := range map[string]int{"émile": 1, "ÉMILE": 1, "e\u0301mile": 1, "οδος": 1, "οδοσ": 1, "emile": 0} {
		locks := mustRead(browseService{s}.SearchLocks(t.Context(), &v1.SearchLocksRequest{Query: query, Stale: true})).GetLocks()
		sessions := mustRead(sessionService{s}.ListSessions(t.Context(), &v1.ListSessionsRequest{Query: query, Stale: true})).GetSessions()
		if len(locks) != want || len(sessions) != want || want > 0 && sessions[0].GetMatchedMetadata() != "Émile-ΟΔΟΣ" {
			t.Errorf("%s: got %v and %v, want %d of each", query, locks, sessions, want)
		}
	}
}

// HF-9.5
func TestTenantListings(t *testing.T) {
	n, long := newSecuredNode(), "cert:"+filler(2000)
	n.apply(&lockcmd.SetPolicy{Policy: policy.Document{
		Quotas: []policy.Quota{{Namespace: "*", MaxGrants: 7}},
		Roles: []policy.Role{{Name: "r", Subjects: []string{long}, Rules: []policy.Rule{
			{Actions: []string{"read"}, Namespace: "*", Prefix: "jobs"}, {Actions: []string{"read"}, Namespace: "unused"},
			{Actions: []string{"lock"}, Namespace: "own"}, {Actions: []string{"audit"}},
		}}},
	}}, &lockcmd.OpenSession{Principal: long, Namespace: "own", TTL: 1000})
	for namespace, name := range map[string]string{"hidden": "other", "partial": "jobs/1"} {
		n.apply(&lockcmd.Acquire{Namespace: namespace, TTL: 1000, Nonce: "n", Claims: []lockcmd.Claim{{Name: name, Mode: lockcmd.X}}})
	}
	s, ctx := browseService{n.services}, auth.NewContext(t.Context(), &auth.Identity{Principal: long})
	var namespaces, usage []string
	for req := (&v1.ListNamespacesRequest{PageSize: 1}); namespaces == nil || req.GetPageToken() != ""; {
		page := mustRead(s.ListNamespaces(ctx, req))
		ns := page.GetNamespaces()[0]
		namespaces = append(namespaces, fmt.Sprintf("%s %t %d", ns.GetName(), ns.GetRestricted(), ns.GetSessions()))
		req.PageToken = page.GetNextPageToken()
	}
	if want := []string{"default true 0", "own false 1", "partial true 0", "unused false 0"}; !slices.Equal(namespaces, want) {
		t.Errorf("got %q, want %q", namespaces, want)
	}
	for req := (&v1.ListQuotaUsageRequest{PageSize: 1}); usage == nil || req.GetPageToken() != ""; {
		page := mustRead(s.ListQuotaUsage(ctx, req))
		u := page.GetUsage()[0]
		usage = append(usage, fmt.Sprintf("%s%.4s %d/%d", u.GetNamespace(), u.GetPrincipal(), u.GetGrants(), u.GetQuota().GetMaxGrants()))
		req.PageToken = page.GetNextPageToken()
	}
	if want := []string{"hidden 1/7", "own 0/7", "partial 1/7", " 2/0", "cert 0/0"}; !slices.Equal(usage, want) {
		t.Errorf("got %q, want %q", usage, want)
	}
}
