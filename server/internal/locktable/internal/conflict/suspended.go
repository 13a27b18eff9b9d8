package conflict

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// The outcome Suspended (HF-4.14).
//
// A client may skip its work after Held or lockcmd.WaitLimitReached, because another client is doing it. A request
// that only the service holds back must therefore end differently. For example, during the drain of a move:
//
//	the name is free                                 Suspended
//	another owner holds it                           Held
//	it has the tombstone of a minimum hold           Held, because the job has run
//	it has a tombstone that a recovery has imposed   Suspended, because there may never have been a holder
//	another owner has a cached grant on it           Suspended, because that grant may be idle (HF-32.4)

// obstacle is what keeps a request from one name. A higher value takes precedence.
type obstacle uint8

const (
	noObstacle      obstacle = iota
	cachedObstacle           // only marked grants
	imposedObstacle          // an imposed tombstone, or the grant of an evicted session
	takenObstacle            // another client
)

// obstacleOf classifies the grants and tombstones that would block the entry if its request were not suspended.
// Waiters do not count. The entry need not be linked.
func obstacleOf(qe *state.QueueEntry) (worst obstacle) {
	l, active := qe.Lock, state.QueueEntry{Request: qe.Request, Lock: qe.Lock, Mode: qe.Wanted}
	if n := BlockingHolds(&active); n > 0 {
		worst = takenObstacle
		if n == markedBlockers(&active) {
			worst = cachedObstacle
		}
	}
	if s := l.Semaphore; qe.WantedTake > 0 && !s.Fits(qe.WantedTake) {
		worst = max(worst, takenOrImposed(s.Taken-s.Imposed+int64(qe.WantedTake) > int64(s.Permits)))
	}
	// All holders are evicted together, so the oldest grant shows whether the backlog has yet to remove some.
	if st := l.NS.State; worst != noObstacle && l.FirstHold() != 0 && st.GrantOf(st.Holds.At(l.FirstHold())).Session().IsEvicted() {
		worst = imposedObstacle
	}
	if n := blockingTombstones(&active); n > 0 && !l.CoverOf(qe.Request.Owner).Covers(qe.Wanted) {
		worst = max(worst, takenOrImposed(n > l.Imposed.Conflicting(qe.Wanted)))
	}
	return worst
}

func takenOrImposed(taken bool) obstacle {
	if taken {
		return takenObstacle
	}
	return imposedObstacle
}

// SuspensionCause explains why the service holds back a request that is about to fail. The cause is nil if the
// service does not, or if the request is also taken: another client has one of its names. detail is the reason of a freeze.
func SuspensionCause(r *state.Request) (_ *lockcmd.Cause, detail string, taken bool) {
	st, worst, until := r.NS.State, noObstacle, lockcmd.Millis(0)
	if st.IsV0() {
		return nil, "", false
	}
	for i := range r.Entries {
		found := obstacleOf(&r.Entries[i])
		if found == takenObstacle {
			return nil, "", true
		}
		if found == imposedObstacle {
			until = max(until, blockedUntil(&r.Entries[i]))
		}
		worst = max(worst, found)
	}
	switch {
	case r.Suspension == state.ByFreeze:
		if _, f := st.FirstFreeze(r.NS.Name, r.Named...); f != nil { // nil until a thaw's review reaches r
			detail = f.Reason
		}
		return lockcmd.NewCause(lockcmd.SuspendedByFreeze, ""), detail, false
	case r.Suspension == state.ByMove:
		return lockcmd.NewCause(lockcmd.SuspendedByMove, ""), "", false
	case r.Suspension == state.ByGracePeriod:
		return lockcmd.NewCause(lockcmd.SuspendedByGracePeriod, "", max(until, st.Globals.GraceEnd), int64(st.Globals.GraceCause)), "", false
	case worst == imposedObstacle:
		return lockcmd.NewCause(lockcmd.SuspendedByTombstone, "", until), "", false
	case worst == cachedObstacle:
		return lockcmd.NewCause(lockcmd.SuspendedByRecall, ""), "", false
	}
	return nil, "", false
}

// blockedUntil returns the latest deadline of an imposed tombstone that blocks the entry, or 0. It examines the
// first MaxBlockers tombstones.
func blockedUntil(qe *state.QueueEntry) (until lockcmd.Millis) {
	l, seen := qe.Lock, 0
	for ts := range l.EachTombstone() {
		l.NS.State.Meter.Add(state.LookupSteps)
		if b := TombstoneBlocker(ts, l); ts.Imposed && (!qe.Wanted.Compatible(b.Mode) || qe.WantedTake > 0 && b.Take > 0) {
			until = max(until, ts.Deadline)
		}
		seen++
		if seen == MaxBlockers {
			break
		}
	}
	return until
}
