package locktable

import (
	"container/heap"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// The backlog bounds the work of one Apply (HF-2.3a). An expiry takes effect immediately, but
// removing the grants and waits, emitting events and granting the next waiters are deferred to this
// queue. Each batch performs up to Tuning.BatchWork units of that work, oldest first, unless it runs out
// of steps first (steps.go).
//
// For example, when a session with 3,000 grants expires, all of them become unusable in that batch.
// They are removed over three batches, and keep excluding other owners until then.
//
// If work is left at the end of a batch, the items of the namespace that was served last move behind
// all others. Namespaces are thus served round-robin while there is a backlog.

// finishBacklog ends the backlog's work for this batch.
func (t *engine) finishBacklog() {
	b := &t.state.Backlog
	if q := b.ByNamespace[b.LastServed]; q != nil && !t.state.IsV0() {
		t.state.Globals.BackSeq++
		t.state.Store.Touch(q.First().Header())
		q.First().Turn = t.state.Globals.BackSeq
		heap.Fix(&b.Queues, q.Pos)
	}
	b.LastServed = ""
	if len(b.Changed) == 0 {
		return
	}
	for name := range b.Changed {
		if ns := t.state.Namespaces[name]; ns != nil {
			ns.ResetWakeups()
		}
	}
	b.Changed = map[string]bool{}
}

// deferGrants records that a namespace still has to be served. A namespace has at most one
// such item pending. If front is true, the item goes to the head of the backlog.
func (t *engine) deferGrants(ns *state.Namespace, front bool) {
	t.state.Backlog.Changed[ns.Name] = true
	if ns.PendingGrants != nil && !front {
		return
	}
	t.clearPendingGrants(ns)
	item := &state.BacklogItem{Kind: state.ItemPendingGrants}
	ns.PendingGrants = item
	if !front {
		t.state.EnqueueBacklog(ns, item)
		return
	}
	t.state.Globals.FrontSeq--
	item.Namespace, item.Seq, item.Turn = ns.Name, t.state.Globals.FrontSeq, t.state.Globals.FrontSeq
	t.state.AttachItem(item)
}

// clearPendingGrants marks the namespace's deferred grants as done.
func (t *engine) clearPendingGrants(ns *state.Namespace) {
	if item := ns.PendingGrants; item != nil {
		t.state.Store.Touch(item.Header())
		item.Done, ns.PendingGrants = true, nil
	}
}

// resumeLater continues a scan from the backlog. The item's arrival or grant is its cursor.
func (t *engine) resumeLater(ns *state.Namespace, item *state.BacklogItem) {
	t.state.EnqueueBacklog(ns, item)
	t.state.Backlog.Resumable[item.ResumeKey()] = item
}

// restartScan moves the cursor of a pending scan back to the start, and reports whether there is one.
func (t *engine) restartScan(key state.ResumeKey) bool {
	item := t.state.Backlog.Resumable[key]
	if item != nil {
		t.state.Store.Touch(item.Header())
		item.Arrival, item.Grant = lockcmd.Index{}, 0
	}
	return item != nil
}

// drainBacklog processes the backlog until the batch's budget is spent. After each unit of work it
// grants the waiters that became grantable.
func (t *engine) drainBacklog() {
	for t.state.HasBacklog() && t.hasBacklogSteps() {
		item := t.state.Backlog.Queues[0].First()
		if t.isItemDone(item) {
			t.backlogWork(t.state.PopBacklog)
			continue
		}
		if t.budget <= 0 {
			return
		}
		t.state.Backlog.LastServed, t.state.Backlog.Changed[item.Namespace] = item.Namespace, true
		ns := t.state.EnsureNamespace(item.Namespace)
		t.startSearch()
		t.backlogWork(func() { t.processItem(ns, item) })
		if t.grantWaiters(ns) {
			t.deferGrants(ns, true)
		}
		ns.RemoveIfEmpty()
	}
}

// isItemDone reports whether an item has no work left.
func (t *engine) isItemDone(item *state.BacklogItem) bool {
	//exhaustive:enforce
	switch item.Kind {
	case state.ItemEndSession:
		return item.Announced && item.Session.Waits.Len == 0 && item.Session.Grants.Len == 0
	case state.ItemEndWait:
		return item.Request.Dropped
	case state.ItemEndGrant:
		return t.state.Grant(item.Grant) == nil
	case state.ItemEndOwner:
		return t.nextGrantOfOwner(item) == nil
	case state.ItemEndTombstone:
		return item.Tombstone.Dropped
	case state.ItemDropTombstones:
		return t.nextTombstoneToDrop(item) == nil
	case state.ItemPendingGrants, state.ItemAdmit, state.ItemNotify:
		return item.Done
	}
	panic("locktable: unknown backlog item kind")
}

// processItem performs one unit of an item's work.
func (t *engine) processItem(ns *state.Namespace, item *state.BacklogItem) {
	if item.Kind != state.ItemPendingGrants {
		t.budget--
	}
	//exhaustive:enforce
	switch item.Kind {
	case state.ItemEndSession:
		switch s := item.Session; {
		case !item.Announced:
			t.state.Store.Touch(item.Header())
			item.Announced = true
			t.emitSessionEnded(s)
		case s.Waits.Len > 0:
			t.finishAborted(s.Waits.First)
		default:
			t.endGrant(t.state.Store.Grants.At(s.Grants.First), s.Ended, s.Detail)
		}
	case state.ItemEndWait:
		t.finishAborted(item.Request)
	case state.ItemEndGrant:
		t.endScheduledGrant(t.state.Grant(item.Grant))
	case state.ItemEndOwner:
		t.endScheduledGrant(t.nextGrantOfOwner(item))
	case state.ItemEndTombstone:
		t.state.DropTombstone(item.Tombstone)
	case state.ItemDropTombstones:
		ts := t.nextTombstoneToDrop(item)
		t.state.Deadlines.Remove(&ts.Timer)
		t.state.DropTombstone(ts)
	case state.ItemPendingGrants:
		t.clearPendingGrants(ns)
	case state.ItemAdmit:
		t.state.Store.Touch(item.Header())
		item.Arrival, item.Done = t.examineDeferred(ns, item.Arrival, true)
	case state.ItemNotify:
		t.state.Store.Touch(item.Header())
		item.Grant, item.Done = t.resumeNotices(ns.Find(item.Name), item.Mode, item.Grant)
	}
	if item.Done {
		delete(t.state.Backlog.Resumable, item.ResumeKey())
	}
}

// endScheduledGrant removes a grant for the backlog. Only the grant of a deadlock victim can still be live.
func (t *engine) endScheduledGrant(g *state.Grant) {
	if !g.IsEnding() {
		t.setEnding(g, lockcmd.VictimReleased, "")
	}
	reason, detail := g.EndReason()
	t.endGrant(g, reason, detail)
}
