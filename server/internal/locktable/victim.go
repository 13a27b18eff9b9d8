package locktable

import (
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/deadlock"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// resolveDeadlock breaks one deadlock and reports whether it found one (HF-8.2, HF-27.7). If the search
// runs out of steps, it aborts the suspects instead, as InnoDB does (HF-8.7).
func (t *engine) resolveDeadlock(ns *state.Namespace) bool {
	if len(ns.Suspects) == 0 && len(ns.PermitSuspects) == 0 {
		return false
	}
	//exhaustive:enforce
	switch found := t.detector.Find(ns); found.Action {
	case deadlock.None:
		return false
	case deadlock.Abort:
		t.abortRequest(found.Request, found.Cycle)
	case deadlock.Reordered:
		t.finishReorder(found.Request, found.Behind, found.Cycle)
	case deadlock.MoveAhead:
		t.moveAhead(found.Moves, found.Request)
	case deadlock.StepLimit:
		t.abortSuspects(ns)
	}
	return true
}

// resolveRemainingDeadlocks handles the namespaces in which an expiry may have closed a cycle but
// which the backlog did not reach within its budget. Deadlock resolution is never deferred
// (HF-8.2).
func (t *engine) resolveRemainingDeadlocks() {
	namespaces := t.takeSuspectNamespaces()
	slices.SortFunc(namespaces, func(a, b *state.Namespace) int { return strings.Compare(a.Name, b.Name) })
	for _, ns := range namespaces {
		t.startSearch()
		if t.resolveDeadlock(ns) && t.serve(ns) {
			t.deferGrants(ns, false)
		}
	}
}

// takeSuspectNamespaces empties State.SuspectNamespaces, and returns those that still have suspects.
func (t *engine) takeSuspectNamespaces() []*state.Namespace {
	namespaces := slices.DeleteFunc(t.state.SuspectNamespaces, func(ns *state.Namespace) bool {
		ns.IsSuspect = false
		return len(ns.Suspects) == 0
	})
	t.state.SuspectNamespaces = nil
	return namespaces
}

// abortSuspects aborts every request that gives a suspect an edge, which breaks all deadlocks.
func (t *engine) abortSuspects(ns *state.Namespace) {
	suspects := slices.Concat(ns.Suspects, ns.PermitSuspects)
	ns.Suspects, ns.PermitSuspects, ns.Cycles = nil, nil, state.CycleFamily{}
	for _, o := range suspects {
		o.IsSuspect, o.IsPermitSuspect = false, false
	}
	for _, o := range suspects {
		t.state.Meter.Add(1 + len(o.Requests))
		for _, r := range slices.Clone(o.Requests) {
			if r.IsQueued() && !r.IsSuspended() {
				t.abortRequest(r, nil)
			}
		}
	}
}

// finishReorder handles the effects of a successful tryReorder. behind is w's former successor.
func (t *engine) finishReorder(w, behind *state.Request, steps []lockcmd.CycleStep) {
	t.state.Store.Touch(w.Header())
	t.countOvertakes(w, behind)
	w.NS.WokenRequests = append(w.NS.WokenRequests, w)
	w.NS.MarkPermitSuspect(w.Owner)
	t.reportDeadlock(w.NS, steps, lockcmd.Index{})
	t.promoteStarved(w.NS)
}

// moveAhead performs the moves of movesAheadOfStuck. If it runs out of steps, the owners stay stuck, and
// the next search aborts the suspects.
func (t *engine) moveAhead(moved []*state.Request, target *state.Request) {
	for _, r := range slices.Backward(moved) {
		t.state.Dequeue(r)
		t.state.InsertAfter(r, target.Order.Prev)
		r.NS.WokenRequests = append(r.NS.WokenRequests, r)
		if !t.state.HasSearchSteps() {
			return
		}
	}
}

// abortRequest gives a deadlock victim its outcome and applies its deadlock action (HF-8.4). steps is
// nil if the search was interrupted.
func (t *engine) abortRequest(victim *state.Request, steps []lockcmd.CycleStep) {
	ended := lockcmd.SearchLimit
	if steps != nil {
		ended = lockcmd.NotEnded
		t.reportDeadlock(victim.NS, steps, victim.Arrival)
	}
	o := victim.Owner
	t.abortWait(victim, lockcmd.DeadlockVictim, ended, "")
	t.finishWait(victim, lockcmd.Result{Outcome: lockcmd.DeadlockVictim, Ended: ended, Cycle: steps})
	if victim.OnDeadlock == lockcmd.ReleaseOwner {
		t.releaseOwner(o)
		t.releaseParents(victim)
	}
}

// releaseOwner cancels the remaining waits of a victim's owner and schedules the end of its grants
// (HF-8.4).
func (t *engine) releaseOwner(o *state.Owner) {
	for _, r := range slices.Clone(o.Requests) {
		t.abortWait(r, lockcmd.Cancelled, lockcmd.VictimReleased, "")
		t.finishAborted(r)
	}
	for g := range o.EachGrant() {
		if !t.state.HasSearchSteps() {
			last := t.state.Store.Grants.At(o.Grants.Last).ID
			t.state.EnqueueBacklog(o.Session.NS, &state.BacklogItem{Kind: state.ItemEndOwner, SessionID: o.Session.ID, Name: o.Key, Grant: last})
			return
		}
		if !g.IsEnding() {
			t.scheduleEnd(g, lockcmd.VictimReleased, "")
		}
	}
}

// releaseParents ends a deadlock victim's parents in its own session (HF-8.4). Their waiting conversions
// are cancelled immediately, because one of them may be the command that is being applied.
func (t *engine) releaseParents(victim *state.Request) {
	for g := range t.state.LiveGrants(victim.Parents) {
		if g.Session() != victim.Session {
			continue
		}
		if r := g.PendingConvert; r != nil && r.IsQueued() {
			t.abortWait(r, lockcmd.Cancelled, lockcmd.VictimReleased, "")
			t.finishAborted(r)
		}
		if t.state.HasSearchSteps() {
			t.scheduleEnd(g, lockcmd.VictimReleased, "")
		} else {
			t.state.EnqueueBacklog(victim.NS, &state.BacklogItem{Kind: state.ItemEndGrant, Grant: g.ID})
		}
	}
}

// nextGrantOfOwner returns the oldest grant that an state.ItemEndOwner has yet to end, or nil.
func (t *engine) nextGrantOfOwner(item *state.BacklogItem) *state.Grant {
	s := t.state.Sessions[item.SessionID]
	if s == nil {
		return nil
	}
	o := s.FindOwner(item.Name)
	if o == nil || o.Grants.Len == 0 {
		return nil
	}
	if g := t.state.Store.Grants.At(o.Grants.First); g.ID <= item.Grant {
		return g
	}
	return nil
}

const (
	maxDeadlockReports = 1000    // reports retained across all namespaces (HF-8.5)
	maxReportBytes     = 4 << 20 // limit on their total size
)

// reportDeadlock stores a report of a resolved deadlock and emits its event (HF-8.5).
func (t *engine) reportDeadlock(ns *state.Namespace, steps []lockcmd.CycleStep, victim lockcmd.Index) {
	d := &state.DeadlockReport{Namespace: ns.Name, At: t.state.At, Time: t.state.Globals.Time, Cycle: steps, Victim: victim}
	if t.state.Reports.Len() > 0 {
		d.Seq = t.state.Reports.All()[t.state.Reports.Len()-1].Seq + 1
	}
	t.state.Meter.Add(state.EntitySteps + state.LookupSteps*len(steps))
	t.state.Reports.Push(d)
	t.state.Store.Add(d)
	t.state.ReportBytes += d.Bytes()
	for t.state.Reports.Len() > maxDeadlockReports || t.state.ReportBytes > maxReportBytes && !t.state.IsV0() {
		oldest := t.state.Reports.RemoveAt(t.reportToDiscard())
		t.state.ReportBytes -= oldest.Bytes()
		t.state.Store.Drop(oldest)
	}
	t.emit(lockcmd.Event{Kind: lockcmd.EventDeadlock, Namespace: ns.Name, Cycle: steps, Victim: victim})
}

// reportToDiscard returns the position of the oldest report of the namespace that uses most of the exceeded limit, so
// that one team's deadlocks do not displace those of the others. It never selects the newest, which has the highest seq.
func (t *engine) reportToDiscard() (at int) {
	if t.state.BatchVersion < lockcmd.Version3 {
		return 0
	}
	all, used := t.state.Reports.All(), map[string]int{}
	t.state.Meter.Add(len(all))
	for _, r := range all {
		if len(all) > maxDeadlockReports {
			used[r.Namespace]++
		} else {
			used[r.Namespace] += r.Bytes()
		}
	}
	for i, r := range all[:len(all)-1] {
		if used[r.Namespace] > used[all[at].Namespace] {
			at = i
		}
	}
	return at
}
