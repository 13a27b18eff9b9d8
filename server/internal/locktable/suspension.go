package locktable

import (
	"cmp"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// review brings a waiter's suspension up to date, and reports whether it has changed.
func (t *engine) review(r *state.Request) bool {
	t.state.Meter.Add(1)
	reason := admit.SuspensionOf(t.state, admit.InfoOf(r))
	if reason == r.Suspension {
		return false
	}
	t.setSuspension(r, reason)
	return true
}

// startReview begins to review the waiters of a namespace after a freeze, a placement or the grace period
// has changed. The caller must then serve the namespace, which completes the review.
func (t *engine) startReview(ns *state.Namespace) {
	t.state.SetReviewCursor(ns, ns.Order.First)
	t.continueReview(ns)
}

// reviewGroupSize bounds the waiters that are resumed together, times the size of the wait queue. Each of
// them may need a deadlock search of that whole queue.
const reviewGroupSize = 1 << 17

// continueReview reviews waiters until it has changed a group of them.
func (t *engine) continueReview(ns *state.Namespace) {
	r, end := ns.Review, t.state.Meter.Steps+t.allowed.limit/8
	for group := max(1, reviewGroupSize/max(1, ns.QueueSize.Total)); r != nil && group > 0 && t.state.Meter.Steps <= end; r = r.Order.Next {
		if t.review(r) && !t.state.IsV0() {
			group--
		}
	}
	t.state.SetReviewCursor(ns, r)
}

// reviewAndServe is startReview for a command.
func (t *engine) reviewAndServe(namespace string) {
	if ns := t.state.Namespaces[namespace]; ns != nil {
		t.startReview(ns)
		t.grantWaitersOrDefer(ns)
	}
}

// setSuspension suspends or resumes a waiter without moving it.
func (t *engine) setSuspension(r *state.Request, reason state.Suspension) {
	t.state.Store.Touch(r.Header())
	t.state.Meter.Add(state.EntitySteps + state.EntrySteps*len(r.Entries))
	t.state.WakeBehind(r)
	if r.Declaration != nil {
		r.UncountInJob()
	}
	for i := range r.Entries {
		r.Entries[i].UnlinkMode()
	}
	r.Suspension = reason
	for i := range r.Entries {
		r.Entries[i].LinkMode()
	}
	if r.Declaration != nil {
		r.CountInJob().Update(r.Owner, 0, 0)
	}
	t.state.NoteWaiter(r)
	if !r.IsSuspended() {
		r.NS.WokenRequests = append(r.NS.WokenRequests, r)
		r.NS.MarkSuspect(r.Owner)
	}
}

// A deferred request is suspended (admit/suspension.go) until the safety test admits it.

// admitDeferred examines the deferred requests at the end of a batch, until none can be admitted (HF-29.7).
// It skips the namespaces in which the result cannot have changed. Every round but the last admits a
// request or completes backlog work, and none does so once the backlog's steps are spent.
func (t *engine) admitDeferred() {
	if t.state.IsV0() {
		t.admitDeferredV0()
		return
	}
	for t.drainBacklog(); len(t.state.AdmissionDue) > 0; t.drainBacklog() {
		due := t.state.AdmissionDue
		t.state.AdmissionDue = nil
		slices.SortFunc(due, func(a, b *state.Namespace) int { return cmp.Compare(a.Name, b.Name) })
		for _, ns := range due {
			ds := &ns.Declarations
			changed := ds.Changed
			ds.Changed, ds.Due = false, false
			if len(ds.Deferred) == 0 || t.restartScan(state.ResumeKey{Kind: state.ItemAdmit, Namespace: ns.Name}) {
				continue
			}
			if next, done := t.examineDeferred(ns, lockcmd.Index{}, changed); !done {
				t.resumeLater(ns, &state.BacklogItem{Kind: state.ItemAdmit, Arrival: next})
			}
		}
	}
}

// examineDeferred examines the deferred requests that arrived at from or later. If it runs out of steps, it
// returns the arrival of the next one.
func (t *engine) examineDeferred(ns *state.Namespace, from lockcmd.Index, changed bool) (next lockcmd.Index, done bool) {
	ds := &ns.Declarations
	if !t.hasBacklogSteps() {
		return from, false
	}
	var stalled map[*state.Job]bool
	t.backlogWork(func() { stalled = admit.StalledJobs(ds, t.state.Meter) })
	for i, d := range slices.Clone(ds.Deferred[ds.DeferredIndex(from):]) {
		if i > 0 && !t.hasBacklogSteps() {
			return d.Arrival, false
		}
		t.backlogWork(func() {
			t.state.Meter.Add(1)
			if !d.IsQueued() || d.Dropped || !d.IsDeferred() { // an earlier admission has ended it
				return
			}
			if stalled[d.Job] && admit.IsExposed(d) || (changed || ds.Changed) && admit.Admits(ds, d.Job, t.state.ExpandClaims(d.Named), d.Arrival) {
				t.admit(d.Request)
			}
		})
	}
	return lockcmd.Index{}, true
}

// admit resumes a deferred request and requeues it by rank.
func (t *engine) admit(r *state.Request) {
	t.startSearch()
	if r.Suspension == state.FrozenDeferredV0 {
		t.setSuspension(r, state.FrozenV0)
	} else {
		t.setSuspension(r, state.NotSuspended)
	}
	t.state.Dequeue(r)
	t.enqueue(r)
	t.countOvertakes(r, nil)
	t.promoteStarved(r.NS)
	t.grantWaitersOrDefer(r.NS)
}
