package deadlock

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// A reduction visits every waiter that the suspects can reach, so it runs only if a suspect may be on a cycle that
// passes through a semaphore. The test follows names instead of individual waiters. Like canSkipQueue,
// it does not scan a queue of simple waiters, because they lead only to their lock and its ancestors.

// maxPermitSearches is the number of searches beyond which one reduction is assumed to be cheaper.
const maxPermitSearches = 8

// mayHavePermitDeadlock returns false only if no owner is stuck.
func mayHavePermitDeadlock(ns *state.Namespace) bool {
	if ns.PermitWaits == 0 || ns.Branching.Len() == 0 && len(ns.Children) == 0 {
		return false
	}
	searches := 0
	for _, o := range ns.PermitSuspects {
		ns.State.Meter.Visit(1)
		if len(o.Requests) == 0 || len(o.Requests) == 1 && !mayBeWaitedFor(o) {
			continue
		}
		searches++
		if searches > maxPermitSearches || mayBeOnPermitCycle(o) {
			return true
		}
	}
	return false
}

// permitSearch is the state of mayBeOnPermitCycle.
type permitSearch struct {
	start      *state.Owner
	firstEntry map[*state.Lock]*state.QueueEntry // of start
	owners     []*state.Owner                    // marked as visited
	locks      map[*state.Lock]bool
	allWaiters bool // queues of simple waiters are scanned too
	permits    bool // a semaphore with waiters was reached
	cycle      bool // a path may lead back to start
}

func mayBeOnPermitCycle(o *state.Owner) bool {
	s := permitSearch{start: o, firstEntry: map[*state.Lock]*state.QueueEntry{}, locks: map[*state.Lock]bool{}}
	defer s.unmark()
	for _, r := range o.Requests {
		r.NS.State.Meter.Visit(state.EntrySteps * len(r.Entries))
		for i := range r.Entries {
			if qe := &r.Entries[i]; s.firstEntry[qe.Lock] == nil || qe.IsAheadOf(s.firstEntry[qe.Lock]) {
				s.firstEntry[qe.Lock] = qe
			}
		}
	}
	s.addOwner(o)
	for i := 0; i < len(s.owners) && (!s.permits || !s.cycle); i++ {
		for _, r := range s.owners[i].Requests {
			s.followRequest(r)
		}
	}
	return s.permits && s.cycle
}

// reachedByPermitSuspects returns the requests of the suspects and of all owners for which they may be
// waiting, directly or indirectly, in the wait order. No other request affects whether these are stuck.
func reachedByPermitSuspects(ns *state.Namespace) (reached []*state.Request) {
	s := permitSearch{locks: map[*state.Lock]bool{}, allWaiters: true}
	defer s.unmark()
	for _, o := range ns.PermitSuspects {
		if len(o.Requests) > 0 {
			s.addOwner(o)
		}
	}
	for i := 0; i < len(s.owners); i++ { //nolint:intrange // the loop appends to s.owners
		for _, r := range s.owners[i].Requests {
			s.followRequest(r)
			reached = append(reached, r)
		}
	}
	ns.State.Meter.Visit(state.EntrySteps * len(reached))
	slices.SortFunc(reached, byLabel)
	return reached
}

func (s *permitSearch) unmark() {
	for _, o := range s.owners {
		o.Visited = false
	}
}

func (s *permitSearch) addOwner(o *state.Owner) {
	if !o.Visited {
		o.Visited, s.owners = true, append(s.owners, o)
	}
}

func (s *permitSearch) addHolder(o *state.Owner) {
	s.cycle = s.cycle || o == s.start
	s.addOwner(o)
}

func (s *permitSearch) followRequest(r *state.Request) {
	for i := range r.Entries {
		qe := &r.Entries[i]
		r.NS.State.Meter.Visit(1)
		if qe.Take == 0 && !conflict.IsContested(qe) {
			continue
		}
		s.followLock(qe.Lock, r)
		lockcmd.Ancestors(qe.Lock.Name, func(name string) {
			r.NS.State.Meter.Visit(state.LookupSteps)
			if l := r.NS.Find(name); conflict.IsModeContested(l, lockcmd.IX) {
				s.followLock(l, r)
			}
		})
	}
}

// followLock assumes that r waits for all holders of l, and for all waiters there that are ahead of r.
func (s *permitSearch) followLock(l *state.Lock, r *state.Request) {
	l.NS.State.Meter.Visit(2 * state.LookupSteps)
	if qe := s.firstEntry[l]; qe != nil && qe.Request.Label < r.Label {
		s.cycle = true
	}
	if s.locks[l] {
		return
	}
	s.locks[l], s.permits = true, s.permits || l.HasPermitWaiters()
	l.VisitWaitingHolders(lockcmd.X, nil, s.addHolder)
	for _, g := range parentsOfWaiters(l) {
		for child := range l.NS.ChildrenOf(g.ID) {
			s.addHolder(child.Owner)
		}
	}
	for qe := l.First; qe != nil && (s.allWaiters || l.Simple < l.Queued); qe = qe.Next {
		l.NS.State.Meter.Visit(1)
		s.addOwner(qe.Request.Owner)
	}
}
