package locktable

// The backlog bounds the work of one Apply (HF-2.3a). An expiry takes effect immediately, but
// removing the grants and waits, emitting events and granting the next waiters are deferred to this
// queue. Each batch performs up to Tuning.BatchWork units of that work, oldest first.
//
// For example, when a session with 3,000 grants expires, all of them become unusable in that batch.
// They are removed over three batches, and keep excluding other owners until then.

// backlog is a double-ended queue of items, sorted by seq.
type backlog struct {
	items []*backlogItem
	head  int
}

func (b *backlog) all() []*backlogItem { return b.items[b.head:] }

func (b *backlog) pushFront(item *backlogItem) {
	if b.head == 0 {
		b.items = append([]*backlogItem{item}, b.items...)
		return
	}
	b.head--
	b.items[b.head] = item
}

func (b *backlog) pop() {
	b.items[b.head] = nil
	b.head++
	if b.head == len(b.items) {
		b.items, b.head = b.items[:0], 0
	}
}

// enqueueBacklog appends an item to the backlog.
func (t *Table) enqueueBacklog(item *backlogItem) {
	t.globals.backSeq++
	item.seq = t.globals.backSeq
	if item.kind == itemEndSession {
		item.session = t.sessions[item.sessionID]
		item.session.endItem = item
	}
	t.backlog.items = append(t.backlog.items, item)
	t.store.add(item)
}

// deferGrants records that a namespace still has grantable waiters. A namespace has at most one
// such item pending. If front is true, the item goes to the head of the backlog.
func (t *Table) deferGrants(ns *namespace, front bool) {
	if ns.pendingGrants != nil && !front {
		return
	}
	t.clearPendingGrants(ns)
	item := &backlogItem{kind: itemPendingGrants, namespace: ns.name}
	ns.pendingGrants = item
	if !front {
		t.enqueueBacklog(item)
		return
	}
	t.globals.frontSeq--
	item.seq = t.globals.frontSeq
	t.backlog.pushFront(item)
	t.store.add(item)
}

// clearPendingGrants marks the namespace's deferred grants as done.
func (t *Table) clearPendingGrants(ns *namespace) {
	if item := ns.pendingGrants; item != nil {
		t.store.touch(item.header())
		item.done, ns.pendingGrants = true, nil
	}
}

// drainBacklog processes the backlog until the batch's budget is spent. After each unit of work it
// grants the waiters that became grantable.
func (t *Table) drainBacklog() {
	for len(t.backlog.all()) > 0 {
		item := t.backlog.all()[0]
		if t.isItemDone(item) {
			t.backlog.pop()
			t.store.drop(item)
			continue
		}
		if t.budget <= 0 {
			return
		}
		ns := t.processItem(item)
		if t.grantWaiters(ns) {
			t.deferGrants(ns, true)
		}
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
	case itemEndTombstone:
		return item.tombstone.dropped
	case itemPendingGrants:
		return item.done
	}
	panic("locktable: unknown backlog item kind")
}

// processItem performs one unit of an item's work and returns the affected namespace.
func (t *Table) processItem(item *backlogItem) *namespace {
	//exhaustive:enforce
	switch item.kind {
	case itemEndSession:
		t.budget--
		s := item.session
		switch {
		case !item.announced:
			t.store.touch(item.header())
			item.announced = true
			t.emitSessionEnded(s)
		case s.waits.Len > 0:
			t.finishAborted(s.waits.First)
		default:
			t.endGrant(t.store.grants.At(s.grants.First), s.ended, s.detail)
		}
		return s.ns
	case itemEndWait:
		t.budget--
		t.finishAborted(item.request)
		return item.request.ns
	case itemEndGrant:
		t.budget--
		g := t.grant(item.grant)
		ns := g.session().ns
		t.endGrant(g, g.ending, g.detail)
		return ns
	case itemEndTombstone:
		t.budget--
		t.dropTombstone(item.tombstone)
		return item.tombstone.ns
	case itemPendingGrants:
		ns := t.ensureNamespace(item.namespace)
		t.clearPendingGrants(ns)
		return ns
	}
	panic("locktable: unknown backlog item kind")
}

// hasBacklog reports whether deferred work remains.
func (t *Table) hasBacklog() bool { return len(t.backlog.all()) > 0 }
