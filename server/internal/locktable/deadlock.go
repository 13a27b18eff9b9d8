package locktable

import (
	"cmp"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/waitgraph"
)

// Deadlocks (HF-8). The graph is not stored: an owner's edges follow from its waits. Before a batch
// there is no cycle, so one can only have closed through an owner that was touched since.

const (
	reportsKept = 1000 // resolved deadlocks (HF-8.5)
	stepsShown  = 100  // of a cycle
)

// widely visits owners that o waits for, enough of them to reach all the others through these (HF-8.6). A waiter ahead
// that has the same mode stands for all that it waits for: so no queue has many more edges than waiters, but more owners may be
// reached than truly are. Plain waiters who are on no shortest cycle are left out.
func widely(o *owner, visit func(*owner)) {
	for _, r := range o.requests {
		for i := range r.places {
			if p := &r.places[i]; p.isContested() {
				p.waitsFor(visit)
			}
		}
	}
}

func (o *owner) searchPlace() *uint32 { return &o.place }

// isContested tells whether a place may have edges, from it or to it. A thousand that wait below a name have none there.
func (p *place) isContested() bool {
	return !p.satisfied && (p.mode == X || p.lock.isContested(p.mode))
}

// isContested tells whether anybody holds or wants a name against a mode.
func (l *lock) isContested(m Mode) bool { return l.waiting.against(m)+l.owners.against(m) > 0 }

func (p *place) waitsFor(visit func(*owner)) {
	if p.mayPassOver() || !p.waitersAgainst(visit) {
		p.lock.holdersAgainst(p.mode, p.request.owner, visit)
	}
}

// holdersAgainst visits the owners but o that hold the name against a mode, as far as they wait
// themselves: nobody else can be on a cycle.
func (l *lock) holdersAgainst(mode Mode, o *owner, visit func(*owner)) {
	if l.owners.against(mode) == 0 {
		return
	}
	if l.holders() > l.space.order.size {
		for r := l.space.order.first; r != nil; r = r.order.next {
			if w := r.owner; w != o && !compatible[mode][l.coverOf(w)] {
				visit(w)
			}
		}
		return
	}
	for h := range l.eachHold() {
		if w := l.space.t.ownerOf(h); w != o && len(w.requests) > 0 && !compatible[mode][l.coverOf(w)] {
			visit(w)
		}
	}
}

// manyHolders are worth being visited only for the first who waits for them in a mode.
const manyHolders = 16

// waitersAgainst visits the owners of conflicting waiters ahead. Behind one that waits for X the
// rest can be reached through it, and so can the holders: then all is done for this place. An owner that
// waits a thousand times for one thing has the same ahead of it each time, and what its wait before has
// ahead is visited for that one.
func (p *place) waitersAgainst(visit func(*owner)) (all bool) {
	if p.prev == nil {
		return false
	}
	if l := p.lock; p.mode != X && l.owners.against(p.mode) < manyHolders {
		if first := l.firstAgainst(p.mode); first == nil || !first.isAheadOf(p) {
			return false
		}
	}
	for q := p.prev; q != nil; q = q.prev {
		if q.request.owner == p.request.owner && q.mode == p.mode {
			return true
		}
		alike := q.mode == p.mode && !q.satisfied
		if alike || q.conflicts(p) {
			visit(q.request.owner)
			if alike || q.mode == X {
				return true
			}
		}
	}
	return false
}

// isWaitedFor tells whether somebody may wait for an owner: if nobody does, no search is needed
// (HF-8.6). It looks for its grants among the newest of its session, no longer than a search of its queues would take.
func (o *owner) isWaitedFor() bool {
	looks := 64
	for _, r := range o.requests {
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
			if g.table().lockOf(h).waiting.against(h.mode) > 0 {
				return true
			}
		}
	}
	return false
}

// addsEdges tells whether a new waiter may be behind somebody who waits, or ahead of somebody. If not, it closes no cycle, and
// the other waits of its owner need not be gone through.
func (r *request) addsEdges() (adds bool) {
	for i := range r.places {
		if p := &r.places[i]; p.isContested() {
			adds = adds || p.next != nil
			p.waitsFor(func(*owner) { adds = true })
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
type fan struct {
	cycle  []*owner
	at     int      // where they differ
	spokes []*owner // who stands there, the least first
}

// next gives the least of them that is still a cycle, nil if none is.
func (f *fan) next() []*owner {
	for ; len(f.spokes) > 0; f.spokes = f.spokes[1:] {
		f.cycle[f.at] = f.spokes[0]
		if !slices.Contains(bearersOf(f.cycle), bearer{}) {
			least := slices.Index(f.cycle, slices.MinFunc(f.cycle, (*owner).compare))
			return slices.Concat(f.cycle[least:], f.cycle[:least])
		}
	}
	*f = fan{}
	return nil
}

// findCycle gives the cycle that is to be resolved first. If there is none, nobody counts as touched any more.
func (t *Table) findCycle(sp *space) []*owner {
	var nodes []*owner
	on := map[*owner]bool{} // those of them that were touched
	touched := sp.touched[:0]
	for _, o := range sp.touched {
		if !on[o] {
			if len(o.requests) == 0 || !o.isWaitedFor() {
				o.touched = false
				continue
			}
			component := t.cycles.Component(o, widely, (*owner).searchPlace)
			if component == nil {
				o.touched = false
				continue
			}
			for _, n := range component {
				if n.touched {
					on[n] = true
				}
			}
			nodes = append(nodes, component...) // nobody is in two
		}
		touched = append(touched, o)
	}
	clear(sp.touched[len(touched):])
	sp.touched = touched
	if len(nodes) == 0 {
		return nil
	}
	cycle := t.shortestCycle(sp, nodes)
	if cycle == nil { // there only seemed to be one
		for _, o := range touched {
			o.touched = false
		}
		sp.touched = nil
	}
	return cycle
}

// shortestCycle gives the cycle among some owners that is to be resolved first, nil if there is none. Each goes through one that was touched.
func (t *Table) shortestCycle(sp *space, nodes []*owner) []*owner {
	slices.SortFunc(nodes, (*owner).compare)
	places := make([]*place, 0, 2*len(nodes))
	for i, o := range nodes {
		o.place = uint32(i + 1)
		for _, r := range o.requests {
			for i := range r.places {
				if p := &r.places[i]; p.isContested() {
					places = append(places, p)
				}
			}
		}
	}
	slices.SortFunc(places, func(p, q *place) int {
		if p.lock != q.lock {
			return cmp.Compare(p.lock.self, q.lock.self)
		}
		return cmp.Compare(p.request.label, q.request.label)
	})
	t.graph.Reset(len(nodes))
	for len(places) > 0 {
		n := 1
		for n < len(places) && places[n].lock == places[0].lock {
			n++
		}
		drawQueue(&t.graph, places[:n])
		places = places[n:]
	}
	through := make([]int32, len(sp.touched))
	for i, o := range sp.touched {
		through[i] = o.node()
	}
	for _, o := range nodes {
		o.place = 0
	}
	owners := func(numbers []int32) []*owner {
		all := slices.Grow([]*owner(nil), len(numbers))
		for _, n := range numbers {
			all = append(all, nodes[n])
		}
		return all
	}
	cycle := t.graph.Shortest(through)
	if spokes := t.graph.Spokes(); spokes != nil {
		sp.fan = fan{owners(cycle), slices.Index(cycle, spokes[0]), owners(spokes)}
	}
	return owners(cycle)
}

// node is the number of an owner in the graph that is being drawn, -1 if it is not there.
func (o *owner) node() int32 { return int32(o.place) - 1 }

// drawQueue draws the edges of some waiters of a lock, which are in order (HF-8.1).
func drawQueue(g *waitgraph.Graph, queue []*place) {
	var drawn [modeCount]bool
	for _, first := range queue {
		mode := first.mode
		if drawn[mode] {
			continue
		}
		drawn[mode] = true
		against := g.Group() // all who are in the way of a waiter of this mode so far
		first.lock.holdersAgainst(mode, nil, func(o *owner) {
			if o.node() >= 0 {
				g.Edge(against, o.node())
			}
		})
		for i, p := range queue {
			if p.mode == mode {
				g.Edge(p.request.owner.node(), against)
			}
			if !compatible[mode][p.mode] && i < len(queue)-1 {
				before := against
				against = g.Group()
				g.Edge(against, before)
				g.Edge(against, p.request.owner.node())
			}
		}
	}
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
		if !compatible[p.mode][p.lock.coverOf(o)] {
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

func (r *request) conflictsWith(w *request) bool {
	for i := range w.places {
		if r.conflictsAt(&w.places[i]) {
			return true
		}
	}
	return false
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
