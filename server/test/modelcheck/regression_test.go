package modelcheck

import (
	"fmt"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// These are minimized scenarios in which the table and the model once disagreed. Some use index 17
// because that is where the table is first restored from a snapshot (see restoreEvery).

func openSessions(ttls ...lockcmd.Millis) lockcmd.Batch {
	b := lockcmd.Batch{Index: 1}
	for _, ttl := range ttls {
		b.Commands = append(b.Commands, &lockcmd.OpenSession{Namespace: "default", TTL: ttl})
	}
	return b
}

func batchAt(index uint64, stamp lockcmd.Millis, commands ...lockcmd.Command) lockcmd.Batch {
	return lockcmd.Batch{Index: index, Stamp: stamp, Commands: commands}
}

func callerFor(session lockcmd.SessionID) lockcmd.Caller {
	return lockcmd.Caller{Session: session}
}

func acquire(session lockcmd.SessionID, key string, wait lockcmd.Millis, claims ...lockcmd.Claim) *lockcmd.Acquire {
	return &lockcmd.Acquire{Caller: callerFor(session), Owner: key, Claims: claims, WaitLimit: wait}
}

func claim(name string, mode lockcmd.Mode) lockcmd.Claim {
	return lockcmd.Claim{Name: name, Mode: mode}
}

func assertAgree(t *testing.T, tuning lockcmd.Tuning, batches ...lockcmd.Batch) {
	t.Helper()
	if _, difference := replay(tuning, batches); difference != "" {
		t.Fatal((&failure{tuning: tuning, batches: batches, difference: difference}).String())
	}
}

// HF-2.8: sessions expire in the order of their current deadlines, not those before a renewal.
func TestRenewedSessionEndsInOrder(t *testing.T) {
	assertAgree(t, lockcmd.DefaultTuning,
		openSessions(1_000, 2_000),
		batchAt(2, 50, &lockcmd.OpenSession{Namespace: "default", TTL: 2_000}),
		batchAt(3, 100, &lockcmd.RenewSession{Session: 2}),
		batchAt(4, 5_000))
}

// HF-8.2: expiry of a covering grant can close a wait cycle after the batch's work limit is used
// up.
func TestExpiryClosesCycleAfterWorkLimit(t *testing.T) {
	hold := acquire(2, "k", 0, claim("b", lockcmd.X))
	hold.MaxHold = 200
	ahead := acquire(2, "", 60_000, claim("b", lockcmd.X))
	ahead.Priority = 1
	first := acquire(1, "", 0, claim("z", lockcmd.X))
	first.Lease = 200
	assertAgree(t, lockcmd.Tuning{BatchWork: 1, PassLimit: 64, DedupEntries: 10, RetainedSessions: 100},
		batchAt(1, 0, &lockcmd.OpenSession{Namespace: "other", TTL: 90_000},
			&lockcmd.OpenSession{Namespace: "default", TTL: 90_000}),
		batchAt(2, 100, first, acquire(2, "m", 0, claim("a", lockcmd.IS))),
		batchAt(3, 100, acquire(2, "k", 60_000, claim("a", lockcmd.X), claim("b", lockcmd.IX))),
		batchAt(4, 100, acquire(2, "", 60_000, claim("a", lockcmd.S))),
		batchAt(5, 100, hold),
		batchAt(6, 100, ahead),
		batchAt(7, 300), batchAt(8, 300), batchAt(9, 300))
}

// HF-2.3a: a snapshot can contain a timed-out conversion whose grant has since been released.
func TestSnapshotWithConversionOfEndedGrant(t *testing.T) {
	assertAgree(t, lockcmd.Tuning{BatchWork: 1, PassLimit: 64, DedupEntries: 10, RetainedSessions: 100},
		openSessions(90_000, 100, 101, 102),
		batchAt(2, 0, acquire(1, "a", 0, claim("n", lockcmd.S)), acquire(1, "b", 0, claim("n", lockcmd.S))),
		batchAt(3, 0, &lockcmd.Convert{Caller: callerFor(1), Grant: 1, Mode: lockcmd.X, WaitLimit: 110}),
		batchAt(16, 200, &lockcmd.Release{Caller: callerFor(1), Grant: 1}),
		batchAt(17, 200), batchAt(18, 200), batchAt(19, 200), batchAt(20, 200))
}

// HF-5.2: a snapshot must retain both decided conversions of a grant: the one that timed out and
// the one that was cancelled when the grant ended.
func TestSnapshotWithTwoDecidedConversions(t *testing.T) {
	convert := func(wait lockcmd.Millis) *lockcmd.Convert {
		return &lockcmd.Convert{Caller: callerFor(1), Grant: 1, Mode: lockcmd.X, WaitLimit: wait}
	}
	lease := acquire(1, "a", 0, claim("n", lockcmd.S))
	lease.Lease = 110
	assertAgree(t, lockcmd.Tuning{BatchWork: 1, PassLimit: 64, DedupEntries: 10, RetainedSessions: 100},
		openSessions(90_000, 100, 101, 102, 103, 104),
		batchAt(2, 0, lease, acquire(1, "b", 0, claim("n", lockcmd.S))),
		batchAt(3, 0, convert(105)),
		batchAt(15, 106, convert(60_000)),
		batchAt(16, 110),
		batchAt(17, 110), batchAt(18, 110), batchAt(19, 110), batchAt(20, 110), batchAt(21, 110), batchAt(22, 110))
}

// HF-4.11: tombstones are listed by grant ID, because a snapshot does not preserve creation order.
func TestTombstonesAreListedByGrant(t *testing.T) {
	withLockDelay := func(key string) *lockcmd.Acquire {
		a := acquire(1, key, 0, claim("n", lockcmd.S))
		a.LockDelay = 50_000
		return a
	}
	assertAgree(t, lockcmd.DefaultTuning,
		openSessions(90_000),
		batchAt(2, 0, withLockDelay("a"), withLockDelay("b")),
		batchAt(3, 0, &lockcmd.RevokeGrant{Grant: 2}, &lockcmd.RevokeGrant{Grant: 1}),
		batchAt(4, 0, acquire(1, "a", 0, claim("n", lockcmd.X))),
		batchAt(17, 0),
		batchAt(18, 0, acquire(1, "a", 0, claim("n", lockcmd.X))))
}

// HF-4.2: a HELD result lists its blocker even if that is a grant which the same owner just
// received through queue reordering.
func TestHeldAfterReorderListsBlocker(t *testing.T) {
	nonReentrant := acquire(5, "k", 60_000, claim("a", lockcmd.IS))
	nonReentrant.NoReentry = true
	highPriority := acquire(2, "m", 5_000, claim("a", lockcmd.X))
	highPriority.Priority = 1
	assertAgree(t, lockcmd.Tuning{BatchWork: 1024, PassLimit: 3, DedupEntries: 4, RetainedSessions: 100},
		openSessions(90_000, 90_000, 90_000, 90_000, 90_000),
		batchAt(2, 100, acquire(1, "", 50, claim("a", lockcmd.X))),
		batchAt(5, 350, &lockcmd.Convert{Caller: callerFor(1), Grant: 1, Name: "a", Mode: lockcmd.S}),
		batchAt(7, 750, acquire(2, "m", 5_000, claim("a", lockcmd.X))),
		batchAt(8, 751, acquire(5, "k", 60_000, claim("a", lockcmd.S)), highPriority),
		batchAt(9, 801, acquire(3, "", 60_000, claim("a", lockcmd.X)), acquire(4, "", 60_000, claim("a", lockcmd.X)), nonReentrant))
}

// HF-2.1: no principal name, including "operator", grants access to another principal's session.
func TestOtherPrincipalCannotCloseSession(t *testing.T) {
	assertAgree(t, lockcmd.DefaultTuning,
		openSessions(90_000),
		batchAt(2, 0, &lockcmd.CloseSession{Principal: "operator", Session: 1}))
}

// HF-7.1: commands differ even if their string fields concatenate to the same bytes.
func TestDedupDistinguishesFieldBoundaries(t *testing.T) {
	one, other := acquire(1, "x ", 0, claim("a", lockcmd.X)), acquire(1, "x", 0, claim("a", lockcmd.X))
	one.Request, other.Request, other.Metadata = 1, 1, " "
	assertAgree(t, lockcmd.DefaultTuning, openSessions(90_000), batchAt(2, 0, one), batchAt(3, 0, other))
}

// HF-8.4: a deadlock report lists only the first 100 owners of the cycle.
func TestLongCycleIsTruncated(t *testing.T) {
	const owners = 101
	var hold, wait []lockcmd.Command
	for i := range owners {
		hold = append(hold, acquire(1, fmt.Sprint(i), 0, claim(fmt.Sprint("n", i), lockcmd.X)))
		wait = append(wait, acquire(1, fmt.Sprint(i), 60_000, claim(fmt.Sprint("n", (i+1)%owners), lockcmd.X)))
	}
	assertAgree(t, lockcmd.DefaultTuning, openSessions(90_000), batchAt(2, 0, hold...), batchAt(3, 0, wait...))
}

// HF-2.2: a command with only a grant ID renews the implicit session, even if the grant was created
// in the same batch.
func TestGrantFromSameBatchRenewsSession(t *testing.T) {
	sessionless := lockcmd.Caller{}
	assertAgree(t, lockcmd.DefaultTuning,
		openSessions(90_000),
		batchAt(2, 0,
			&lockcmd.Acquire{Caller: sessionless, Namespace: "default", TTL: 1_000, Claims: []lockcmd.Claim{claim("a", lockcmd.X)}},
			acquire(1, "", 0, claim("b", lockcmd.X)),
			acquire(2, "", 60_000, claim("b", lockcmd.X))),
		batchAt(3, 500, &lockcmd.Release{Caller: callerFor(1), Grant: 2}, &lockcmd.Release{Caller: sessionless, Grant: 3}))
}

// HF-5.5: a try-acquire that its enclosing grant blocks is placed behind the children of that grant.
func TestHeldByEnclosingGrantListsItsChildren(t *testing.T) {
	outer := []lockcmd.GrantRef{{Grant: 1, Session: 1}}
	child := acquire(1, "child", 60_000, claim("a", lockcmd.X), claim("b", lockcmd.X))
	child.Parents = outer
	try := acquire(1, "try", 0, claim("a", lockcmd.S))
	try.Enclosing, try.Priority = outer, 1
	assertAgree(t, lockcmd.DefaultTuning,
		openSessions(90_000, 90_000),
		batchAt(2, 0, acquire(1, "", 0, claim("a", lockcmd.X)), acquire(2, "", 0, claim("b", lockcmd.X))),
		batchAt(3, 0, child, try))
}

// HF-5.5: an upgrade passes a waiter that it encloses, which is requeued behind a child before it is aborted.
func TestEnclosedWaiterIsRequeuedBehindChildren(t *testing.T) {
	outer := []lockcmd.GrantRef{{Grant: 1, Session: 1}}
	enclosed := acquire(1, "enclosed", 60_000, claim("a", lockcmd.S), claim("b", lockcmd.X))
	enclosed.Enclosing = outer
	child := acquire(1, "child", 60_000, claim("a/1", lockcmd.X))
	child.Parents = outer
	assertAgree(t, lockcmd.Tuning{BatchWork: 1024, PassLimit: 1, DedupEntries: 4, RetainedSessions: 100},
		openSessions(90_000, 90_000),
		batchAt(2, 0, acquire(1, "", 0, claim("a", lockcmd.S)), acquire(2, "", 0, claim("b", lockcmd.X))),
		batchAt(3, 0, enclosed, child),
		batchAt(4, 0, &lockcmd.Convert{Caller: callerFor(1), Grant: 1, Name: "a", Mode: lockcmd.SIX, WaitLimit: 50}))
}

// HF-28.12: a waiter is passed on a name even if its owner already holds that name in the mode that it wants.
func TestPassingASatisfiedEntryInheritsTheDeadline(t *testing.T) {
	assertAgree(t, lockcmd.Tuning{BatchWork: 1024, PassLimit: 3, DedupEntries: 4, RetainedSessions: 100},
		openSessions(90_000, 90_000),
		batchAt(2, 0, acquire(1, "", 0, claim("b", lockcmd.X)), &lockcmd.RequestRelease{Grant: 1, RevokeAfter: 5000}),
		batchAt(3, 0, acquire(2, "", 0, claim("a/x", lockcmd.S)), acquire(2, "", 60_000, claim("a", lockcmd.IS), claim("b", lockcmd.X))),
		batchAt(4, 0, acquire(1, "", 0, claim("a", lockcmd.S))))
}

// HF-6.2: the tombstones of a recovery can take the counter beyond the base of the new epoch.
func TestRecoveryTombstonesPassTheBase(t *testing.T) {
	base := uint64(lockcmd.FirstToken(1) - 1)
	assertAgree(t, lockcmd.DefaultTuning,
		openSessions(90_000),
		batchAt(2, 0, &lockcmd.Bootstrap{ClusterID: "model", TokenFloor: base - 2}),
		batchAt(3, 0, acquire(1, "holder", 0, claim("a", lockcmd.X))),
		batchAt(4, 0, acquire(1, "first", 60_000, claim("a", lockcmd.X)), acquire(1, "second", 60_000, claim("a", lockcmd.X))),
		batchAt(5, 0, &lockcmd.Recover{Epoch: 1, SessionKey: 1}))
}

// HF-12.1: the end of a grace period scans the queue of a namespace whose backlog the batch does not reach.
func TestEndOfGracePeriodResetsWakeups(t *testing.T) {
	open := func(namespace string) lockcmd.Command {
		return &lockcmd.OpenSession{Namespace: namespace, TTL: 90_000}
	}
	waiter := &lockcmd.Acquire{Namespace: "default", TTL: 90_000, Claims: []lockcmd.Claim{claim("a", lockcmd.X)}, WaitLimit: 60_000}
	assertAgree(t, lockcmd.Tuning{BatchWork: 1, PassLimit: 64, DedupEntries: 10, RetainedSessions: 100},
		batchAt(1, 0, open("default"), open("default"), open("default"), open("other"), open("other"), open("other")),
		batchAt(2, 0, acquire(3, "", 0, claim("a", lockcmd.X))),
		batchAt(3, 0, &lockcmd.Recover{Epoch: 1, SessionKey: 1, Grace: 1000}, waiter),
		batchAt(4, 1000))
}

// HF-20.4: a node cannot see a change of metadata that is undone among the batches that it misses.
func TestMetadataChangesBackDuringGap(t *testing.T) {
	set := func(metadata string) *lockcmd.Renew {
		return &lockcmd.Renew{Caller: callerFor(1), Grant: 1, SetMetadata: true, Metadata: metadata}
	}
	batches := []lockcmd.Batch{
		openSessions(30_000),
		batchAt(2, 100, &lockcmd.SetSemantics{Version: 5}, acquire(1, "", 0, claim("a", lockcmd.X))),
		batchAt(firstMissed, 200, set("changed")),
		batchAt(lastMissed, 300, set("")),
	}
	for i := range uint64(20) { // each batch asks about a random period
		batches = append(batches, batchAt(lastMissed+1+i, 400+lockcmd.Millis(i)))
	}
	for i := 2; i < len(batches); i++ {
		batches[i].Version = 5
	}
	assertAgree(t, lockcmd.DefaultTuning, batches...)
}

// HF-2.3a: a namespace keeps its backlog item until it is served, even if a grace period suspends its grantable waiter.
func TestGracePeriodLeavesBacklogItem(t *testing.T) {
	lease := func(session lockcmd.SessionID) *lockcmd.Acquire {
		c := acquire(session, "", 0, claim("b", lockcmd.X))
		c.Lease = 100
		return c
	}
	batches := []lockcmd.Batch{
		batchAt(1, 0, append(openSessions(30_000, 30_000).Commands, &lockcmd.OpenSession{Namespace: "other", TTL: 30_000})...),
		batchAt(2, 0, &lockcmd.SetSemantics{Version: 5}, acquire(1, "", 0, claim("a", lockcmd.X)), acquire(2, "", 60_000, claim("a", lockcmd.X))),
		batchAt(3, 0, lease(1), lease(3)), // their expiries use up the budgets of two batches
		batchAt(4, 100, &lockcmd.Release{Caller: callerFor(1), Grant: 1}),
		batchAt(5, 100, &lockcmd.BeginTerm{GracePeriod: 200, StartGrace: lockcmd.GraceAfterRevert}),
		batchAt(6, 100),
		batchAt(7, 300),
	}
	for i := 2; i < len(batches); i++ {
		batches[i].Version = 5
	}
	assertAgree(t, lockcmd.Tuning{BatchWork: 1, PassLimit: 64, DedupEntries: 10, RetainedSessions: 100}, batches...)
}
