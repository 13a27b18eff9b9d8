package invariant

import (
	"fmt"
	"maps"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/deadlock"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// checkModeLists verifies that the per-mode lists agree with the queue.
func checkModeLists(l *state.Contention) error {
	next, last := l.FirstOf, [lockcmd.ModeCount]*state.QueueEntry{}
	for qe := l.First; qe != nil; qe = qe.Next {
		if next[qe.Mode] != qe || qe.PrevInMode != last[qe.Mode] {
			return fmt.Errorf("waiter %s is misplaced in its per-mode list", qe.Request.Arrival)
		}
		next[qe.Mode], last[qe.Mode] = qe.NextInMode, qe
	}
	if next != [lockcmd.ModeCount]*state.QueueEntry{} || last != l.LastOf || l.ScanPos != 0 {
		return fmt.Errorf("a per-mode list has the wrong tail, or search state was not reset")
	}
	return nil
}

// checkOrder verifies the wait order, and that no waiter is expired or needlessly left waiting
// (HF-4.3, HF-4.4, HF-4.7).
func checkOrder(st *state.State) error {
	waits := 0
	for _, ns := range st.NamespacesByName() {
		var ahead lockcmd.Index
		var size state.SharedCount
		label, branching := uint64(0), map[*state.Owner]bool{}
		for r := ns.Order.First; r != nil; r = r.Order.Next {
			waits++
			switch {
			case r.Predecessor != ahead:
				return fmt.Errorf("waiter %s has predecessor %s, want %s", r.Arrival, r.Predecessor, ahead)
			case r.Label <= label:
				return fmt.Errorf("waiter %s: labels are not increasing", r.Arrival)
			case !r.IsQueued() || !r.Session.Alive() || r.Deadline <= st.Globals.Time && !st.HasDueTimer():
				return fmt.Errorf("waiter %s should have been dequeued", r.Arrival)
			case r.Starved != (len(r.Overtakers) >= st.Tuning.PassLimit):
				return fmt.Errorf("waiter %s was overtaken %d times, but starved is %v", r.Arrival, len(r.Overtakers), r.Starved)
			case conflict.Grantable(r) && st.Backlog.ByNamespace[ns.Name] == nil:
				return fmt.Errorf("waiter %s is grantable but still queued", r.Arrival)
			case conflict.EntryBlockedByParent(r) != nil:
				return fmt.Errorf("waiter %s is blocked by an enclosing grant", r.Arrival)
			case slices.ContainsFunc(ns.RankHints, r.Violates):
				return fmt.Errorf("waiter %s violates a rank hint", r.Arrival)
			case r.Owner.IsBranching != (r.Owner.Grants.Len != 0 || len(r.Owner.Requests) > 1):
				return fmt.Errorf("owner of waiter %s has isBranching=%v", r.Arrival, r.Owner.IsBranching)
			case r.Owner.Visited:
				return fmt.Errorf("a search has left the owner of waiter %s marked", r.Arrival)
			case !slices.Contains(r.Owner.Requests, r):
				return fmt.Errorf("waiter %s is not listed by its owner", r.Arrival)
			}
			ahead, label = r.Arrival, r.Label
			size.Add(r.Session.Principal, r.Size())
			if r.Owner.IsBranching {
				branching[r.Owner] = true
			}
		}
		if listed := ns.Branching.Items(); len(listed) != len(branching) || slices.ContainsFunc(listed, func(o *state.Owner) bool { return !branching[o] }) {
			return fmt.Errorf("the %d branching owners of namespace %s are not listed", len(branching), ns.Name)
		}
		if size.Total != ns.QueueSize.Total || !maps.Equal(size.ByPrincipal, ns.QueueSize.ByPrincipal) {
			return fmt.Errorf("the queue size of namespace %s is %v, want %v", ns.Name, ns.QueueSize, size)
		}
		if err := checkCaches(ns); err != nil {
			return err
		}
		if len(ns.Starving) > 0 {
			return fmt.Errorf("starving waiters were not promoted")
		}
	}
	if waits != st.WaiterCount {
		return fmt.Errorf("found %d waiters, but the count is %d", waits, st.WaiterCount)
	}
	return nil
}

// checkCaches verifies that the pending work of a namespace is what Restore would rebuild. Otherwise the
// replicas would count different steps (HF-12.1).
func checkCaches(ns *state.Namespace) error {
	var sweep *state.Request
	if ns.State.Backlog.ByNamespace[ns.Name] != nil {
		sweep = ns.Order.First
	}
	if ns.Sweep != sweep || len(ns.WokenLocks)+len(ns.WokenRequests) > 0 {
		return fmt.Errorf("the wakeups of namespace %s were not reset", ns.Name)
	}
	if len(ns.Suspects)+len(ns.PermitSuspects)+len(ns.Cycles.Alternatives) > 0 || ns.IsSuspect || ns.Declarations.Changed {
		return fmt.Errorf("namespace %s has a pending search", ns.Name)
	}
	return nil
}

// eachEdge visits every owner that r waits for, without pruning (HF-8.1).
func eachEdge(r *state.Request, visit func(*state.Owner)) {
	for i := range r.Entries {
		qe, st := &r.Entries[i], r.NS.State
		for h := range conflict.EachBlockingHold(qe, conflict.BlockingHolds(qe)) {
			if g := st.GrantOf(h); !g.IsEnding() {
				visit(g.Owner)
				for child := range r.NS.ChildrenOf(g.ID) {
					if child.Owner != r.Owner {
						visit(child.Owner)
					}
				}
			}
		}
		for q := range qe.ConflictsAhead() {
			visit(q.Request.Owner)
		}
	}
}

// checkGraph verifies that the wait-for graph is acyclic (HF-8.2). It repeatedly removes owners
// without edges to the remaining ones, which empties the graph unless there is a cycle.
func checkGraph(st *state.State) error {
	for _, ns := range st.NamespacesByName() {
		remaining := map[*state.Owner][]*state.Owner{}
		for r := ns.Order.First; r != nil; r = r.Order.Next {
			eachEdge(r, func(o *state.Owner) { remaining[r.Owner] = append(remaining[r.Owner], o) })
			if remaining[r.Owner] == nil {
				remaining[r.Owner] = []*state.Owner{}
			}
		}
		for shrunk := true; shrunk; {
			shrunk = false
			for o, edges := range remaining {
				if !slices.ContainsFunc(edges, func(other *state.Owner) bool { _, waits := remaining[other]; return waits }) {
					delete(remaining, o)
					shrunk = true
				}
			}
		}
		if len(remaining) > 0 {
			return fmt.Errorf("wait-for graph of namespace %s has a cycle among %d owners", ns.Name, len(remaining))
		}
	}
	return nil
}

// checkTimers verifies the heap order and that every deadline has a timer.
func checkTimers(st *state.State) error {
	for i, d := range st.Deadlines {
		if d.Pos != i+1 || i > 0 && d.Before(st.Deadlines[(i-1)/4]) {
			return fmt.Errorf("timer heap is invalid at index %d", i)
		}
	}
	want := st.WaiterCount
	for _, s := range st.Sessions {
		if s.Alive() {
			want++
		}
	}
	grants := st.GrantsByID()
	for _, g := range grants {
		if g.Ending == lockcmd.NotEnded && g.LeaseEnd > 0 {
			want++
		}
		if g.Ending == lockcmd.NotEnded && g.FinalDeadline() > 0 {
			want++
		}
	}
	for _, ts := range st.Tombstones {
		if !ts.Expired {
			want++
		}
	}
	// The grants of an ended session keep their timers until the backlog removes them.
	for _, d := range st.Deadlines {
		if d.Kind == state.LeaseTimer || d.Kind == state.MaxHoldTimer {
			if g := st.Grant(lockcmd.GrantID(d.ID.Entry)); g == nil {
				return fmt.Errorf("an ended grant still has a timer")
			}
		}
	}
	if len(st.Deadlines) != want {
		return fmt.Errorf("heap has %d timers, want %d", len(st.Deadlines), want)
	}
	return nil
}

// checkSemaphores verifies the counts of every semaphore, and that no owner is stuck (HF-27.3, HF-27.6).
func checkSemaphores(st *state.State) error {
	for _, ns := range st.NamespacesByName() {
		waits := 0
		for l := range ns.Names.Ascend("", "") {
			if l.Semaphore == nil {
				continue
			}
			if err := checkSemaphore(l); err != nil {
				return fmt.Errorf("semaphore %s: %w", l.Name, err)
			}
			waits += l.Semaphore.Queue.Len()
		}
		if waits != ns.PermitWaits {
			return fmt.Errorf("found %d claims that wait for permits, but the count is %d", waits, ns.PermitWaits)
		}
		if stuck := deadlock.StuckInOrder(deadlock.Waiters(ns)); len(stuck) > 0 {
			return fmt.Errorf("the owner of waiter %s can never finish", stuck[0].Arrival)
		}
	}
	return nil
}

func checkSemaphore(l *state.Lock) error {
	s := l.Semaphore
	var held, delayed int64
	var claims []lockcmd.Claim
	var queue []*state.QueueEntry
	for h := range l.EachHold() {
		held += int64(l.ClaimOf(l.NS.State.GrantOf(h), h.Mode).Take)
	}
	for ts := range l.EachTombstone() {
		at, _ := lockcmd.FindClaim(ts.Claims, l.Name)
		claims, delayed = append(claims, ts.Claims[at]), delayed+int64(ts.Claims[at].Take)
	}
	for qe := l.First; qe != nil; qe = qe.Next {
		if at, _ := lockcmd.FindClaim(qe.Request.Named, l.Name); qe.Take > 0 {
			claims, queue = append(claims, qe.Request.Named[at]), append(queue, qe)
		}
	}
	st := l.NS.State
	mayHaveShrunk := st.Policy != nil && st.Globals.Version >= lockcmd.Version4
	switch resize := st.Admission.Policy.Resize(l.NS.Name, l.Name); {
	case resize != 0 && resize != s.Permits:
		return fmt.Errorf("the size is %d, but the policy imposes %d", s.Permits, resize)
	case slices.ContainsFunc(queue, func(qe *state.QueueEntry) bool { return qe.Take > s.Permits }):
		return fmt.Errorf("a waiter takes more than %d permits", s.Permits)
	case held > int64(s.Permits) && !mayHaveShrunk:
		return fmt.Errorf("%d of %d permits are held", held, s.Permits)
	case held+delayed != s.Taken:
		return fmt.Errorf("%d permits are taken, but the count is %d", held+delayed, s.Taken)
	case slices.ContainsFunc(claims, func(c lockcmd.Claim) bool { return c.TakesPermits() && c.Permits != s.Permits }):
		return fmt.Errorf("claims %v disagree with the size %d", claims, s.Permits)
	case !slices.Equal(queue, s.Queue.Items()):
		return fmt.Errorf("the queue for permits differs from that of the lock")
	case s.Taken == 0 && s.Waiters == 0:
		return fmt.Errorf("it is unused, but was not removed")
	}
	return checkSlots(l)
}

// checkSlots checks that no holder shares a slot, and that the index has exactly the taken slots (HF-27.10).
func checkSlots(l *state.Lock) error {
	users := map[uint32]int{}
	for ts := range l.EachTombstone() {
		at, _ := lockcmd.FindClaim(ts.Claims, l.Name)
		c := ts.Claims[at]
		if c.HasUnknownSlots() && c.Take != c.Permits {
			return fmt.Errorf("the slots of tombstone %d are unknown, but it leaves permits free", ts.Grant)
		}
		for _, slot := range c.Slots.List() {
			users[slot]++
		}
	}
	for h := range l.EachHold() {
		c := l.ClaimOf(l.NS.State.GrantOf(h), h.Mode)
		if c.Numbered && (c.Slots.Len() != int(c.Take) || !slices.IsSorted(c.Slots.List())) {
			return fmt.Errorf("a holder has the malformed claim %v", c)
		}
		for _, slot := range c.Slots.List() {
			users[slot]++
			if users[slot] > 1 {
				return fmt.Errorf("slot %d is taken twice", slot)
			}
		}
	}
	for slot, n := range users {
		if got := l.Semaphore.Slots.Users(slot); got != n {
			return fmt.Errorf("slot %d has %d users, but the count is %d", slot, n, got)
		}
	}
	if got := l.Semaphore.Slots.Len(); got != len(users) {
		return fmt.Errorf("%d slots are taken, but the count is %d", len(users), got)
	}
	return nil
}
