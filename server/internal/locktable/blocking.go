package locktable

import (
	"cmp"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// maxBlockingScan bounds the holds or waiters of one lock that are examined to describe an event.
const maxBlockingScan = 32

func (g *grant) holder(named []lockcmd.Claim) lockcmd.GrantHolder {
	s := g.session()
	return lockcmd.GrantHolder{
		Grant: g.id, Claims: named, Principal: s.principal, Session: s.id, SessionMetadata: s.metadata,
		Owner: g.owner.key, Metadata: g.Metadata, Held: g.table().globals.time - g.grantedAt,
	}
}

// blockingGrant returns a grant that blocks r's claim on l, or nil. It examines only the oldest holds
// and the newest one. r need not be queued any more.
func (l *lock) blockingGrant(r *request, mode lockcmd.Mode) *grant {
	if l == nil || l.conflictingHolds(mode) == 0 {
		return nil
	}
	t := l.ns.t
	for n, seen := l.firstHold(), 1; n != 0; seen++ {
		h := t.holds.At(n)
		t.meter.add(1)
		if g := t.grantOf(h); !mode.Compatible(h.mode) && !r.isRelatedTo(g) {
			return g
		}
		n = h.links.Next
		if n != 0 && seen == maxBlockingScan {
			n = l.holds.Last
		}
	}
	return nil
}

// isRelatedTo is like ignores, but also works for a request that has left the queue.
func (r *request) isRelatedTo(g *grant) bool {
	return r.enters(g.id) || g.session() == r.session && g.owner.key == r.ownerKey
}

// firstBlockingGrant returns a grant that blocks a queued request and the contested lock, or nil.
func (r *request) firstBlockingGrant() (*grant, *lock) {
	for i := range r.entries {
		qe := &r.entries[i]
		if g := cmp.Or(qe.lock.blockingGrant(r, qe.mode), qe.lock.permitHolder(qe.take)); g != nil {
			return g, qe.lock
		}
	}
	return nil, nil
}

// timeBlockedBy returns the part of r's wait during which g was held.
func (r *request) timeBlockedBy(g *grant) lockcmd.Millis {
	return g.table().globals.time - max(r.arrivedAt, g.grantedAt)
}

func (t *Table) newBlocking(r *request, g *grant, l *lock) *lockcmd.Blocking {
	return &lockcmd.Blocking{Name: l.name, Holder: g.holder(t.allocClaims(g.namedClaims)), Requests: 1, Time: r.timeBlockedBy(g)}
}

// describeQueued returns Event.Blocking and Event.QueueLength for a request that starts to wait.
func (t *Table) describeQueued(r *request) (_ *lockcmd.Blocking, queueLength int) {
	if g, l := r.firstBlockingGrant(); g != nil {
		return t.newBlocking(r, g, l), l.queued
	}
	for i := range r.entries {
		if qe := &r.entries[i]; qe.isBlocked(nil) {
			return nil, qe.lock.queued
		}
	}
	return nil, 1
}

// blockingOfFinished returns Event.Blocking for a request that has left the queue.
func (t *Table) blockingOfFinished(r *request, outcome lockcmd.Outcome) *lockcmd.Blocking {
	if outcome == lockcmd.Granted {
		return nil
	}
	t.meter.add(entrySteps * lockcmd.Segments(r.named))
	var buf [8]lockcmd.Claim
	for _, c := range lockcmd.ExpandClaims(buf[:0], r.named) {
		l := r.session.ns.find(c.Name)
		if g := cmp.Or(l.blockingGrant(r, c.Mode), l.permitHolder(c.Take)); g != nil {
			return t.newBlocking(r, g, l)
		}
	}
	return nil
}

// blockingOfEnding returns Event.Blocking for a grant that is about to drop its holds. Of several
// locks with waiters, it reports the one with the most waiting time.
func (t *Table) blockingOfEnding(g *grant, named []lockcmd.Claim) (worst *lockcmd.Blocking) {
	if t.waiterCount == 0 {
		return nil
	}
	for h := range g.eachHold() {
		l := t.lockOf(h)
		if requests, time := l.waitingFor(g, h.mode); requests > 0 && (worst == nil || time > worst.Time) {
			worst = &lockcmd.Blocking{Name: l.name, Holder: g.holder(named), Requests: requests, Time: time}
		}
	}
	return worst
}

// waitingFor estimates how many requests wait for g's hold on l, and for how long they have done so
// in total. It scans from the back of the queue until it finds a request that is older than the
// grant, and assumes that those ahead have waited as long as the last one that it examined.
func (l *lock) waitingFor(g *grant, held lockcmd.Mode) (requests int, total lockcmd.Millis) {
	if l.semaphore != nil {
		requests, total = l.semaphore.waitingFor(g)
	}
	for m := range lockcmd.ModeCount {
		if held.Compatible(m) {
			continue
		}
		rest, last := int(l.waiting[m]), lockcmd.Millis(0)
		for qe, seen := l.lastOf[m], 0; rest > 0 && seen < maxBlockingScan; qe, seen = qe.prevInMode, seen+1 {
			l.ns.t.meter.add(1)
			if qe.satisfied {
				continue
			}
			rest--
			if qe.request.isRelatedTo(g) {
				continue
			}
			last = qe.request.timeBlockedBy(g)
			requests, total = requests+1, total+last
			if qe.request.arrivedAt <= g.grantedAt {
				break
			}
		}
		requests, total = requests+rest, total+lockcmd.Millis(rest)*last
	}
	return requests, total
}
