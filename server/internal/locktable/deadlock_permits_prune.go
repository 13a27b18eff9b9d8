package locktable

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// A reduction visits every waiter that the suspects can reach, so it runs only if a suspect may be on a cycle that
// passes through a semaphore. The test follows names instead of individual waiters. Like canSkipQueue,
// it does not scan a queue of simple waiters, because they lead only to their lock and its ancestors.

// maxPermitSearches is the number of searches beyond which one reduction is assumed to be cheaper.
const maxPermitSearches = 8

// mayHavePermitDeadlock returns false only if no owner is stuck.
func (ns *namespace) mayHavePermitDeadlock() bool {
	if ns.permitWaits == 0 || setOf(ns.branching).Len() == 0 && len(ns.children) == 0 {
		return false
	}
	searches := 0
	for _, o := range ns.permitSuspects {
		ns.t.meter.visit(1)
		if len(o.requests) == 0 || len(o.requests) == 1 && !o.mayBeWaitedFor() {
			continue
		}
		searches++
		if searches > maxPermitSearches || o.mayBeOnPermitCycle() {
			return true
		}
	}
	return false
}

// hasPermitWaiters reports whether any request waits with a claim for the lock's permits.
func (l *lock) hasPermitWaiters() bool {
	return l.semaphore != nil && setOf(l.semaphore.queue).Len() > 0
}

// permitSearch is the state of mayBeOnPermitCycle.
type permitSearch struct {
	start      *owner
	firstEntry map[*lock]*queueEntry // of start
	owners     []*owner              // marked as visited
	locks      map[*lock]bool
	allWaiters bool // queues of simple waiters are scanned too
	permits    bool // a semaphore with waiters was reached
	cycle      bool // a path may lead back to start
}

func (o *owner) mayBeOnPermitCycle() bool {
	s := permitSearch{start: o, firstEntry: map[*lock]*queueEntry{}, locks: map[*lock]bool{}}
	defer s.unmark()
	for _, r := range o.requests {
		r.ns.t.meter.visit(entrySteps * len(r.entries))
		for i := range r.entries {
			if qe := &r.entries[i]; s.firstEntry[qe.lock] == nil || qe.isAheadOf(s.firstEntry[qe.lock]) {
				s.firstEntry[qe.lock] = qe
			}
		}
	}
	s.addOwner(o)
	for i := 0; i < len(s.owners) && (!s.permits || !s.cycle); i++ {
		for _, r := range s.owners[i].requests {
			s.followRequest(r)
		}
	}
	return s.permits && s.cycle
}

// reachedByPermitSuspects returns the requests of the suspects and of all owners for which they may be
// waiting, directly or indirectly, in the wait order. No other request affects whether these are stuck.
func (ns *namespace) reachedByPermitSuspects() (reached []*request) {
	s := permitSearch{locks: map[*lock]bool{}, allWaiters: true}
	defer s.unmark()
	for _, o := range ns.permitSuspects {
		if len(o.requests) > 0 {
			s.addOwner(o)
		}
	}
	for i := 0; i < len(s.owners); i++ { //nolint:intrange // the loop appends to s.owners
		for _, r := range s.owners[i].requests {
			s.followRequest(r)
			reached = append(reached, r)
		}
	}
	ns.t.meter.visit(entrySteps * len(reached))
	slices.SortFunc(reached, byLabel)
	return reached
}

func (s *permitSearch) unmark() {
	for _, o := range s.owners {
		o.visited = false
	}
}

func (s *permitSearch) addOwner(o *owner) {
	if !o.visited {
		o.visited, s.owners = true, append(s.owners, o)
	}
}

func (s *permitSearch) addHolder(o *owner) {
	s.cycle = s.cycle || o == s.start
	s.addOwner(o)
}

func (s *permitSearch) followRequest(r *request) {
	for i := range r.entries {
		qe := &r.entries[i]
		r.ns.t.meter.visit(1)
		if qe.take == 0 && !qe.isContested() {
			continue
		}
		s.followLock(qe.lock, r)
		lockcmd.Ancestors(qe.lock.name, func(name string) {
			r.ns.t.meter.visit(lookupSteps)
			if l := r.ns.find(name); l.isContested(lockcmd.IX) {
				s.followLock(l, r)
			}
		})
	}
}

// followLock assumes that r waits for all holders of l, and for all waiters there that are ahead of r.
func (s *permitSearch) followLock(l *lock, r *request) {
	l.ns.t.meter.visit(2 * lookupSteps)
	if qe := s.firstEntry[l]; qe != nil && qe.request.label < r.label {
		s.cycle = true
	}
	if s.locks[l] {
		return
	}
	s.locks[l], s.permits = true, s.permits || l.hasPermitWaiters()
	l.visitWaitingHolders(lockcmd.X, nil, s.addHolder)
	for _, g := range l.parentsOfWaiters() {
		for child := range l.ns.childrenOf(g.id) {
			s.addHolder(child.owner)
		}
	}
	for qe := l.first; qe != nil && (s.allWaiters || l.simple < l.queued); qe = qe.next {
		l.ns.t.meter.visit(1)
		s.addOwner(qe.request.owner)
	}
}
