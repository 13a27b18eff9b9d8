package locktable

import (
	"cmp"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Semaphores (HF-27).
//
// A claim for permits is an IX claim with a count. Its mode goes through the ordinary grant rule,
// which makes permit holders compatible with each other, but not with S or X on the name or on an
// ancestor. The count adds two conditions: enough permits must be free, and no other claim for them
// may be ahead in the queue. For example, with 3 permits:
//
//	lock   holders    queue
//	pool   A 1, B 1   C 2, D 1
//
// One permit is free, but D may not take it, because a stream of small requests could then starve C.
// When A releases its permit, C is granted and D waits for B or C.
//
// Invariant: only the first waiter can be grantable, so it alone is woken when the state changes.

// semaphore is the derived state of a name on which a grant, tombstone or waiter claims permits. Its
// lock stays inflated for as long as it exists.
type semaphore struct {
	permits uint32
	// taken is the sum of holders and tombstones. It exceeds permits only if a recovery has left
	// tombstones for waiters (HF-23.2).
	taken      int64
	imposed    int64             // the part of taken that belongs to imposed tombstones
	holders    sortedMap[uint32] // includes ending grants
	tombstones sortedMap[uint32]
	queue      *sortedSet[*queueEntry] // the lock's entries that take permits
	waiters    int                     // the length of queue, plus the suspended entries that want permits
}

// resolvePermits returns a copy of the claims in which every claim for permits has the size of its
// semaphore. If a claim does not fit that size, it rejects the command and returns nil (HF-27.2).
func (t *Table) resolvePermits(ns *namespace, named []lockcmd.Claim) []lockcmd.Claim {
	named = slices.Clone(named)
	for i, c := range named {
		if !c.TakesPermits() {
			continue
		}
		size := cmp.Or(t.admission.Policy.Lock(ns.name, c.Name).Permits, c.Permits)
		if l := ns.find(c.Name); size != 0 && l != nil && l.semaphore != nil {
			size = l.semaphore.permits
		}
		if c.Take > size || c.Permits != 0 && c.Permits != size {
			t.reject(lockcmd.PermitsMismatch)
			t.result.Name, t.result.Limit = c.Name, size
			return nil
		}
		named[i].Permits = size
	}
	return named
}

// ensureSemaphore returns the lock's semaphore, and creates it with the given size if necessary.
func (l *lock) ensureSemaphore(permits uint32) *semaphore {
	if l.semaphore == nil {
		l.inflate()
		l.semaphore = &semaphore{
			permits: permits,
			queue:   newSortedSet((*queueEntry).isAheadOf),
		}
	}
	return l.semaphore
}

// removeUnusedSemaphore deletes the lock's semaphore unless it is in use, and reports whether it did.
func (l *lock) removeUnusedSemaphore() bool {
	if s := l.semaphore; s.taken > 0 || s.waiters > 0 {
		return false
	}
	l.semaphore = nil
	return true
}

// addHolder records the permits of a grant. The next waiter may fit into the rest.
func (s *semaphore) addHolder(g *grant, take uint32) {
	mapOf(&s.holders).Set(g.id, take)
	s.taken += int64(take)
	s.wakeFirst()
}

// removeHolder returns the permits of a grant, if it has any.
func (s *semaphore) removeHolder(g *grant) {
	if take, ok := mapOf(&s.holders).Delete(g.id); ok {
		g.session().tenant.chargeBytes(-semaphoreSize)
		s.taken -= int64(take)
		s.wakeFirst()
	}
}

func (s *semaphore) addTombstone(id lockcmd.GrantID, take uint32) {
	mapOf(&s.tombstones).Set(id, take)
	s.taken += int64(take)
}

func (s *semaphore) removeTombstone(id lockcmd.GrantID) {
	take, _ := mapOf(&s.tombstones).Delete(id)
	s.taken -= int64(take)
	s.wakeFirst()
}

func (s *semaphore) fits(take uint32) bool { return s.taken+int64(take) <= int64(s.permits) }

// first returns the first waiter for permits, or nil.
func (s *semaphore) first() *queueEntry {
	qe, _ := setOf(s.queue).Min()
	return qe
}

func (s *semaphore) wakeFirst() { s.wake(s.first()) }

// wakeSuccessor wakes the waiter that becomes the first when qe leaves its position.
func (s *semaphore) wakeSuccessor(qe *queueEntry) {
	if s.first() == qe {
		second, _ := setOf(s.queue).GetAt(1)
		s.wake(second)
	}
}

func (s *semaphore) wake(qe *queueEntry) {
	if qe != nil && s.fits(qe.take) {
		ns := qe.request.ns
		ns.wokenRequests = append(ns.wokenRequests, qe.request)
	}
}

// lacksPermits reports whether a claim for permits has to wait for them (HF-27.3).
func (qe *queueEntry) lacksPermits() bool {
	s := qe.lock.semaphore
	return !s.fits(qe.take) || s.first() != qe
}

// isContended reports whether a new claim for take permits would wait, or meet a waiter.
func (s *semaphore) isContended(take uint32) bool { return !s.fits(take) || setOf(s.queue).Len() > 0 }

// oldestOvertaken returns the earliest arrival among oldest, which may be nil, and the waiters for
// permits that qe has overtaken. until is as in countOvertakes.
func (s *semaphore) oldestOvertaken(qe *queueEntry, until, oldest *request) *request {
	setOf(s.queue).Ascend(qe, func(other *queueEntry) bool {
		w := other.request
		w.ns.t.meter.visit(1)
		if until != nil && w.label >= until.label {
			return false
		}
		if w.arrival.Before(cmp.Or(oldest, qe.request).arrival) {
			oldest = w
		}
		return true
	})
	return oldest
}

// claimOf returns a grant's claim on the lock in the given mode, with any permits that it holds there.
func (l *lock) claimOf(g *grant, mode lockcmd.Mode) lockcmd.Claim {
	c := lockcmd.Claim{Name: l.name, Mode: mode}
	if l.semaphore != nil {
		l.semaphore.describe(g, &c)
	}
	return c
}

func (s *semaphore) describe(g *grant, c *lockcmd.Claim) {
	if take, ok := mapOf(&s.holders).Get(g.id); ok {
		c.Permits, c.Take = s.permits, take
	}
}

// claim returns the claim for which the entry waits.
func (qe *queueEntry) claim() lockcmd.Claim {
	c := lockcmd.Claim{Name: qe.lock.name, Mode: qe.wanted}
	if qe.wantedTake > 0 {
		c.Permits, c.Take = qe.lock.semaphore.permits, qe.wantedTake
	}
	return c
}
