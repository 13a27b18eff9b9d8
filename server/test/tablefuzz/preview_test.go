package tablefuzz

import (
	"bytes"
	"math"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// A preview runs the real rules, but only on the grants and requests that it finds to be connected to its target.
// comparePreview checks that choice against copies of the whole table (HF-9.9).

// ending is how and when a request stops waiting. The zero value means that it still waits.
type ending struct {
	Outcome lockcmd.Outcome
	Delay   lockcmd.Millis
}

// future is a copy of the table to which only a revocation and the passing of time happen.
type future struct {
	table   locktable.Table
	start   lockcmd.Millis
	endings map[lockcmd.Index]ending // by arrival
}

func newFuture(image []byte) *future {
	tuning := lockcmd.DefaultTuning // as in a preview
	tuning.BatchWork = math.MaxInt32
	table, err := locktable.RestoreWithTuning(tuning, bytes.NewReader(image))
	must("copy the table", err)
	return &future{table, table.Time(), map[lockcmd.Index]ending{}}
}

// apply applies an entry, and reports whether a grant or session ended in it.
func (f *future) apply(at lockcmd.Millis, commands ...lockcmd.Command) (holderEnded bool) {
	batch := lockcmd.Batch{Index: f.table.Index() + 1, Stamp: at, Version: f.table.SemanticsVersion(), Commands: commands}
	for _, e := range f.table.Apply(batch).Events {
		if e.Kind == lockcmd.EventOutcome {
			f.endings[e.Arrival] = ending{e.Outcome, at - f.start}
		}
		holderEnded = holderEnded || e.Kind == lockcmd.EventGrantEnded || e.Kind == lockcmd.EventSessionEnded
	}
	return holderEnded
}

// runUntil lets the deadlines pass up to end. A preview assumes that no holder expires, so runUntil stops if one
// does. It returns the last time at which the assumption held.
func (f *future) runUntil(end lockcmd.Millis) lockcmd.Millis {
	for at, ok := f.table.NextDeadline(); ok && at <= end; at, ok = f.table.NextDeadline() {
		if f.apply(at) {
			return at - 1
		}
	}
	return end
}

// tombstones returns the deadline of each tombstone.
func (f *future) tombstones(namespace string) map[lockcmd.GrantID]lockcmd.Millis {
	deadlines := map[lockcmd.GrantID]lockcmd.Millis{}
	locks, _ := view.LocksIn(f.table, namespace, []string{""}, "", pageSize)
	for i := range locks {
		for _, ts := range view.Lock(f.table, namespace, locks[i].Name).Tombstones {
			deadlines[ts.Grant] = ts.Until
		}
	}
	return deadlines
}

// comparePreview requires that each predicted outcome occurs, and that the revocation affects no other request.
func (w *world) comparePreview(session lockcmd.SessionID, id lockcmd.GrantID, outcomes []view.PredictedOutcome) {
	var revoke lockcmd.Command = &lockcmd.RevokeGrant{Session: session, Grant: id}
	if id == 0 {
		revoke = &lockcmd.RevokeSession{Session: session}
	}
	image, err := w.table.Snapshot().ReadAll()
	must("read the snapshot", err)
	revoked, untouched := newFuture(image), newFuture(image)
	namespace := w.session(session).namespace
	earlier, end := revoked.tombstones(namespace), revoked.start
	revoked.apply(revoked.start, revoke)
	for id, deadline := range revoked.tombstones(namespace) {
		if earlier[id] == 0 {
			end = max(end, deadline)
		}
	}
	end = untouched.runUntil(revoked.runUntil(end))
	until := func(e ending) ending {
		if revoked.start+e.Delay > end {
			return ending{}
		}
		return e
	}
	for _, r := range w.waiters {
		predicted := untouched.endings[r.arrival]
		if i := slices.IndexFunc(outcomes, func(o view.PredictedOutcome) bool { return o.Waiter.Arrival == r.arrival }); i >= 0 {
			predicted = ending{outcomes[i].Outcome, outcomes[i].Delay}
		}
		if got := until(revoked.endings[r.arrival]); got != until(predicted) {
			failf("after %s, request %v ends with %+v, but the preview implies %+v:\n%s", describe(revoke), r.arrival, got, predicted, view.Dump(w.table))
		}
	}
}
