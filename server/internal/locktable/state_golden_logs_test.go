package locktable

import (
	"fmt"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// goldenLogs build the tables of testdata/snapshots.golden. Together, they have every record kind and extension.
// A log that has been released must not change, so append a new one.
var goldenLogs = []struct {
	name   string
	replay func(*testing.T) *Table
}{
	{"core", replayGoldenLog}, {"auth", replayGoldenAuthLog}, {"operator", replayGoldenOperatorLog},
	{"declarations", replayGoldenDeclarationLog}, {"sharding", replayGoldenShardingLog}, {"steps", replayGoldenStepsLog},
	{"terms", replayGoldenTermsLog}, {"renewal", replayGoldenRenewalLog},
}

// goldenTuning is small enough that a short log leaves a backlog and a starved waiter.
var goldenTuning = Tuning{BatchWork: 1, PassLimit: 1, DedupEntries: 100, RetainedSessions: 100, Tokens: 10, Declarations: 10}

// replayGoldenLog applies a log of sessions, grants, waits and deadlocks.
func replayGoldenLog(t *testing.T) *Table {
	t.Helper()
	table := NewWithTuning(goldenTuning)
	apply := func(want Outcome, c Command) Result {
		t.Helper()
		// This log has no policy, so its principal is given access outside the replicated state.
		table.cachedAccess = senderAccess{principal: "alice", access: table.admission.Policy.For("", nil)}
		batch := Batch{Index: table.Index() + 1, Stamp: table.Time() + 10, Version: 1, Commands: []Command{c}}
		r := table.Apply(batch).Results[0]
		if r.Outcome != want {
			t.Fatalf("%+v returned %+v", c, r)
		}
		return r
	}
	open := func(nonce string) SessionID {
		return apply(Done, &OpenSession{Principal: "alice", Namespace: "prod", TTL: day, Metadata: "host", Nonce: nonce}).Session
	}
	caller := func(s SessionID) Caller { return Caller{Principal: "alice", Session: s, Request: table.Index()} }
	acquire := func(s SessionID, name string, mode Mode) *Acquire {
		return &Acquire{Caller: caller(s), Owner: "main", Claims: []Claim{{Name: name, Mode: mode}}, WaitLimit: day}
	}
	options := GrantOptions{Lease: 5000, MaxHold: 60_000, LockDelay: 3000, Metadata: "job"}

	apply(Done, &Bootstrap{ClusterID: "golden", SessionKey: 42})
	apply(Done, &Recover{Epoch: 2, SessionKey: 42})
	apply(Done, &SetLimits{Limits{WaitersPerName: 10, GrantsPerSession: 20, SessionsPerPrincipal: 30}})
	s1, s2, s3 := open("n1"), open(""), open("")

	// A re-entered and upgraded grant with one granted and one waiting child.
	parent := apply(Granted, acquire(s1, "a", S)).Grant.ID
	apply(Granted, acquire(s1, "a", S))
	apply(Granted, &Convert{Caller: caller(s1), Grant: parent, Name: "a", Mode: X})
	child := func(owner string) *Acquire {
		return &Acquire{
			Caller: caller(s1), GrantOptions: options, Owner: owner, Claims: []Claim{{Name: "a/y", Mode: S}, {Name: "a/x", Mode: X}},
			WaitLimit: day, Priority: -1, OnDeadlock: ReleaseOwner, NoReentry: true, Parents: []GrantRef{{parent, s1}},
		}
	}
	leased := apply(Granted, child("task1")).Grant.ID
	apply(Queued, child("task2"))
	apply(Done, &Renew{Caller: caller(s1), Grant: leased})

	// A deadlock, and a waiter that is promoted ahead of a conversion.
	shared := apply(Granted, acquire(s2, "b", S)).Grant.ID
	apply(Granted, acquire(s3, "b", S))
	apply(Queued, acquire(s1, "b", X))
	apply(DeadlockVictim, acquire(s2, "a", X))
	apply(Queued, &Convert{Caller: caller(s2), Grant: shared, Mode: X, WaitLimit: day, Priority: 3})

	// A release, a rejection and two early cancels.
	released := apply(Granted, acquire(s2, "c", X)).Grant.ID
	apply(Done, &Release{Caller: caller(s2), Grant: released})
	apply(Rejected, &Release{Caller: caller(s2), Grant: released})
	apply(Cancelled, &Cancel{Caller: caller(s2)})
	apply(Cancelled, &Cancel{Namespace: "prod", Nonce: "n2"})
	apply(Done, &RenewSession{Principal: "alice", Session: s2, Acked: 3})

	// An implicit session whose revoked grant leaves a tombstone.
	sessionless := &Acquire{GrantOptions: options, Claims: []Claim{{Name: "d/e", Mode: X}}, Namespace: "dev", TTL: 9000, Nonce: "n3"}
	apply(Done, &RevokeGrant{Grant: apply(Granted, sessionless).Grant.ID, Reason: "stuck"})

	// A revoked session whose cleanup is still in the backlog.
	s4 := open("")
	apply(Queued, acquire(s4, "a", X))
	apply(Queued, acquire(s4, "b", X))
	apply(Done, &SetMemoryFull{Full: true})
	apply(Done, &RevokeSession{Session: s4, Reason: "gone"})
	return table
}

// replayGoldenAuthLog is like replayGoldenLog for the policy, API tokens and quotas.
func replayGoldenAuthLog(t *testing.T) *Table {
	t.Helper()
	f := &fixture{Table: NewWithTuning(goldenTuning)}
	const principal = "oidc:corp:billing"
	groups := []string{"group:corp:finance", "group:corp:jobs"}
	allow := func(prefix string) *SetPolicy {
		return &SetPolicy{Rollback: prefix != "", Policy: policy.Document{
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
	acquire := func(name string) *Acquire {
		return &Acquire{
			Caller: Caller{Principal: principal, Groups: groups, Session: 1, Request: f.index},
			Owner:  fmt.Sprint(f.index), Claims: []Claim{{Name: name, Mode: X}}, WaitLimit: day, GrantOptions: GrantOptions{LockDelay: 3000},
		}
	}
	for _, id := range []string{"t1", "t2"} {
		f.mustApply(t, &CreateToken{
			Principal: policy.AdminPrincipal, ID: id, Name: "billing", Hash: [32]byte{1, 31: 2}, CreatedAt: 1e12, ExpiresAt: 2e12,
		}, Done)
	}
	f.mustApply(t, &RevokeToken{ID: "t1"}, Done)
	f.mustApply(t, allow(""), Done)
	f.mustApply(t, &OpenSession{Principal: principal, Groups: groups, Namespace: "prod", TTL: day}, Done)

	// Three waiters behind a tombstone, and one that exceeds the quota.
	f.mustApply(t, &RevokeGrant{Grant: f.mustApply(t, acquire("a"), Granted).Grant.ID}, Done)
	for _, name := range []string{"a/x", "a/y", "a/z"} {
		f.mustApply(t, acquire(name), Queued)
	}
	f.mustApply(t, acquire("a"), Rejected)

	// Two waits lose access, of which one stays in the backlog, and an acquire is denied.
	f.apply([]Command{allow("a/x"), acquire("b")})
	return f.Table
}

// newGoldenFixture returns a table with sessions 1 to 3, and a function that returns an acquire with a new request ID.
func newGoldenFixture(t *testing.T) (*fixture, func(SessionID, ...Claim) *Acquire) {
	t.Helper()
	f := &fixture{Table: NewWithTuning(goldenTuning), requests: make([]uint64, 4)}
	for range 3 {
		f.mustApply(t, &OpenSession{Namespace: DefaultNamespace, TTL: day}, Done)
	}
	return f, func(s SessionID, claims ...Claim) *Acquire {
		return &Acquire{Caller: f.caller(s, 100), Owner: fmt.Sprint(f.index), Claims: claims, WaitLimit: day}
	}
}

func exclusive(name string) Claim { return Claim{Name: name, Mode: X} }

// replayGoldenOperatorLog covers lock policies, minimum holds, release requests, freezes and the capacity.
func replayGoldenOperatorLog(t *testing.T) *Table {
	t.Helper()
	f, acquire := newGoldenFixture(t)
	f.mustApply(t, &SetCapacity{Capacity{Bytes: 1 << 20, MinShare: 1 << 10}}, Done)
	f.mustApply(t, &SetPolicy{Policy: policy.Document{Locks: []policy.LockPolicy{
		{Namespace: "*", Prefix: "limited", LockSettings: policy.LockSettings{
			MinTTL: 1000, MaxTTL: day, MinHold: 2000, MaxHold: 90_000, LockDelay: 3000, MaxWaiters: 4, Permits: 5, Rank: 6, Ordering: "enforce",
		}},
	}}}, Done)

	// A grant with all durations and a release request, and a child with a waiting sibling.
	held := acquire(1, exclusive("limited/a"))
	held.GrantOptions = GrantOptions{Lease: 5000, MaxHold: 60_000, MinHold: 7000, LockDelay: 8000, Metadata: "job", NotifyContention: true}
	parent := f.mustApply(t, held, Granted).Grant.ID
	f.mustApply(t, &Renew{Caller: f.caller(1, 100), Grant: parent, Lease: 6000, MinHold: 9000}, Done)
	f.mustApply(t, &RequestRelease{Principal: policy.AdminPrincipal, Grant: parent, Reason: "deploy", RevokeAfter: 30_000}, Done)
	for _, want := range []Outcome{Granted, Queued} {
		child := acquire(1, exclusive("limited/a/x"))
		child.Parents = []GrantRef{{parent, 1}}
		f.mustApply(t, child, want)
	}
	enclosed := acquire(1, exclusive("limited/a"))
	enclosed.Enclosing = []GrantRef{{parent, 1}}
	f.mustApply(t, enclosed, Rejected)
	for _, want := range []Outcome{Granted, Queued} {
		enclosed = acquire(1, exclusive("enclosed"))
		enclosed.Enclosing = []GrantRef{{parent, 1}}
		f.mustApply(t, enclosed, want)
	}

	// Two violations, a contention notice, and minimum holds that are kept and waived.
	tooLong := acquire(2, exclusive("limited/b"))
	tooLong.MaxHold = day
	f.mustApply(t, tooLong, Rejected)
	unordered := acquire(1, exclusive("limited/0"))
	unordered.Owner = held.Owner
	f.mustApply(t, unordered, Rejected)
	listener := acquire(2, exclusive("b"))
	listener.NotifyContention = true
	f.mustApply(t, listener, Granted)
	f.mustApply(t, acquire(3, exclusive("b")), Queued)
	for _, waive := range []bool{true, false} {
		grant := f.mustApply(t, acquire(2, exclusive("limited/c")), Granted).Grant.ID
		f.mustApply(t, &Release{Caller: f.caller(2, 100), Grant: grant, WaiveMinHold: waive}, Done)
	}

	// A freeze that holds back two waiters, one of which was already queued.
	f.mustApply(t, &Freeze{Principal: policy.AdminPrincipal, Namespace: DefaultNamespace, Prefix: "b", Reason: "repairs"}, Done)
	f.mustApply(t, acquire(3, exclusive("b/x")), Queued)
	return f.Table
}

// replayGoldenDeclarationLog covers semaphores and declarations.
func replayGoldenDeclarationLog(t *testing.T) *Table {
	t.Helper()
	f, acquire := newGoldenFixture(t)
	permits := acquire(1, permitsOf("pool", 2, 7))
	permits.LockDelay = 3000
	f.mustApply(t, &RevokeGrant{Grant: f.mustApply(t, permits, Granted).Grant.ID}, Done)
	f.mustApply(t, acquire(1, permitsOf("pool", 3, 7)), Granted)
	f.mustApply(t, acquire(2, permitsOf("pool", 4, 7)), Queued)

	declared := func(s SessionID, c Claim) *Acquire {
		a := acquire(s, c)
		a.Declaration = &Declaration{ID: fmt.Sprint("job", s), Claims: []Claim{exclusive("a"), exclusive("b"), permitsOf("slots", 2, 9)}}
		return a
	}
	f.mustApply(t, declared(1, exclusive("a")), Granted)
	f.mustApply(t, declared(2, exclusive("b")), Queued) // deferred
	f.mustApply(t, declared(3, permitsOf("slots", 3, 9)), Rejected)
	return f.Table
}

// replayGoldenShardingLog covers a directory cluster in its grace period, with a namespace that is draining.
func replayGoldenShardingLog(t *testing.T) *Table {
	t.Helper()
	f, acquire := newGoldenFixture(t)
	f.mustApply(t, &EnableSharding{Name: "east", IsDirectory: true}, Done)
	f.mustApply(t, &AttachDirectory{DirectoryID: "directory", DirectoryEpoch: 3}, Done)
	f.mustApply(t, &CreateToken{ID: "t1", Name: "billing"}, Done)
	for _, key := range []string{"k1", "k2"} {
		f.mustApply(t, &UpdateDirectory{ExpectedRevision: f.DirectoryRevision(), Records: []catalog.DirectoryRecord{{Key: key, Value: []byte("value")}}}, Done)
	}
	f.mustApply(t, &SetPlacement{Guard: f.Guard(), Placement: Placement{"other", 4, Away, "west"}}, Done)
	f.mustApply(t, &SetPlacement{Guard: f.Guard(), Placement: Placement{"other", 5, Serving, "east"}}, Done)
	f.mustApply(t, &SetPlacement{Guard: f.Guard(), Placement: Placement{"arriving", 1, Away, "west"}}, Done)
	source := newFixture(0)
	source.mustApply(t, &Acquire{Namespace: "arriving", TTL: 1000, Claims: []Claim{{Name: "a", Mode: X}}, GrantOptions: GrantOptions{MinHold: day}}, Granted)
	source.index += 1000
	source.apply(nil)
	f.mustApply(t, &ImportTombstones{Guard: f.Guard(), Namespace: "arriving", Generation: 2, Page: source.ExportTombstones("arriving", 0, 1).Data}, Done)
	for _, name := range []string{"a", "b"} {
		f.mustApply(t, acquire(1, exclusive(name)), Granted)
	}
	f.mustApply(t, &SetPlacement{Guard: f.Guard(), Placement: Placement{DefaultNamespace, 6, Draining, "west"}}, Done)
	f.mustApply(t, acquire(2, exclusive("c")), Queued)
	f.mustApply(t, &Recover{Epoch: 2, SessionKey: 43, Grace: 5000}, Done)
	return f.Table
}

// replayGoldenStepsLog leaves a review and contention notices unfinished.
func replayGoldenStepsLog(t *testing.T) *Table {
	t.Helper()
	f, acquire := newGoldenFixture(t)
	for range 3 {
		listener := acquire(1, Claim{Name: "a", Mode: S})
		listener.NotifyContention = true
		f.mustApply(t, listener, Granted)
	}
	f.mustApply(t, acquire(1, exclusive("b")), Granted)
	for range 3 {
		f.mustApply(t, acquire(2, exclusive("b")), Queued)
	}
	f.tuning.Steps = 20
	f.apply([]Command{acquire(3, exclusive("a")), &Freeze{Principal: policy.AdminPrincipal, Namespace: DefaultNamespace, Prefix: "b"}})
	return f.Table
}

// replayGoldenTermsLog leaves two skipped ranges, a wrong guess, and a waiter in a grace period.
func replayGoldenTermsLog(t *testing.T) *Table {
	t.Helper()
	table := NewWithTuning(goldenTuning)
	apply := func(commands ...Command) {
		table.Apply(Batch{Index: table.Index() + 1, Stamp: table.Time() + 10, Version: version2, Commands: commands})
	}
	acquire := &Acquire{Namespace: DefaultNamespace, TTL: day, WaitLimit: day, Claims: []Claim{exclusive("a")}}
	apply(&Bootstrap{ClusterID: "golden", SessionKey: 42}, &BeginTerm{TokenFloor: 1000}, acquire, acquire)
	apply(&BeginTerm{TokenFloor: 2000, GracePeriod: 5000, StartGrace: GraceAfterLostWrite})
	apply(&RenewSession{Session: table.NthSessionID(1 << 50)}, acquire)
	return table
}

// replayGoldenRenewalLog leaves a lease that has been renewed and shortened.
func replayGoldenRenewalLog(t *testing.T) *Table {
	t.Helper()
	table := NewWithTuning(goldenTuning)
	apply := func(commands ...Command) Result {
		return table.Apply(Batch{Index: table.Index() + 1, Stamp: table.Time() + 10, Version: version3, Commands: commands}).Results[0]
	}
	apply(&Bootstrap{ClusterID: "golden", SessionKey: 42}, &BeginTerm{TokenFloor: 1000})
	held := apply(&Acquire{Namespace: DefaultNamespace, TTL: day, Claims: []Claim{exclusive("a")}, GrantOptions: GrantOptions{Lease: 9000}})
	apply(&Renew{Caller: Caller{Session: held.Session}, Grant: held.Grant.ID, Lease: 1000})
	apply(&Renew{Caller: Caller{Session: held.Session, Request: 2}, Grant: held.Grant.ID, ShortenAfter: table.Index()})
	return table
}
