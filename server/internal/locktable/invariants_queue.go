package locktable

import (
	"fmt"
	"slices"
)

// checkAlike: the waiters of each mode are linked in the order of the queue.
func (l *crowd) checkAlike() error {
	next, last := l.firstOf, [modeCount]*place{}
	for p := l.first; p != nil; p = p.next {
		if next[p.mode] != p || p.prevAlike != last[p.mode] {
			return fmt.Errorf("the place of %s is not among those of its mode", p.request.arrival)
		}
		next[p.mode], last[p.mode] = p.nextAlike, p
	}
	if next != [modeCount]*place{} || last != l.lastOf || l.searched != 0 {
		return fmt.Errorf("other waiters are the last of their modes, or a search has not ended")
	}
	return nil
}

// checkOrder: one order, the same on every name; nobody waits past a limit or could be granted
// unless grants are owed (HF-4.3, HF-4.4, HF-4.7).
func (t *Table) checkOrder() error {
	waits := 0
	for _, sp := range t.spacesByName() {
		var ahead Index
		label := uint64(0)
		for r := sp.order.first; r != nil; r = r.order.next {
			waits++
			switch {
			case r.ahead != ahead:
				return fmt.Errorf("waiter %s says it stands behind %s, it stands behind %s", r.arrival, r.ahead, ahead)
			case r.label <= label:
				return fmt.Errorf("waiter %s: labels do not rise", r.arrival)
			case !r.inOrder() || !r.session.alive() || r.until <= t.g.time:
				return fmt.Errorf("waiter %s should have left", r.arrival)
			case r.atLimit != (len(r.passers) >= t.tuning.PassLimit):
				return fmt.Errorf("waiter %s was passed %d times, at its limit: %v", r.arrival, len(r.passers), r.atLimit)
			case r.isGrantable() && !t.hasBacklog():
				return fmt.Errorf("waiter %s is grantable and waits", r.arrival)
			case slices.ContainsFunc(sp.marks, r.belies):
				return fmt.Errorf("waiter %s stands behind the mark of its rank", r.arrival)
			case (r.owner.grants != 0 || len(r.owner.requests) > 1) && (r.owner.among == 0 || sp.junctions[r.owner.among-1] != r.owner):
				return fmt.Errorf("the owner of waiter %s is not among the junctions", r.arrival)
			case !slices.Contains(r.owner.requests, r):
				return fmt.Errorf("waiter %s is not with its owner", r.arrival)
			}
			ahead, label = r.arrival, r.label
		}
		if slices.ContainsFunc(sp.junctions, func(o *owner) bool { return len(o.requests) == 0 }) {
			return fmt.Errorf("an owner that does not wait is among the junctions")
		}
		if len(sp.full) > 0 {
			return fmt.Errorf("waiters at their limit were not moved")
		}
	}
	if waits != t.waits {
		return fmt.Errorf("%d wait, %d are counted", waits, t.waits)
	}
	return nil
}

// eachEdge visits all owners that a waiter points at, leaving out none (HF-8.1).
func (r *request) eachEdge(visit func(*owner)) {
	for i := range r.places {
		p, t := &r.places[i], r.space.t
		for h := range p.blockers(p.blockingHolds()) {
			if g := t.grantOf(h); !g.isEnding() {
				visit(g.owner)
				for _, child := range r.space.children[g.id] {
					if child.owner != r.owner {
						visit(child.owner)
					}
				}
			}
		}
		for q := range p.conflictsAhead() {
			visit(q.request.owner)
		}
	}
}

// checkGraph: after no index does the wait-for graph hold a cycle (HF-8.2). Owners nobody of whom
// waits are taken away again and again; on a cycle somebody is left.
func (t *Table) checkGraph() error {
	for _, sp := range t.spacesByName() {
		left := map[*owner][]*owner{}
		for r := sp.order.first; r != nil; r = r.order.next {
			r.eachEdge(func(o *owner) { left[r.owner] = append(left[r.owner], o) })
			if left[r.owner] == nil {
				left[r.owner] = []*owner{}
			}
		}
		for shrunk := true; shrunk; {
			shrunk = false
			for o, edges := range left {
				if !slices.ContainsFunc(edges, func(p *owner) bool { _, waits := left[p]; return waits }) {
					delete(left, o)
					shrunk = true
				}
			}
		}
		if len(left) > 0 {
			return fmt.Errorf("the wait-for graph of %s holds a cycle among %d owners", sp.name, len(left))
		}
	}
	return nil
}

// checkTimers: the heap is one, and everything that time can end is in it.
func (t *Table) checkTimers() error {
	for i, d := range t.deadlines {
		if d.pos != i+1 || i > 0 && d.before(t.deadlines[(i-1)/4]) {
			return fmt.Errorf("heap of deadlines at %d", i)
		}
	}
	want := t.waits
	for _, s := range t.sessions {
		if s.alive() {
			want++
		}
	}
	grants := t.grantsByID()
	for _, g := range grants {
		if g.ending == NotEnded && g.leaseEnd > 0 {
			want++
		}
		if g.ending == NotEnded && g.maxHoldEnd() > 0 {
			want++
		}
	}
	for _, h := range t.tombstones {
		if !h.passed {
			want++
		}
	}
	// A grant of a session that has ended may have timers until it goes.
	for _, d := range t.deadlines {
		if d.kind == leaseTimer || d.kind == maxHoldTimer {
			if g := t.grant(GrantID(d.id.Entry)); g == nil {
				return fmt.Errorf("timer of a grant that is gone")
			}
		}
	}
	for _, g := range grants {
		if g.timers != nil && g.ending == NotEnded && !g.session().alive() {
			for i := range g.timers {
				if g.timers[i].pos == 0 && g.timers[i].at != 0 {
					want-- // it passed after its session
				}
			}
		}
	}
	if len(t.deadlines) != want {
		return fmt.Errorf("%d deadlines, %d things that time can end", len(t.deadlines), want)
	}
	return nil
}
