package locktable

import (
	"cmp"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/waitgraph"
)

// Deadlocks (HF-8). Before a batch there is no cycle, so one can only have closed through an owner that was touched since.

const (
	reportsKept = 1000 // resolved deadlocks (HF-8.5)
	stepsShown  = 100  // of a cycle
)

// isWaitedFor tells whether somebody may wait for an owner: if nobody does, no search is needed
// (HF-8.6). It looks for its grants among the newest of its session, no longer than a search of its queues would take.
func (o *owner) isWaitedFor() bool {
	looks := 64
	for _, r := range o.requests {
		if r.parentHasWaiters() {
			return true
		}
		for i := range r.places {
			if next := r.places[i].next; next != nil && next.request.owner != o { // else its next wait has them behind it
				return true
			}
			looks += r.places[i].lock.queued
		}
	}
	grants := &o.session.space.t.es.grants
	n := cmp.Or(o.grants.sole(), o.session.grants.last)
	for left := o.grants.count(); left > 0 && n != 0; looks-- {
		g := grants.at(n)
		if n = g.links.prev; looks == 0 {
			return true
		}
		if g.owner != o.self {
			continue
		}
		left--
		for h := range g.eachHold() {
			if l := g.table().lockOf(h); l.waiting.against(h.mode) > 0 || l.overlapped && l.queued > 0 {
				return true
			}
		}
	}
	return false
}

// isBehindAllJunctions tells whether an owner is no junction, and stands behind all waits of those. Then it is on no cycle: only those
// behind it wait for it, and only those further behind for them. So a wait with a priority needs no search, as long as nobody holds and waits.
// It looks no longer than a search of its queues would take.
func (o *owner) isBehindAllJunctions() bool {
	if o.among != 0 || o.session.space.hasNesting() {
		return false
	}
	looks := 0
	for p := range o.contested {
		looks += p.lock.queued
	}
	for _, junction := range o.session.space.junctions {
		for _, r := range junction.requests {
			if looks--; looks < 0 || r.label > o.requests[0].label {
				return false
			}
		}
	}
	return true
}

// addsEdges tells whether a new waiter may be behind somebody who waits, or ahead of somebody. If not, it closes no cycle, and
// the other waits of its owner need not be gone through.
func (r *request) addsEdges() (adds bool) {
	adds = r.space.hasNesting()
	for i := 0; i < len(r.places) && !adds; i++ {
		switch p := &r.places[i]; {
		case !p.isContested():
		case p.next != nil:
			return true
		case p.prev != nil && p.prev.request.owner == r.owner && p.prev.mode == p.mode: // that wait has the same edges
		default:
			if first := p.lock.firstAgainst(p.mode, &p.lock.firstOf); first != nil && first.isAheadOf(p) && !p.mayPassOver() {
				return true
			}
			p.lock.holdersAgainst(p.mode, r.owner, func(*owner) { adds = true })
		}
	}
	return adds
}

// resolve resolves one cycle, and tells whether there was one (HF-8.2).
func (t *Table) resolve(sp *space) bool {
	if len(sp.touched) == 0 {
		return false
	}
	cycle := sp.fan.next()
	if cycle == nil {
		cycle = t.findCycle(sp)
	}
	if cycle == nil {
		return false
	}
	bearers := bearersOf(cycle)
	steps := stepsOf(bearers)
	if !t.turn(sp, cycle, steps) {
		t.abort(sp, bearers, steps)
	}
	return true
}

// fan is shortest cycles that differ in one owner, as when one asks for a table whose rows are held by thousands who wait for it.
// As long as no cycle comes, those that are left are the shortest still, and nobody needs to search for each.
type fan waitgraph.Fan[*owner]

// next gives the least of them that is still a cycle, nil if none is.
func (f *fan) next() []*owner {
	for ; len(f.Spokes) > 0; f.Spokes = f.Spokes[1:] {
		f.Cycle[f.At] = f.Spokes[0]
		if isCycle(f.Cycle) {
			least := slices.Index(f.Cycle, slices.MinFunc(f.Cycle, (*owner).compare))
			return slices.Concat(f.Cycle[least:], f.Cycle[:least])
		}
	}
	*f = fan{}
	return nil
}

func isCycle(owners []*owner) bool {
	for i, o := range owners {
		if !o.pointsAt(owners[(i+1)%len(owners)]) {
			return false
		}
	}
	return true
}

// findCycle gives the cycle that is to be resolved first. If there is none, nobody counts as touched any more.
func (t *Table) findCycle(sp *space) []*owner {
	through := slices.DeleteFunc(sp.touched, func(o *owner) bool {
		o.touched = false
		return len(o.requests) == 0 || !o.isWaitedFor() || o.isBehindAllJunctions()
	})
	shortest, needed := t.search.Shortest(through)
	for _, o := range needed {
		o.touched = true
	}
	clear(through)
	sp.touched, sp.fan = append(through[:0], needed...), fan(shortest)
	return shortest.Cycle
}

// bearer is a wait that makes an edge of a cycle, and the first name at which it does.
type bearer struct {
	*request
	at *place
}

// bearersOf gives for each edge of a cycle its bearer, the worst if there are several.
func bearersOf(cycle []*owner) []bearer {
	bearers := make([]bearer, len(cycle))
	for i, o := range cycle {
		next := cycle[(i+1)%len(cycle)]
		for _, r := range o.requests {
			if bearers[i].request != nil && !r.worse(bearers[i].request) {
				continue
			}
			if p := r.pointsAt(next); p != nil {
				bearers[i] = bearer{r, p}
			}
		}
	}
	return bearers
}

// pointsAt gives the first place at which a request waits for an owner, nil if it does not (HF-8.1).
func (r *request) pointsAt(o *owner) *place {
	for i := range r.places {
		p := &r.places[i]
		if !p.isContested() {
			continue
		}
		if p.hasHardEdgeTo(o) {
			return p
		}
		for range p.behind(o) {
			return p
		}
	}
	return nil
}

// conflictsAt tells whether a waiter conflicts with a place of another on that place's name.
func (r *request) conflictsAt(p *place) bool {
	q := r.placeAt(p.lock)
	return q != nil && q.conflicts(p)
}

func (o *owner) pointsAt(p *owner) bool {
	for _, r := range o.requests {
		if r.pointsAt(p) != nil {
			return true
		}
	}
	return false
}

// worse tells whether r is the victim rather than s: lowest priority, then latest arrival.
func (r *request) worse(s *request) bool {
	if r.priority != s.priority {
		return r.priority < s.priority
	}
	return s.arrival.before(r.arrival)
}

// stepsOf spells out a cycle, and of one that was made to be long its beginning.
func stepsOf(bearers []bearer) []CycleStep {
	steps := make([]CycleStep, min(len(bearers), stepsShown))
	for i, b := range bearers[:len(steps)] {
		steps[i] = CycleStep{
			Session: b.session.id, Owner: b.owner.key, Request: b.id, Arrival: b.arrival,
			Name: b.at.lock.name, Mode: b.at.mode,
		}
	}
	return steps
}

// abort ends the wait of exactly one request that bears an edge of the cycle (HF-8.3, HF-8.4).
func (t *Table) abort(sp *space, bearers []bearer, steps []CycleStep) {
	victim := bearers[0].request
	for _, b := range bearers {
		if b.worse(victim) {
			victim = b.request
		}
	}
	t.report(sp, steps, victim.arrival)
	o := victim.owner
	t.decide(victim, DeadlockVictim, NotEnded, "")
	t.finish(victim, Result{Outcome: DeadlockVictim, Cycle: steps})
	if victim.onDeadlock == ReleaseOwner {
		t.releaseOwner(o)
		t.releaseParents(victim)
	}
}

// releaseOwner ends all waits of a victim's owner at once, and decides the end of its grants
// (HF-8.4).
func (t *Table) releaseOwner(o *owner) {
	for _, r := range slices.Clone(o.requests) {
		t.decide(r, Cancelled, VictimReleased, "")
		t.conclude(r)
	}
	for g := range o.session.eachGrantOf(o.key) {
		if !g.isEnding() {
			t.condemn(g, VictimReleased, "")
		}
	}
}

// report keeps a resolved deadlock for those who ask (HF-8.5).
func (t *Table) report(sp *space, steps []CycleStep, victim Index) {
	d := &report{namespace: sp.name, at: t.at, time: t.g.time, cycle: steps, victim: victim}
	if t.reports.len() > 0 {
		d.seq = t.reports.all()[t.reports.len()-1].seq + 1
	}
	t.reports.push(d)
	t.es.add(d)
	if t.reports.len() > reportsKept {
		t.es.drop(t.reports.pop())
	}
	t.emit(Event{Kind: EventDeadlock, Namespace: sp.name, Cycle: steps, Victim: victim})
}
