package locktable_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"unsafe"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/hashindex"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// A command's strings may point into its log entry, so retaining a short name could pin megabytes.
func TestApplyCopiesCommandStrings(t *testing.T) {
	table := locktable.New()
	text := []byte("system:admin,namespace,metadata,nonce,owner,a/b,granted,cluster,queue,reason,system:admins,token:id,lock")
	at := 0
	next := func() string { // returns the next word, aliasing text
		start := at
		for at < len(text) && text[at] != ',' {
			at++
		}
		word := unsafe.String(&text[start], at-start)
		at++
		return word
	}
	principal, namespace := next(), next()
	open := &lockcmd.OpenSession{Principal: principal, Namespace: namespace, TTL: 60_000, Metadata: next(), Nonce: next()}
	owner, name := next(), next()
	caller := lockcmd.Caller{Principal: principal, Session: 1}
	acquire := &lockcmd.Acquire{Caller: caller, Owner: owner, Claims: []lockcmd.Claim{{Name: name, Mode: lockcmd.X}}, GrantOptions: lockcmd.GrantOptions{Metadata: next(), LockDelay: 1}}
	cluster := next()
	queue := &lockcmd.Acquire{Caller: caller, Owner: next(), Claims: acquire.Claims, WaitLimit: 1, GrantOptions: lockcmd.GrantOptions{Metadata: principal}}
	cancel := &lockcmd.Cancel{Caller: lockcmd.Caller{Principal: principal}, Namespace: namespace, Nonce: cluster}
	reason := next()
	queue.Groups = []string{next()}
	subject, action := next(), next()
	document := policy.Document{
		Roles: []policy.Role{{
			Name: owner, Subjects: []string{subject},
			Rules: []policy.Rule{{Actions: []string{action}, Namespace: namespace, Prefix: name}},
		}},
		Quotas: []policy.Quota{{Namespace: namespace}, {Principal: subject}},
		Audit:  []policy.AuditRule{{Namespace: namespace, Prefix: name}},
	}
	effects := table.Apply(lockcmd.Batch{Index: 1, Version: 1, Commands: []lockcmd.Command{
		&lockcmd.Bootstrap{ClusterID: cluster}, open, acquire, queue, cancel,
		&lockcmd.Acquire{Caller: caller, Owner: "2", Claims: []lockcmd.Claim{{Name: "c", Mode: lockcmd.X}}},
		&lockcmd.RevokeGrant{Grant: 2, Reason: reason},
		&lockcmd.SetPolicy{Policy: document}, &lockcmd.CreateToken{Principal: principal, ID: owner, Name: reason},
	}})
	for i, r := range effects.Results {
		if r.Outcome == lockcmd.Rejected {
			t.Fatalf("command %d returned %+v", i, r)
		}
	}
	events := fmt.Sprint(effects.Events)
	dump, hash := view.Dump(table)+view.DumpLocks(table), table.Hash()
	for i := range text {
		text[i] = '!'
	}
	if now := view.Dump(table) + view.DumpLocks(table); now != dump {
		t.Errorf("overwriting the command strings changed the state from\n%s\nto\n%s", dump, now)
	}
	if now := fmt.Sprint(effects.Events); now != events {
		t.Errorf("overwriting the command strings changed the events from\n%s\nto\n%s", events, now)
	}
	if err := invariant.Check(table); err != nil {
		t.Error(err)
	}
	if table.Hash() != hash {
		t.Error("the hash changed")
	}
}

// Indexes can resize in the middle of a command, so the hash callbacks must be valid at all times.
func TestIndexesGrowAndShrinkWithTheTable(t *testing.T) {
	const grants, sessions = 3 * tabletest.ManyGrants, 24
	f := tabletest.NewFixture(sessions)
	rng := rand.New(rand.NewPCG(1, 2))
	caller := func(i int) lockcmd.Caller { // sparse request IDs
		f.Requests[i%sessions+1] += 1 << 20
		return lockcmd.Caller{Session: lockcmd.SessionID(i%sessions + 1), Request: f.Requests[i%sessions+1]}
	}
	var releases []*lockcmd.Release
	for i := range grants {
		owner := fmt.Sprint(i)
		if i%5 > 0 {
			owner = fmt.Sprint("shared ", i%300)
		}
		name := fmt.Sprintf("t%d/%d/%d", i%7, i%1009, i)
		r := f.Send([]lockcmd.Command{&lockcmd.Acquire{Caller: caller(i), Owner: owner, Claims: []lockcmd.Claim{{Name: name, Mode: lockcmd.X}}}}).Results[0]
		if r.Outcome != lockcmd.Granted {
			t.Fatalf("acquire %d returned %v", i, r)
		}
		releases = append(releases, &lockcmd.Release{Grant: r.Grant.ID})
	}
	for name, x := range map[string]*hashindex.Index{
		"locks": &f.State().LockIndex, "grants": &f.State().GrantIndex, "dedup": &f.State().DedupIndex, "holds": &f.State().HoldIndex,
	} {
		if x.Len() < 9216 { // enough to grow each of the 256 shards twice
			t.Errorf("%s index has only %d entries", name, x.Len())
		}
	}
	for n, i := range rng.Perm(grants) {
		if n%(grants/3) == 0 || n == grants-100 {
			if err := invariant.Check(f.Table); err != nil {
				t.Fatalf("after %d releases: %v", n, err)
			}
		}
		releases[i].Caller = caller(i)
		if r := f.Send([]lockcmd.Command{releases[i]}).Results[0]; r.Outcome != lockcmd.Done {
			t.Fatalf("release %d returned %v", i, r)
		}
	}
	if remaining := f.State().LockIndex.Len() + f.State().GrantIndex.Len() + f.State().HoldIndex.Len(); remaining != 0 {
		t.Errorf("%d index entries remain", remaining)
	}
}
