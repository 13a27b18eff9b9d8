package modelcheck

import (
	"fmt"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// These are minimized scenarios in which the table and the model once disagreed. Some use index 17
// because that is where the table is first restored from a snapshot (see restoreEvery).

func openSessions(ttls ...locktable.Millis) locktable.Batch {
	b := locktable.Batch{Index: 1}
	for _, ttl := range ttls {
		b.Commands = append(b.Commands, &locktable.OpenSession{Namespace: "default", TTL: ttl})
	}
	return b
}

func batchAt(index uint64, stamp locktable.Millis, commands ...locktable.Command) locktable.Batch {
	return locktable.Batch{Index: index, Stamp: stamp, Commands: commands}
}

func callerFor(session locktable.SessionID) locktable.Caller {
	return locktable.Caller{Session: session}
}

func acquire(session locktable.SessionID, key string, wait locktable.Millis, claims ...locktable.Claim) *locktable.Acquire {
	return &locktable.Acquire{Caller: callerFor(session), Owner: key, Claims: claims, WaitLimit: wait}
}

func claim(name string, mode locktable.Mode) locktable.Claim {
	return locktable.Claim{Name: name, Mode: mode}
}

func assertAgree(t *testing.T, tuning locktable.Tuning, batches ...locktable.Batch) {
	t.Helper()
	if _, difference := replay(tuning, batches); difference != "" {
		t.Fatal((&failure{tuning: tuning, batches: batches, difference: difference}).String())
	}
}

// HF-2.8: sessions expire in the order of their current deadlines, not those before a renewal.
func TestRenewedSessionEndsInOrder(t *testing.T) {
	assertAgree(t, locktable.DefaultTuning,
		openSessions(1_000, 2_000),
		batchAt(2, 50, &locktable.OpenSession{Namespace: "default", TTL: 2_000}),
		batchAt(3, 100, &locktable.RenewSession{Session: 2}),
		batchAt(4, 5_000))
}

// HF-8.2: expiry of a covering grant can close a wait cycle after the batch's work limit is used
// up.
func TestExpiryClosesCycleAfterWorkLimit(t *testing.T) {
	hold := acquire(2, "k", 0, claim("b", locktable.X))
	hold.MaxHold = 200
	ahead := acquire(2, "", 60_000, claim("b", locktable.X))
	ahead.Priority = 1
	first := acquire(1, "", 0, claim("z", locktable.X))
	first.Lease = 200
	assertAgree(t, locktable.Tuning{BatchWork: 1, PassLimit: 64, DedupEntries: 10, RetainedSessions: 100},
		batchAt(1, 0, &locktable.OpenSession{Namespace: "other", TTL: 90_000},
			&locktable.OpenSession{Namespace: "default", TTL: 90_000}),
		batchAt(2, 100, first, acquire(2, "m", 0, claim("a", locktable.IS))),
		batchAt(3, 100, acquire(2, "k", 60_000, claim("a", locktable.X), claim("b", locktable.IX))),
		batchAt(4, 100, acquire(2, "", 60_000, claim("a", locktable.S))),
		batchAt(5, 100, hold),
		batchAt(6, 100, ahead),
		batchAt(7, 300), batchAt(8, 300), batchAt(9, 300))
}

// HF-2.3a: a snapshot can contain a timed-out conversion whose grant has since been released.
func TestSnapshotWithConversionOfEndedGrant(t *testing.T) {
	assertAgree(t, locktable.Tuning{BatchWork: 1, PassLimit: 64, DedupEntries: 10, RetainedSessions: 100},
		openSessions(90_000, 100, 101, 102),
		batchAt(2, 0, acquire(1, "a", 0, claim("n", locktable.S)), acquire(1, "b", 0, claim("n", locktable.S))),
		batchAt(3, 0, &locktable.Convert{Caller: callerFor(1), Grant: 1, Mode: locktable.X, WaitLimit: 110}),
		batchAt(16, 200, &locktable.Release{Caller: callerFor(1), Grant: 1}),
		batchAt(17, 200), batchAt(18, 200), batchAt(19, 200), batchAt(20, 200))
}

// HF-5.2: a snapshot must retain both decided conversions of a grant: the one that timed out and
// the one that was cancelled when the grant ended.
func TestSnapshotWithTwoDecidedConversions(t *testing.T) {
	convert := func(wait locktable.Millis) *locktable.Convert {
		return &locktable.Convert{Caller: callerFor(1), Grant: 1, Mode: locktable.X, WaitLimit: wait}
	}
	lease := acquire(1, "a", 0, claim("n", locktable.S))
	lease.Lease = 110
	assertAgree(t, locktable.Tuning{BatchWork: 1, PassLimit: 64, DedupEntries: 10, RetainedSessions: 100},
		openSessions(90_000, 100, 101, 102, 103, 104),
		batchAt(2, 0, lease, acquire(1, "b", 0, claim("n", locktable.S))),
		batchAt(3, 0, convert(105)),
		batchAt(15, 106, convert(60_000)),
		batchAt(16, 110),
		batchAt(17, 110), batchAt(18, 110), batchAt(19, 110), batchAt(20, 110), batchAt(21, 110), batchAt(22, 110))
}

// HF-4.11: tombstones are listed by grant ID, because a snapshot does not preserve creation order.
func TestTombstonesAreListedByGrant(t *testing.T) {
	withLockDelay := func(key string) *locktable.Acquire {
		a := acquire(1, key, 0, claim("n", locktable.S))
		a.LockDelay = 50_000
		return a
	}
	assertAgree(t, locktable.DefaultTuning,
		openSessions(90_000),
		batchAt(2, 0, withLockDelay("a"), withLockDelay("b")),
		batchAt(3, 0, &locktable.RevokeGrant{Grant: 2}, &locktable.RevokeGrant{Grant: 1}),
		batchAt(4, 0, acquire(1, "a", 0, claim("n", locktable.X))),
		batchAt(17, 0),
		batchAt(18, 0, acquire(1, "a", 0, claim("n", locktable.X))))
}

// HF-4.2: a HELD result lists its blocker even if that is a grant which the same owner just
// received through queue reordering.
func TestHeldAfterReorderListsBlocker(t *testing.T) {
	nonReentrant := acquire(5, "k", 60_000, claim("a", locktable.IS))
	nonReentrant.NoReentry = true
	highPriority := acquire(2, "m", 5_000, claim("a", locktable.X))
	highPriority.Priority = 1
	assertAgree(t, locktable.Tuning{BatchWork: 1024, PassLimit: 3, DedupEntries: 4, RetainedSessions: 100},
		openSessions(90_000, 90_000, 90_000, 90_000, 90_000),
		batchAt(2, 100, acquire(1, "", 50, claim("a", locktable.X))),
		batchAt(5, 350, &locktable.Convert{Caller: callerFor(1), Grant: 1, Name: "a", Mode: locktable.S}),
		batchAt(7, 750, acquire(2, "m", 5_000, claim("a", locktable.X))),
		batchAt(8, 751, acquire(5, "k", 60_000, claim("a", locktable.S)), highPriority),
		batchAt(9, 801, acquire(3, "", 60_000, claim("a", locktable.X)), acquire(4, "", 60_000, claim("a", locktable.X)), nonReentrant))
}

// HF-2.1: no principal name, including "operator", grants access to another principal's session.
func TestOtherPrincipalCannotCloseSession(t *testing.T) {
	assertAgree(t, locktable.DefaultTuning,
		openSessions(90_000),
		batchAt(2, 0, &locktable.CloseSession{Principal: "operator", Session: 1}))
}

// HF-7.1: commands differ even if their string fields concatenate to the same bytes.
func TestDedupDistinguishesFieldBoundaries(t *testing.T) {
	one, other := acquire(1, "x ", 0, claim("a", locktable.X)), acquire(1, "x", 0, claim("a", locktable.X))
	one.Request, other.Request, other.Metadata = 1, 1, " "
	assertAgree(t, locktable.DefaultTuning, openSessions(90_000), batchAt(2, 0, one), batchAt(3, 0, other))
}

// HF-8.4: a deadlock report lists only the first 100 owners of the cycle.
func TestLongCycleIsTruncated(t *testing.T) {
	const owners = 101
	var hold, wait []locktable.Command
	for i := range owners {
		hold = append(hold, acquire(1, fmt.Sprint(i), 0, claim(fmt.Sprint("n", i), locktable.X)))
		wait = append(wait, acquire(1, fmt.Sprint(i), 60_000, claim(fmt.Sprint("n", (i+1)%owners), locktable.X)))
	}
	assertAgree(t, locktable.DefaultTuning, openSessions(90_000), batchAt(2, 0, hold...), batchAt(3, 0, wait...))
}

// HF-2.2: a command with only a grant ID renews the implicit session, even if the grant was created
// in the same batch.
func TestGrantFromSameBatchRenewsSession(t *testing.T) {
	sessionless := locktable.Caller{}
	assertAgree(t, locktable.DefaultTuning,
		openSessions(90_000),
		batchAt(2, 0,
			&locktable.Acquire{Caller: sessionless, Namespace: "default", TTL: 1_000, Claims: []locktable.Claim{claim("a", locktable.X)}},
			acquire(1, "", 0, claim("b", locktable.X)),
			acquire(2, "", 60_000, claim("b", locktable.X))),
		batchAt(3, 500, &locktable.Release{Caller: callerFor(1), Grant: 2}, &locktable.Release{Caller: sessionless, Grant: 3}))
}

// HF-5.5: a try-acquire that its enclosing grant blocks is placed behind the children of that grant.
func TestHeldByEnclosingGrantListsItsChildren(t *testing.T) {
	outer := []locktable.GrantRef{{Grant: 1, Session: 1}}
	child := acquire(1, "child", 60_000, claim("a", locktable.X), claim("b", locktable.X))
	child.Parents = outer
	try := acquire(1, "try", 0, claim("a", locktable.S))
	try.Enclosing, try.Priority = outer, 1
	assertAgree(t, locktable.DefaultTuning,
		openSessions(90_000, 90_000),
		batchAt(2, 0, acquire(1, "", 0, claim("a", locktable.X)), acquire(2, "", 0, claim("b", locktable.X))),
		batchAt(3, 0, child, try))
}

// HF-5.5: an upgrade passes a waiter that it encloses, which is requeued behind a child before it is aborted.
func TestEnclosedWaiterIsRequeuedBehindChildren(t *testing.T) {
	outer := []locktable.GrantRef{{Grant: 1, Session: 1}}
	enclosed := acquire(1, "enclosed", 60_000, claim("a", locktable.S), claim("b", locktable.X))
	enclosed.Enclosing = outer
	child := acquire(1, "child", 60_000, claim("a/1", locktable.X))
	child.Parents = outer
	assertAgree(t, locktable.Tuning{BatchWork: 1024, PassLimit: 1, DedupEntries: 4, RetainedSessions: 100},
		openSessions(90_000, 90_000),
		batchAt(2, 0, acquire(1, "", 0, claim("a", locktable.S)), acquire(2, "", 0, claim("b", locktable.X))),
		batchAt(3, 0, enclosed, child),
		batchAt(4, 0, &locktable.Convert{Caller: callerFor(1), Grant: 1, Name: "a", Mode: locktable.SIX, WaitLimit: 50}))
}

// HF-28.12: a waiter is passed on a name even if its owner already holds that name in the mode that it wants.
func TestPassingASatisfiedEntryInheritsTheDeadline(t *testing.T) {
	assertAgree(t, locktable.Tuning{BatchWork: 1024, PassLimit: 3, DedupEntries: 4, RetainedSessions: 100},
		openSessions(90_000, 90_000),
		batchAt(2, 0, acquire(1, "", 0, claim("b", locktable.X)), &locktable.RequestRelease{Grant: 1, RevokeAfter: 5000}),
		batchAt(3, 0, acquire(2, "", 0, claim("a/x", locktable.S)), acquire(2, "", 60_000, claim("a", locktable.IS), claim("b", locktable.X))),
		batchAt(4, 0, acquire(1, "", 0, claim("a", locktable.S))))
}

// HF-6.2: the tombstones of a recovery can take the counter beyond the base of the new epoch.
func TestRecoveryTombstonesPassTheBase(t *testing.T) {
	base := uint64(locktable.FirstToken(1) - 1)
	assertAgree(t, locktable.DefaultTuning,
		openSessions(90_000),
		batchAt(2, 0, &locktable.Bootstrap{ClusterID: "model", TokenFloor: base - 2}),
		batchAt(3, 0, acquire(1, "holder", 0, claim("a", locktable.X))),
		batchAt(4, 0, acquire(1, "first", 60_000, claim("a", locktable.X)), acquire(1, "second", 60_000, claim("a", locktable.X))),
		batchAt(5, 0, &locktable.Recover{Epoch: 1, SessionKey: 1}))
}

// HF-12.1: the end of a grace period scans the queue of a namespace whose backlog the batch does not reach.
func TestEndOfGracePeriodResetsWakeups(t *testing.T) {
	open := func(namespace string) locktable.Command {
		return &locktable.OpenSession{Namespace: namespace, TTL: 90_000}
	}
	waiter := &locktable.Acquire{Namespace: "default", TTL: 90_000, Claims: []locktable.Claim{claim("a", locktable.X)}, WaitLimit: 60_000}
	assertAgree(t, locktable.Tuning{BatchWork: 1, PassLimit: 64, DedupEntries: 10, RetainedSessions: 100},
		batchAt(1, 0, open("default"), open("default"), open("default"), open("other"), open("other"), open("other")),
		batchAt(2, 0, acquire(3, "", 0, claim("a", locktable.X))),
		batchAt(3, 0, &locktable.Recover{Epoch: 1, SessionKey: 1, Grace: 1000}, waiter),
		batchAt(4, 1000))
}
