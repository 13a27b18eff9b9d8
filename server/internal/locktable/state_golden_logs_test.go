package locktable_test

import (
	"fmt"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// goldenLogs build the tables of testdata/snapshots.golden. Together, they have every record kind and extension.
// A log that has been released must not change, so append a new one.
var goldenLogs = []struct {
	name   string
	replay func(*testing.T) locktable.Table
}{
	{"core", replayGoldenLog}, {"auth", replayGoldenAuthLog}, {"operator", replayGoldenOperatorLog},
	{"declarations", replayGoldenDeclarationLog}, {"sharding", replayGoldenShardingLog}, {"steps", replayGoldenStepsLog},
	{"terms", replayGoldenTermsLog}, {"renewal", replayGoldenRenewalLog}, {"slots", replayGoldenSlotsLog},
	{"cached", replayGoldenCachedLog},
}

// goldenTuning is small enough that a short log leaves a backlog and a starved waiter.
var goldenTuning = lockcmd.Tuning{BatchWork: 1, PassLimit: 1, DedupEntries: 100, RetainedSessions: 100, Tokens: 10, Declarations: 10}

// replayGoldenLog applies a log of sessions, grants, waits and deadlocks.
func replayGoldenLog(t *testing.T) locktable.Table {
	t.Helper()
	table := locktable.NewWithTuning(goldenTuning)
	apply := func(want lockcmd.Outcome, c lockcmd.Command) lockcmd.Result {
		t.Helper()
		// This log has no policy, so its principal is given access outside the replicated state.
		locktable.StateOf(table).CachedAccess = state.SenderAccess{Principal: "alice", Access: locktable.StateOf(table).Admission.Policy.For("", nil)}
		batch := lockcmd.Batch{Index: table.Index() + 1, Stamp: table.Time() + 10, Version: 1, Commands: []lockcmd.Command{c}}
		r := table.Apply(batch).Results[0]
		if r.Outcome != want {
			t.Fatalf("%+v returned %+v", c, r)
		}
		return r
	}
	open := func(nonce string) lockcmd.SessionID {
		return apply(lockcmd.Done, &lockcmd.OpenSession{Principal: "alice", Namespace: "prod", TTL: tabletest.Day, Metadata: "host", Nonce: nonce}).Session
	}
	caller := func(s lockcmd.SessionID) lockcmd.Caller {
		return lockcmd.Caller{Principal: "alice", Session: s, Request: table.Index()}
	}
	acquire := func(s lockcmd.SessionID, name string, mode lockcmd.Mode) *lockcmd.Acquire {
		return &lockcmd.Acquire{Caller: caller(s), Owner: "main", Claims: []lockcmd.Claim{{Name: name, Mode: mode}}, WaitLimit: tabletest.Day}
	}
	options := lockcmd.GrantOptions{Lease: 5000, MaxHold: 60_000, LockDelay: 3000, Metadata: "job"}

	apply(lockcmd.Done, &lockcmd.Bootstrap{ClusterID: "golden", SessionKey: 42})
	apply(lockcmd.Done, &lockcmd.Recover{Epoch: 2, SessionKey: 42})
	apply(lockcmd.Done, &lockcmd.SetLimits{Limits: lockcmd.Limits{WaitersPerName: 10, GrantsPerSession: 20, SessionsPerPrincipal: 30}})
	s1, s2, s3 := open("n1"), open(""), open("")

	// A re-entered and upgraded grant with one granted and one waiting child.
	parent := apply(lockcmd.Granted, acquire(s1, "a", lockcmd.S)).Grant.ID
	apply(lockcmd.Granted, acquire(s1, "a", lockcmd.S))
	apply(lockcmd.Granted, &lockcmd.Convert{Caller: caller(s1), Grant: parent, Name: "a", Mode: lockcmd.X})
	child := func(owner string) *lockcmd.Acquire {
		return &lockcmd.Acquire{
			Caller: caller(s1), GrantOptions: options, Owner: owner, Claims: []lockcmd.Claim{{Name: "a/y", Mode: lockcmd.S}, {Name: "a/x", Mode: lockcmd.X}},
			WaitLimit: tabletest.Day, Priority: -1, OnDeadlock: lockcmd.ReleaseOwner, NoReentry: true, Parents: []lockcmd.GrantRef{{Grant: parent, Session: s1}},
		}
	}
	leased := apply(lockcmd.Granted, child("task1")).Grant.ID
	apply(lockcmd.Queued, child("task2"))
	apply(lockcmd.Done, &lockcmd.Renew{Caller: caller(s1), Grant: leased})

	// A deadlock, and a waiter that is promoted ahead of a conversion.
	shared := apply(lockcmd.Granted, acquire(s2, "b", lockcmd.S)).Grant.ID
	apply(lockcmd.Granted, acquire(s3, "b", lockcmd.S))
	apply(lockcmd.Queued, acquire(s1, "b", lockcmd.X))
	apply(lockcmd.DeadlockVictim, acquire(s2, "a", lockcmd.X))
	apply(lockcmd.Queued, &lockcmd.Convert{Caller: caller(s2), Grant: shared, Mode: lockcmd.X, WaitLimit: tabletest.Day, Priority: 3})

	// A release, a rejection and two early cancels.
	released := apply(lockcmd.Granted, acquire(s2, "c", lockcmd.X)).Grant.ID
	apply(lockcmd.Done, &lockcmd.Release{Caller: caller(s2), Grant: released})
	apply(lockcmd.Rejected, &lockcmd.Release{Caller: caller(s2), Grant: released})
	apply(lockcmd.Cancelled, &lockcmd.Cancel{Caller: caller(s2)})
	apply(lockcmd.Cancelled, &lockcmd.Cancel{Namespace: "prod", Nonce: "n2"})
	apply(lockcmd.Done, &lockcmd.RenewSession{Principal: "alice", Session: s2, Acked: 3})

	// An implicit session whose revoked grant leaves a tombstone.
	sessionless := &lockcmd.Acquire{GrantOptions: options, Claims: []lockcmd.Claim{{Name: "d/e", Mode: lockcmd.X}}, Namespace: "dev", TTL: 9000, Nonce: "n3"}
	apply(lockcmd.Done, &lockcmd.RevokeGrant{Grant: apply(lockcmd.Granted, sessionless).Grant.ID, Reason: "stuck"})

	// A revoked session whose cleanup is still in the backlog.
	s4 := open("")
	apply(lockcmd.Queued, acquire(s4, "a", lockcmd.X))
	apply(lockcmd.Queued, acquire(s4, "b", lockcmd.X))
	apply(lockcmd.Done, &lockcmd.SetMemoryFull{Full: true})
	apply(lockcmd.Done, &lockcmd.RevokeSession{Session: s4, Reason: "gone"})
	return table
}

// replayGoldenAuthLog is like replayGoldenLog for the policy, API tokens and quotas.
func replayGoldenAuthLog(t *testing.T) locktable.Table {
	t.Helper()
	f := &tabletest.Fixture{Table: locktable.NewWithTuning(goldenTuning)}
	const principal = "oidc:corp:billing"
	groups := []string{"group:corp:finance", "group:corp:jobs"}
	allow := func(prefix string) *lockcmd.SetPolicy {
		return &lockcmd.SetPolicy{Rollback: prefix != "", Policy: policy.Document{
			Roles: []policy.Role{{Name: "jobs", Subjects: []string{"token:*", groups[1]}, Rules: []policy.Rule{
				{Actions: []string{"lock", "revoke"}, Namespace: "prod", Prefix: prefix}, {Actions: []string{"monitor"}},
			}}},
			Quotas: []policy.Quota{
				{Namespace: "*", MaxSessions: 4, MaxGrants: 9, MaxWaiters: 5, MaxWatches: 6, MaxBytes: 1 << 40, Rate: 7, Burst: 8},
				{Principal: principal, MaxWaiters: 3},
			},
			Audit: []policy.AuditRule{{Namespace: "prod", Prefix: "a"}},
		}}
	}
	acquire := func(name string) *lockcmd.Acquire {
		return &lockcmd.Acquire{
			Caller: lockcmd.Caller{Principal: principal, Groups: groups, Session: 1, Request: f.LastIndex},
			Owner:  fmt.Sprint(f.LastIndex), Claims: []lockcmd.Claim{{Name: name, Mode: lockcmd.X}}, WaitLimit: tabletest.Day, GrantOptions: lockcmd.GrantOptions{LockDelay: 3000},
		}
	}
	for _, id := range []string{"t1", "t2"} {
		f.MustApply(t, &lockcmd.CreateToken{
			Principal: policy.AdminPrincipal, ID: id, Name: "billing", Hash: [32]byte{1, 31: 2}, CreatedAt: 1e12, ExpiresAt: 2e12,
		}, lockcmd.Done)
	}
	f.MustApply(t, &lockcmd.RevokeToken{ID: "t1"}, lockcmd.Done)
	f.MustApply(t, allow(""), lockcmd.Done)
	f.MustApply(t, &lockcmd.OpenSession{Principal: principal, Groups: groups, Namespace: "prod", TTL: tabletest.Day}, lockcmd.Done)

	// Three waiters behind a tombstone, and one that exceeds the quota.
	f.MustApply(t, &lockcmd.RevokeGrant{Grant: f.MustApply(t, acquire("a"), lockcmd.Granted).Grant.ID}, lockcmd.Done)
	for _, name := range []string{"a/x", "a/y", "a/z"} {
		f.MustApply(t, acquire(name), lockcmd.Queued)
	}
	f.MustApply(t, acquire("a"), lockcmd.Rejected)

	// Two waits lose access, of which one stays in the backlog, and an acquire is denied.
	f.Send([]lockcmd.Command{allow("a/x"), acquire("b")})
	return f.Table
}

// newGoldenFixture returns a table with sessions 1 to 3, and a function that returns an acquire with a new request ID.
func newGoldenFixture(t *testing.T) (*tabletest.Fixture, func(lockcmd.SessionID, ...lockcmd.Claim) *lockcmd.Acquire) {
	t.Helper()
	f := &tabletest.Fixture{Table: locktable.NewWithTuning(goldenTuning), Requests: make([]uint64, 4)}
	for range 3 {
		f.MustApply(t, &lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: tabletest.Day}, lockcmd.Done)
	}
	return f, func(s lockcmd.SessionID, claims ...lockcmd.Claim) *lockcmd.Acquire {
		return &lockcmd.Acquire{Caller: f.Caller(s, 100), Owner: fmt.Sprint(f.LastIndex), Claims: claims, WaitLimit: tabletest.Day}
	}
}

func exclusive(name string) lockcmd.Claim { return lockcmd.Claim{Name: name, Mode: lockcmd.X} }

// replayGoldenOperatorLog covers lock policies, minimum holds, release requests, freezes and the capacity.
func replayGoldenOperatorLog(t *testing.T) locktable.Table {
	t.Helper()
	f, acquire := newGoldenFixture(t)
	f.MustApply(t, &lockcmd.SetCapacity{Capacity: lockcmd.Capacity{Bytes: 1 << 20, MinShare: 1 << 10}}, lockcmd.Done)
	f.MustApply(t, &lockcmd.SetPolicy{Policy: policy.Document{Locks: []policy.LockPolicy{
		{Namespace: "*", Prefix: "limited", LockSettings: policy.LockSettings{
			MinTTL: 1000, MaxTTL: tabletest.Day, MinHold: 2000, MaxHold: 90_000, LockDelay: 3000, MaxWaiters: 4, Permits: 5, Rank: 6, Ordering: "enforce",
		}},
	}}}, lockcmd.Done)

	// A grant with all durations and a release request, and a child with a waiting sibling.
	held := acquire(1, exclusive("limited/a"))
	held.GrantOptions = lockcmd.GrantOptions{Lease: 5000, MaxHold: 60_000, MinHold: 7000, LockDelay: 8000, Metadata: "job", NotifyContention: true}
	parent := f.MustApply(t, held, lockcmd.Granted).Grant.ID
	f.MustApply(t, &lockcmd.Renew{Caller: f.Caller(1, 100), Grant: parent, Lease: 6000, MinHold: 9000}, lockcmd.Done)
	f.MustApply(t, &lockcmd.RequestRelease{Principal: policy.AdminPrincipal, Grant: parent, Reason: "deploy", RevokeAfter: 30_000}, lockcmd.Done)
	for _, want := range []lockcmd.Outcome{lockcmd.Granted, lockcmd.Queued} {
		child := acquire(1, exclusive("limited/a/x"))
		child.Parents = []lockcmd.GrantRef{{Grant: parent, Session: 1}}
		f.MustApply(t, child, want)
	}
	enclosed := acquire(1, exclusive("limited/a"))
	enclosed.Enclosing = []lockcmd.GrantRef{{Grant: parent, Session: 1}}
	f.MustApply(t, enclosed, lockcmd.Rejected)
	for _, want := range []lockcmd.Outcome{lockcmd.Granted, lockcmd.Queued} {
		enclosed = acquire(1, exclusive("enclosed"))
		enclosed.Enclosing = []lockcmd.GrantRef{{Grant: parent, Session: 1}}
		f.MustApply(t, enclosed, want)
	}

	// Two violations, a contention notice, and minimum holds that are kept and waived.
	tooLong := acquire(2, exclusive("limited/b"))
	tooLong.MaxHold = tabletest.Day
	f.MustApply(t, tooLong, lockcmd.Rejected)
	unordered := acquire(1, exclusive("limited/0"))
	unordered.Owner = held.Owner
	f.MustApply(t, unordered, lockcmd.Rejected)
	listener := acquire(2, exclusive("b"))
	listener.NotifyContention = true
	f.MustApply(t, listener, lockcmd.Granted)
	f.MustApply(t, acquire(3, exclusive("b")), lockcmd.Queued)
	for _, waive := range []bool{true, false} {
		grant := f.MustApply(t, acquire(2, exclusive("limited/c")), lockcmd.Granted).Grant.ID
		f.MustApply(t, &lockcmd.Release{Caller: f.Caller(2, 100), Grant: grant, WaiveMinHold: waive}, lockcmd.Done)
	}

	// A freeze that holds back two waiters, one of which was already queued.
	f.MustApply(t, &lockcmd.Freeze{Principal: policy.AdminPrincipal, Namespace: lockcmd.DefaultNamespace, Prefix: "b", Reason: "repairs"}, lockcmd.Done)
	f.MustApply(t, acquire(3, exclusive("b/x")), lockcmd.Queued)
	return f.Table
}

// replayGoldenDeclarationLog covers semaphores and declarations.
func replayGoldenDeclarationLog(t *testing.T) locktable.Table {
	t.Helper()
	f, acquire := newGoldenFixture(t)
	permits := acquire(1, tabletest.PermitsOf("pool", 2, 7))
	permits.LockDelay = 3000
	f.MustApply(t, &lockcmd.RevokeGrant{Grant: f.MustApply(t, permits, lockcmd.Granted).Grant.ID}, lockcmd.Done)
	f.MustApply(t, acquire(1, tabletest.PermitsOf("pool", 3, 7)), lockcmd.Granted)
	f.MustApply(t, acquire(2, tabletest.PermitsOf("pool", 4, 7)), lockcmd.Queued)

	declared := func(s lockcmd.SessionID, c lockcmd.Claim) *lockcmd.Acquire {
		a := acquire(s, c)
		a.Declaration = &lockcmd.Declaration{ID: fmt.Sprint("job", s), Claims: []lockcmd.Claim{exclusive("a"), exclusive("b"), tabletest.PermitsOf("slots", 2, 9)}}
		return a
	}
	f.MustApply(t, declared(1, exclusive("a")), lockcmd.Granted)
	f.MustApply(t, declared(2, exclusive("b")), lockcmd.Queued) // deferred
	f.MustApply(t, declared(3, tabletest.PermitsOf("slots", 3, 9)), lockcmd.Rejected)
	return f.Table
}

// replayGoldenShardingLog covers a directory cluster in its grace period, with a namespace that is draining.
func replayGoldenShardingLog(t *testing.T) locktable.Table {
	t.Helper()
	f, acquire := newGoldenFixture(t)
	f.MustApply(t, &lockcmd.EnableSharding{Name: "east", IsDirectory: true}, lockcmd.Done)
	f.MustApply(t, &lockcmd.AttachDirectory{DirectoryID: "directory", DirectoryEpoch: 3}, lockcmd.Done)
	f.MustApply(t, &lockcmd.CreateToken{ID: "t1", Name: "billing"}, lockcmd.Done)
	for _, key := range []string{"k1", "k2"} {
		f.MustApply(t, &lockcmd.UpdateDirectory{ExpectedRevision: f.DirectoryRevision(), Records: []catalog.DirectoryRecord{{Key: key, Value: []byte("value")}}}, lockcmd.Done)
	}
	f.MustApply(t, &lockcmd.SetPlacement{Guard: f.Guard(), Placement: lockcmd.Placement{Namespace: "other", Generation: 4, State: lockcmd.Away, Home: "west"}}, lockcmd.Done)
	f.MustApply(t, &lockcmd.SetPlacement{Guard: f.Guard(), Placement: lockcmd.Placement{Namespace: "other", Generation: 5, State: lockcmd.Serving, Home: "east"}}, lockcmd.Done)
	f.MustApply(t, &lockcmd.SetPlacement{Guard: f.Guard(), Placement: lockcmd.Placement{Namespace: "arriving", Generation: 1, State: lockcmd.Away, Home: "west"}}, lockcmd.Done)
	source := tabletest.NewFixture(0)
	source.MustApply(t, &lockcmd.Acquire{Namespace: "arriving", TTL: 1000, Claims: []lockcmd.Claim{{Name: "a", Mode: lockcmd.X}}, GrantOptions: lockcmd.GrantOptions{MinHold: tabletest.Day}}, lockcmd.Granted)
	source.LastIndex += 1000
	source.Send(nil)
	f.MustApply(t, &lockcmd.ImportTombstones{Guard: f.Guard(), Namespace: "arriving", Generation: 2, Page: source.ExportTombstones("arriving", 0, 1).Data}, lockcmd.Done)
	for _, name := range []string{"a", "b"} {
		f.MustApply(t, acquire(1, exclusive(name)), lockcmd.Granted)
	}
	f.MustApply(t, &lockcmd.SetPlacement{Guard: f.Guard(), Placement: lockcmd.Placement{Namespace: lockcmd.DefaultNamespace, Generation: 6, State: lockcmd.Draining, Home: "west"}}, lockcmd.Done)
	f.MustApply(t, acquire(2, exclusive("c")), lockcmd.Queued)
	f.MustApply(t, &lockcmd.Recover{Epoch: 2, SessionKey: 43, Grace: 5000}, lockcmd.Done)
	return f.Table
}

// replayGoldenStepsLog leaves a review and contention notices unfinished.
func replayGoldenStepsLog(t *testing.T) locktable.Table {
	t.Helper()
	f, acquire := newGoldenFixture(t)
	for range 3 {
		listener := acquire(1, lockcmd.Claim{Name: "a", Mode: lockcmd.S})
		listener.NotifyContention = true
		f.MustApply(t, listener, lockcmd.Granted)
	}
	f.MustApply(t, acquire(1, exclusive("b")), lockcmd.Granted)
	for range 3 {
		f.MustApply(t, acquire(2, exclusive("b")), lockcmd.Queued)
	}
	f.State().Tuning.Steps = 20
	f.Send([]lockcmd.Command{acquire(3, exclusive("a")), &lockcmd.Freeze{Principal: policy.AdminPrincipal, Namespace: lockcmd.DefaultNamespace, Prefix: "b"}})
	return f.Table
}

// replayGoldenTermsLog leaves two skipped ranges, a wrong guess, and a waiter in a grace period.
func replayGoldenTermsLog(t *testing.T) locktable.Table {
	t.Helper()
	table := locktable.NewWithTuning(goldenTuning)
	apply := func(commands ...lockcmd.Command) {
		table.Apply(lockcmd.Batch{Index: table.Index() + 1, Stamp: table.Time() + 10, Version: lockcmd.Version2, Commands: commands})
	}
	acquire := &lockcmd.Acquire{Namespace: lockcmd.DefaultNamespace, TTL: tabletest.Day, WaitLimit: tabletest.Day, Claims: []lockcmd.Claim{exclusive("a")}}
	apply(&lockcmd.Bootstrap{ClusterID: "golden", SessionKey: 42}, &lockcmd.BeginTerm{TokenFloor: 1000}, acquire, acquire)
	apply(&lockcmd.BeginTerm{TokenFloor: 2000, GracePeriod: 5000, StartGrace: lockcmd.GraceAfterLostWrite})
	apply(&lockcmd.RenewSession{Session: table.NthSessionID(1 << 50)}, acquire)
	return table
}

// replayGoldenRenewalLog leaves a lease that has been renewed and shortened.
func replayGoldenRenewalLog(t *testing.T) locktable.Table {
	t.Helper()
	table := locktable.NewWithTuning(goldenTuning)
	apply := func(commands ...lockcmd.Command) lockcmd.Result {
		return table.Apply(lockcmd.Batch{Index: table.Index() + 1, Stamp: table.Time() + 10, Version: lockcmd.Version3, Commands: commands}).Results[0]
	}
	apply(&lockcmd.Bootstrap{ClusterID: "golden", SessionKey: 42}, &lockcmd.BeginTerm{TokenFloor: 1000})
	held := apply(&lockcmd.Acquire{Namespace: lockcmd.DefaultNamespace, TTL: tabletest.Day, Claims: []lockcmd.Claim{exclusive("a")}, GrantOptions: lockcmd.GrantOptions{Lease: 9000}})
	apply(&lockcmd.Renew{Caller: lockcmd.Caller{Session: held.Session}, Grant: held.Grant.ID, Lease: 1000})
	apply(&lockcmd.Renew{Caller: lockcmd.Caller{Session: held.Session, Request: 2}, Grant: held.Grant.ID, ShortenAfter: table.Index()})
	return table
}

// replayGoldenSlotsLog leaves a resized semaphore with a numbered holder, tombstone and waiter, a waiter that has
// failed, and a grant whose metadata has changed.
func replayGoldenSlotsLog(t *testing.T) locktable.Table {
	t.Helper()
	table := locktable.NewWithTuning(goldenTuning)
	apply := func(commands ...lockcmd.Command) lockcmd.Result {
		return table.Apply(lockcmd.Batch{Index: table.Index() + 1, Stamp: table.Time() + 10, Version: lockcmd.Version4, Commands: commands}).Results[0]
	}
	apply(&lockcmd.Bootstrap{ClusterID: "golden", SessionKey: 42}, &lockcmd.BeginTerm{TokenFloor: 1000})
	ended, nested, tooLarge := numbered(2, 3, 2), numbered(1, 3, 2, 1), numbered(3, 3)
	ended.MinHold, nested.WaitLimit, tooLarge.WaitLimit = 60_000, tabletest.Day, tabletest.Day
	held := apply(ended)
	apply(&lockcmd.Release{Caller: lockcmd.Caller{Session: held.Session}, Grant: held.Grant.ID})
	held = apply(numbered(1, 3))
	apply(&lockcmd.Renew{Caller: lockcmd.Caller{Session: held.Session, Request: 2}, Grant: held.Grant.ID, SetMetadata: true, Metadata: "new"})
	nested.Parents = []lockcmd.GrantRef{{Grant: held.Grant.ID, Session: held.Session}}
	apply(nested, tooLarge, tooLarge)
	apply(resizePool(2))
	return table
}

// replayGoldenCachedLog leaves a marked grant that has been recalled, the result of the recall, and a confirmed grant.
func replayGoldenCachedLog(t *testing.T) locktable.Table {
	t.Helper()
	table := locktable.NewWithTuning(goldenTuning)
	apply := func(commands ...lockcmd.Command) lockcmd.Result {
		return table.Apply(lockcmd.Batch{Index: table.Index() + 1, Stamp: table.Time() + 10, Version: lockcmd.Version5, Commands: commands}).Results[0]
	}
	apply(&lockcmd.Bootstrap{ClusterID: "golden", SessionKey: 42}, &lockcmd.BeginTerm{TokenFloor: 1000})
	session := apply(&lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: tabletest.Day}).Session
	acquire := func(owner, name string) lockcmd.Result {
		return apply(&lockcmd.Acquire{
			Caller: lockcmd.Caller{Session: session, Request: table.Index()}, Owner: owner, Claims: []lockcmd.Claim{exclusive(name)}, Hints: lockcmd.Hints{Cached: true},
		})
	}
	acquire("idle", "a")
	acquire("refused", "a")
	apply(&lockcmd.Renew{Caller: lockcmd.Caller{Session: session}, Grant: acquire("busy", "b").Grant.ID})
	return table
}
