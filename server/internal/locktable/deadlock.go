package locktable

import (
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/waitgraph"
)

// Deadlocks (HF-8). Before a batch there is no cycle, so one can only have closed through an owner that was touched since.

const (
	reportsKept = 1000 // resolved deadlocks (HF-8.5)
	stepsShown  = 100  // of a cycle
)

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
	for g := range o.eachGrant() {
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

// touch notes that a cycle through an owner may have closed (HF-8.2). None goes through one that does not wait.
func (sp *space) touch(o *owner) {
	if len(o.requests) == 0 {
		return
	}
	sp.fan.Spokes = nil
	if !o.touched {
		o.touched = true
		sp.touched = append(sp.touched, o)
	}
	if !sp.listed {
		sp.listed = true
		sp.t.touched = append(sp.t.touched, sp)
	}
}

// resolveRest resolves the deadlocks that the rise has closed where the backlog did not come, for
// want of room: after no index does the graph hold a cycle (HF-8.2).
func (t *Table) resolveRest() {
	spaces := slices.DeleteFunc(t.touched, func(sp *space) bool {
		sp.listed = false
		return len(sp.touched) == 0
	})
	t.touched = nil
	slices.SortFunc(spaces, func(a, b *space) int { return strings.Compare(a.name, b.name) })
	for _, sp := range spaces {
		if t.resolve(sp) {
			t.settleCommand(sp)
		}
	}
}
