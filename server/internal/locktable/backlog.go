package locktable

import (
	"container/heap"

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

// backlog has a queue for each namespace that has items. It merges them by the turns of their first items.
type backlog struct {
	byNamespace map[string]*backlogQueue
	queues      backlogHeap
	resumable   map[resumeKey]*backlogItem // see resumeLater
	changed     map[string]bool            // the namespaces whose queues were used in this batch
	lastServed  string                     // the namespace of the last item that this batch processed
}

// backlogQueue is a double-ended queue of items, sorted by seq.
type backlogQueue struct {
	items []*backlogItem
	head  int
	pos   int // in backlog.queues
}

func (q *backlogQueue) first() *backlogItem { return q.items[q.head] }

func (q *backlogQueue) pushFront(item *backlogItem) {
	if q.head == 0 {
		q.head = 1 + len(q.items)/2
		q.items = append(make([]*backlogItem, q.head, q.head+len(q.items)), q.items...)
	}
	q.head--
	q.items[q.head] = item
}

// backlogHeap implements heap.Interface.
type backlogHeap []*backlogQueue

func (h backlogHeap) Len() int           { return len(h) }
func (h backlogHeap) Less(i, j int) bool { return h[i].first().turn < h[j].first().turn }

func (h backlogHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].pos, h[j].pos = i, j
}

func (h *backlogHeap) Push(x any) {
	q := x.(*backlogQueue)
	q.pos, *h = len(*h), append(*h, q)
}

func (h *backlogHeap) Pop() any {
	last := len(*h) - 1
	(*h)[last], *h = nil, (*h)[:last]
	return nil
}

// enqueueBacklog appends an item to the backlog.
func (t *Table) enqueueBacklog(ns *namespace, item *backlogItem) {
	t.globals.backSeq++
	item.namespace, item.seq, item.turn = ns.name, t.globals.backSeq, t.globals.backSeq
	if item.kind == itemEndSession {
		item.session = t.sessions[item.sessionID]
		item.session.endItem = item
	}
	t.attachItem(item)
}

// attachItem stores an item at the front or the back of its namespace's queue, according to its seq.
func (t *Table) attachItem(item *backlogItem) {
	b := &t.backlog
	switch q := b.byNamespace[item.namespace]; {
	case q == nil:
		q = &backlogQueue{items: []*backlogItem{item}}
		b.byNamespace[item.namespace] = q
		heap.Push(&b.queues, q)
	case item.seq < q.first().seq:
		q.pushFront(item)
		heap.Fix(&b.queues, q.pos)
	default:
		q.items = append(q.items, item)
	}
	b.changed[item.namespace] = true
	t.meter.add(entitySteps)
	t.store.add(item)
}

// popBacklog deletes the first item. Its successor in the namespace inherits its turn, so that moving a
// namespace to the back has to change only one item.
func (t *Table) popBacklog() {
	b := &t.backlog
	q := b.queues[0]
	item := q.first()
	if q.head+1 == len(q.items) {
		heap.Pop(&b.queues)
		delete(b.byNamespace, item.namespace)
	} else {
		q.items[q.head] = nil
		q.head++
		if next := q.first(); next.turn < item.turn {
			t.store.touch(next.header())
			next.turn = item.turn
		}
		heap.Fix(&b.queues, 0)
	}
	if q.head > len(q.items)/2 {
		q.items, q.head = append([]*backlogItem(nil), q.items[q.head:]...), 0
	}
	b.changed[item.namespace] = true
	t.meter.add(entrySteps)
	t.store.drop(item)
}

// finishBacklog ends the backlog's work for this batch.
func (t *Table) finishBacklog() {
	b := &t.backlog
	if q := b.byNamespace[b.lastServed]; q != nil && !t.isV0() {
		t.globals.backSeq++
		t.store.touch(q.first().header())
		q.first().turn = t.globals.backSeq
		heap.Fix(&b.queues, q.pos)
	}
	b.lastServed = ""
	if len(b.changed) == 0 {
		return
	}
	for name := range b.changed {
		if ns := t.namespaces[name]; ns != nil {
			ns.resetWakeups()
		}
	}
	b.changed = map[string]bool{}
}

// deferGrants records that a namespace still has to be served. A namespace has at most one
// such item pending. If front is true, the item goes to the head of the backlog.
func (t *Table) deferGrants(ns *namespace, front bool) {
	t.backlog.changed[ns.name] = true
	if ns.pendingGrants != nil && !front {
		return
	}
	t.clearPendingGrants(ns)
	item := &backlogItem{kind: itemPendingGrants}
	ns.pendingGrants = item
	if !front {
		t.enqueueBacklog(ns, item)
		return
	}
	t.globals.frontSeq--
	item.namespace, item.seq, item.turn = ns.name, t.globals.frontSeq, t.globals.frontSeq
	t.attachItem(item)
}

// clearPendingGrants marks the namespace's deferred grants as done.
func (t *Table) clearPendingGrants(ns *namespace) {
	if item := ns.pendingGrants; item != nil {
		t.store.touch(item.header())
		item.done, ns.pendingGrants = true, nil
	}
}

// resumeKey identifies a scan that has run out of steps.
type resumeKey struct {
	kind            backlogKind
	namespace, name string
	mode            lockcmd.Mode
}

func (item *backlogItem) resumeKey() resumeKey {
	return resumeKey{item.kind, item.namespace, item.name, item.mode}
}

// resumeLater continues a scan from the backlog. The item's arrival or grant is its cursor.
func (t *Table) resumeLater(ns *namespace, item *backlogItem) {
	t.enqueueBacklog(ns, item)
	t.backlog.resumable[item.resumeKey()] = item
}

// restartScan moves the cursor of a pending scan back to the start, and reports whether there is one.
func (t *Table) restartScan(key resumeKey) bool {
	item := t.backlog.resumable[key]
	if item != nil {
		t.store.touch(item.header())
		item.arrival, item.grant = lockcmd.Index{}, 0
	}
	return item != nil
}

// drainBacklog processes the backlog until the batch's budget is spent. After each unit of work it
// grants the waiters that became grantable.
func (t *Table) drainBacklog() {
	for t.hasBacklog() && t.hasBacklogSteps() {
		item := t.backlog.queues[0].first()
		if t.isItemDone(item) {
			t.backlogWork(t.popBacklog)
			continue
		}
		if t.budget <= 0 {
			return
		}
		t.backlog.lastServed, t.backlog.changed[item.namespace] = item.namespace, true
		ns := t.ensureNamespace(item.namespace)
		t.startSearch()
		t.backlogWork(func() { t.processItem(ns, item) })
		if t.grantWaiters(ns) {
			t.deferGrants(ns, true)
		}
		ns.removeIfEmpty()
	}
}

// isItemDone reports whether an item has no work left.
func (t *Table) isItemDone(item *backlogItem) bool {
	//exhaustive:enforce
	switch item.kind {
	case itemEndSession:
		return item.announced && item.session.waits.Len == 0 && item.session.grants.Len == 0
	case itemEndWait:
		return item.request.dropped
	case itemEndGrant:
		return t.grant(item.grant) == nil
	case itemEndOwner:
		return t.nextGrantOfOwner(item) == nil
	case itemEndTombstone:
		return item.tombstone.dropped
	case itemDropTombstones:
		return t.nextTombstoneToDrop(item) == nil
	case itemPendingGrants, itemAdmit, itemNotify:
		return item.done
	}
	panic("locktable: unknown backlog item kind")
}

// processItem performs one unit of an item's work.
func (t *Table) processItem(ns *namespace, item *backlogItem) {
	if item.kind != itemPendingGrants {
		t.budget--
	}
	//exhaustive:enforce
	switch item.kind {
	case itemEndSession:
		switch s := item.session; {
		case !item.announced:
			t.store.touch(item.header())
			item.announced = true
			t.emitSessionEnded(s)
		case s.waits.Len > 0:
			t.finishAborted(s.waits.First)
		default:
			t.endGrant(t.store.grants.At(s.grants.First), s.ended, s.detail)
		}
	case itemEndWait:
		t.finishAborted(item.request)
	case itemEndGrant:
		t.endScheduledGrant(t.grant(item.grant))
	case itemEndOwner:
		t.endScheduledGrant(t.nextGrantOfOwner(item))
	case itemEndTombstone:
		t.dropTombstone(item.tombstone)
	case itemDropTombstones:
		ts := t.nextTombstoneToDrop(item)
		t.deadlines.remove(&ts.timer)
		t.dropTombstone(ts)
	case itemPendingGrants:
		t.clearPendingGrants(ns)
	case itemAdmit:
		t.store.touch(item.header())
		item.arrival, item.done = t.examineDeferred(ns, item.arrival, true)
	case itemNotify:
		t.store.touch(item.header())
		item.grant, item.done = t.resumeNotices(ns.find(item.name), item.mode, item.grant)
	}
	if item.done {
		delete(t.backlog.resumable, item.resumeKey())
	}
}

// endScheduledGrant removes a grant for the backlog. Only the grant of a deadlock victim can still be live.
func (t *Table) endScheduledGrant(g *grant) {
	if !g.isEnding() {
		t.setEnding(g, lockcmd.VictimReleased, "")
	}
	reason, detail := g.endReason()
	t.endGrant(g, reason, detail)
}

// hasBacklog reports whether deferred work remains.
func (t *Table) hasBacklog() bool { return len(t.backlog.queues) > 0 }
