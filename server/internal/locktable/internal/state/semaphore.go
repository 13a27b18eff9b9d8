package state

import (
	"github.com/tidwall/btree"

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

// Semaphore is the derived state of a name on which a grant, tombstone or waiter claims permits. Its
// lock stays inflated for as long as it exists.
type Semaphore struct {
	Permits uint32
	// Taken is the sum of holders and tombstones. It exceeds permits only if a recovery has left
	// tombstones for waiters (HF-23.2), or if the semaphore has shrunk (HF-27.11).
	Taken      int64
	Imposed    int64                              // the part of taken that belongs to imposed tombstones
	Holders    btree.Map[lockcmd.GrantID, uint32] // includes ending grants
	Tombstones btree.Map[lockcmd.GrantID, uint32]
	Queue      *btree.BTreeG[*QueueEntry] // the lock's entries that take permits
	Waiters    int                        // the length of queue, plus the suspended entries that want permits

	Slots   SlotSet
	slotsOf map[lockcmd.GrantID]lockcmd.Slots // of the holders with a numbered claim
}

// ensureSemaphore returns the lock's semaphore, and creates it with the given size if necessary.
func (l *Lock) ensureSemaphore(permits uint32) *Semaphore {
	if l.Semaphore == nil {
		l.inflate()
		l.Semaphore = &Semaphore{
			Permits: permits,
			Queue:   newSortedSet((*QueueEntry).IsAheadOf),
		}
	}
	return l.Semaphore
}

// RemoveUnusedSemaphore deletes the lock's semaphore unless it is in use, and reports whether it did.
func (l *Lock) RemoveUnusedSemaphore() bool {
	if s := l.Semaphore; s.Taken > 0 || s.Waiters > 0 {
		return false
	}
	l.Semaphore = nil
	return true
}

// addHolder records the permits of a grant. The next waiter may fit into the rest.
func (s *Semaphore) addHolder(g *Grant, c lockcmd.Claim) {
	s.Holders.Set(g.ID, c.Take)
	s.Taken += int64(c.Take)
	if c.Numbered {
		if s.slotsOf == nil {
			s.slotsOf = map[lockcmd.GrantID]lockcmd.Slots{}
		}
		s.slotsOf[g.ID] = c.Slots
		s.countSlots(g, c.Slots, +1)
	}
	s.wakeFirst()
}

// RemoveHolder returns the permits of a grant, if it has any.
func (s *Semaphore) RemoveHolder(g *Grant) {
	if take, ok := s.Holders.Delete(g.ID); ok {
		g.Session().Tenant.ChargeBytes(-semaphoreSize)
		s.Taken -= int64(take)
		s.countSlots(g, s.slotsOf[g.ID], -1)
		delete(s.slotsOf, g.ID)
		s.wakeFirst()
	}
}

func (s *Semaphore) countSlots(g *Grant, slots lockcmd.Slots, n int32) {
	g.State().Meter.Add(LookupSteps * slots.Len())
	g.Session().Tenant.ChargeBytes(int64(n) * SlotSize * int64(slots.Len()))
	s.Slots.count(slots, n)
}

func (s *Semaphore) addTombstone(id lockcmd.GrantID, c lockcmd.Claim) {
	s.Tombstones.Set(id, c.Take)
	s.Taken += int64(c.Take)
	s.Slots.count(c.Slots, +1)
}

func (s *Semaphore) removeTombstone(id lockcmd.GrantID, c lockcmd.Claim) {
	s.Tombstones.Delete(id)
	s.Taken -= int64(c.Take)
	s.Slots.count(c.Slots, -1)
	s.wakeFirst()
}

func (s *Semaphore) Fits(take uint32) bool { return s.Taken+int64(take) <= int64(s.Permits) }

// First returns the first waiter for permits, or nil.
func (s *Semaphore) First() *QueueEntry {
	qe, _ := s.Queue.Min()
	return qe
}

func (s *Semaphore) wakeFirst() { s.wake(s.First()) }

// wakeSuccessor wakes the waiter that becomes the first when qe leaves its position.
func (s *Semaphore) wakeSuccessor(qe *QueueEntry) {
	if s.First() == qe {
		second, _ := s.Queue.GetAt(1)
		s.wake(second)
	}
}

func (s *Semaphore) wake(qe *QueueEntry) {
	if qe != nil && s.Fits(qe.Take) {
		ns := qe.Request.NS
		ns.WokenRequests = append(ns.WokenRequests, qe.Request)
	}
}

// IsContended reports whether a new claim for take permits would wait, or meet a waiter.
func (s *Semaphore) IsContended(take uint32) bool { return !s.Fits(take) || s.Queue.Len() > 0 }

// ClaimOf returns a grant's claim on the lock in the given mode, with any permits that it holds there.
func (l *Lock) ClaimOf(g *Grant, mode lockcmd.Mode) lockcmd.Claim {
	c := lockcmd.Claim{Name: l.Name, Mode: mode}
	if l.Semaphore != nil {
		l.Semaphore.describe(g, &c)
	}
	return c
}

func (s *Semaphore) describe(g *Grant, c *lockcmd.Claim) {
	if take, ok := s.Holders.Get(g.ID); ok {
		c.Permits, c.Take = s.Permits, take
		c.Slots, c.Numbered = s.slotsOf[g.ID]
	}
}

// Claim returns the claim for which the entry waits.
func (qe *QueueEntry) Claim() lockcmd.Claim {
	c := lockcmd.Claim{Name: qe.Lock.Name, Mode: qe.Wanted}
	if qe.WantedTake > 0 {
		c.Permits, c.Take = qe.Lock.Semaphore.Permits, qe.WantedTake
	}
	return c
}

// HasPermitWaiters reports whether any request waits with a claim for the lock's permits.
func (l *Lock) HasPermitWaiters() bool {
	return l.Semaphore != nil && l.Semaphore.Queue.Len() > 0
}
