package locktable

import (
	"math/bits"
	"sort"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// PermitUsage describes a semaphore. It is zero for a name that is not in use as one (HF-27.8).
type PermitUsage struct {
	Permits uint32
	Taken   uint32 // by holders and tombstones; at most Permits
}

func (l *lock) permitUsage() PermitUsage {
	if s := l.semaphore; s != nil {
		return PermitUsage{Permits: s.permits, Taken: uint32(min(s.taken, int64(s.permits)))}
	}
	return PermitUsage{}
}

// permitWaitersAhead counts the claims for the same permits that are ahead of the entry.
func (qe *queueEntry) permitWaitersAhead() int {
	if qe.take == 0 {
		return 0
	}
	queue := setOf(qe.lock.semaphore.queue)
	qe.lock.ns.t.meter.visit(bits.Len(uint(queue.Len())) * lookupSteps)
	return sort.Search(queue.Len(), func(i int) bool {
		other, _ := queue.GetAt(i)
		return !other.isAheadOf(qe)
	})
}

// appendPermitBlockers extends a blocker list and its total with the holders, tombstones and waiters
// that keep the entry from its permits (HF-27.8).
func (qe *queueEntry) appendPermitBlockers(blockers []lockcmd.Blocker, total int) ([]lockcmd.Blocker, int) {
	l, s, t := qe.lock, qe.lock.semaphore, qe.lock.ns.t
	add := func(b lockcmd.Blocker) (more bool) {
		if len(blockers) < maxBlockers {
			blockers = append(blockers, b)
		}
		return len(blockers) < maxBlockers
	}
	if !s.fits(qe.take) {
		total += mapOf(&s.holders).Len() + mapOf(&s.tombstones).Len()
		mapOf(&s.holders).Scan(func(id lockcmd.GrantID, take uint32) bool {
			o := t.grant(id).owner
			return add(lockcmd.Blocker{Kind: lockcmd.Holder, Name: l.name, Mode: lockcmd.IX, Take: take, Session: o.session.id, Owner: o.key, Grant: id})
		})
		mapOf(&s.tombstones).Scan(func(id lockcmd.GrantID, _ uint32) bool { return add(t.tombstones[id].blocker(l)) })
	}
	setOf(s.queue).Scan(func(other *queueEntry) bool { return other != qe && add(other.blocker()) })
	return blockers, total + qe.permitWaitersAhead()
}

// permitHolder returns the oldest holder of permits if the claim does not fit into the free ones, or
// else nil. l may be nil.
func (l *lock) permitHolder(take uint32) *grant {
	if take == 0 || l == nil || l.semaphore == nil || l.semaphore.fits(take) {
		return nil
	}
	id, _, _ := mapOf(&l.semaphore.holders).Min()
	return l.ns.t.grant(id)
}

// waitingFor is like lock.waitingFor for the requests that wait for g's permits.
func (s *semaphore) waitingFor(g *grant) (requests int, total lockcmd.Millis) {
	if _, holds := mapOf(&s.holders).Get(g.id); !holds || s.first() == nil || s.fits(s.first().take) {
		return 0, 0
	}
	seen, last := 0, lockcmd.Millis(0)
	setOf(s.queue).Reverse(func(qe *queueEntry) bool {
		g.table().meter.add(1)
		last = qe.request.timeBlockedBy(g)
		seen, total = seen+1, total+last
		return seen < maxBlockingScan
	})
	return setOf(s.queue).Len(), total + lockcmd.Millis(setOf(s.queue).Len()-seen)*last
}

// addSemaphore adds all users of a semaphore that has waiters. s may be nil.
func (x *subtable) addSemaphore(s *semaphore) {
	if s == nil || setOf(s.queue).Len() == 0 || !x.visit(s) || !x.spend(mapOf(&s.holders).Len()+mapOf(&s.tombstones).Len()+setOf(s.queue).Len()) {
		return
	}
	for _, id := range mapOf(&s.holders).Keys() {
		x.add(x.t.grant(id))
	}
	for _, id := range mapOf(&s.tombstones).Keys() {
		x.add(x.t.tombstones[id])
	}
	for _, qe := range setOf(s.queue).Items() {
		x.add(qe.request)
	}
}
