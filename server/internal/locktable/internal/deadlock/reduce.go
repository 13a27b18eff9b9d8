package deadlock

import (
	"cmp"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Graph reduction (HF-27.6).
//
// A reduction plays out the best case for a set of waiting requests: an owner finishes as soon as all
// of its requests are granted, and then releases everything. Owners without a request in the set have
// already finished. The owners that remain are stuck. The table is not modified.
//
// Each event of that future is a milestone that counts its missing prerequisites, as in a topological
// sort. Waiters with the same blockers share a milestone, so a queue costs linear time.

// milestone is an event that occurs once all of its prerequisites have occurred.
type milestone struct {
	missing    int
	dependents []*milestone
	action     func() // may be nil
}

func (m *milestone) requires(prerequisite *milestone) {
	m.missing++
	prerequisite.dependents = append(prerequisite.dependents, m)
}

// party is an owner that has a request in the reduction.
type party struct {
	owner     *state.Owner
	finished  *milestone
	obstacles []obstacle // in the order of reduction.requests, then by name
}

// obstacle is a claim that has to wait for the grants of unfinished parties, wherever it is queued.
type obstacle struct {
	entry   *state.QueueEntry
	holders *holderSet
	demand  *demand // nil for a conflict of modes, in which all holders must finish
}

// holderSet lists the parties that keep some grants held: their owners and those of their children.
type holderSet struct {
	parties  []*party
	finished *milestone // all parties have finished
}

// conflictingHolders are the unfinished holders of a lock that conflict with one mode.
type conflictingHolders struct {
	owners   []*party
	parents  []*state.Grant
	all      *holderSet // owners, and the children of parents
	includes map[*party]bool
}

// permitPool is a semaphore during a reduction.
type permitPool struct {
	free    int64
	holders holderSet
	byOwner map[*state.Owner]*demand // totals
	demands []*demand                // not yet served, in the order in which they will be
}

// demand is a number of permits that a request or an owner waits for.
type demand struct {
	take int64
	met  *milestone // waits for a call to reduction.serve
}

type reduction struct {
	meter     *state.Meter
	requests  []*state.Request
	parties   map[*state.Owner]*party
	children  map[lockcmd.GrantID][]*party
	conflicts map[state.ConflictSet]*conflictingHolders
	pools     map[*state.Semaphore]*permitPool
	ordered   bool         // requests are granted in the wait order
	agenda    []*milestone // each element stands for one prerequisite that has occurred
}

// StuckInOrder returns the requests of the owners that cannot finish under the grant rule. requests must
// be in the wait order, and include all that they wait for.
func StuckInOrder(requests []*state.Request) []*state.Request {
	x := newReduction(requests)
	x.ordered = true
	granted, turns := make(map[*state.Request]*milestone, len(requests)), map[*state.QueueEntry]*milestone{}
	for _, r := range requests {
		granted[r] = x.newMilestone()
		x.parties[r.Owner].finished.requires(granted[r])
		for i := range r.Entries {
			qe := &r.Entries[i]
			if !qe.Satisfied && conflict.IsContested(qe) {
				turns[qe] = x.turnOf(qe, turns)
				granted[r].requires(turns[qe])
			}
			if qe.Take > 0 {
				x.queueForPermits(qe, granted[r])
			}
		}
	}
	for _, p := range x.parties {
		for _, o := range p.obstacles {
			if o.demand == nil {
				granted[o.entry.Request].requires(o.holders.finished)
			}
		}
	}
	return x.run()
}

// stuckInAnyOrder returns the requests of the owners that could not finish even if they could pass all
// other waiters. It preserves the order of requests.
func stuckInAnyOrder(requests []*state.Request) []*state.Request {
	x := newReduction(requests)
	for _, p := range x.parties {
		for _, o := range p.obstacles {
			if o.demand == nil {
				p.finished.requires(o.holders.finished)
			} else {
				p.finished.requires(o.demand.met)
			}
		}
	}
	for _, pool := range x.pools {
		for _, d := range pool.byOwner {
			pool.demands = append(pool.demands, d)
		}
		slices.SortFunc(pool.demands, func(a, b *demand) int { return cmp.Compare(a.take, b.take) })
	}
	return x.run()
}

// newReduction finds the parties and their obstacles.
func newReduction(requests []*state.Request) *reduction {
	x := &reduction{
		requests: requests, parties: make(map[*state.Owner]*party, len(requests)), children: map[lockcmd.GrantID][]*party{},
		conflicts: map[state.ConflictSet]*conflictingHolders{}, pools: map[*state.Semaphore]*permitPool{},
	}
	for _, r := range requests {
		x.meter = r.NS.State.Meter
		x.meter.Visit(state.ReductionSteps + state.EntrySteps*len(r.Entries))
		if x.parties[r.Owner] == nil {
			x.addParty(r.Owner)
		}
	}
	for qe := range x.eachEntry {
		if qe.Take > 0 {
			x.poolOf(qe.Lock).demandOf(qe.Request.Owner).take += int64(qe.Take)
		}
	}
	for qe := range x.eachEntry {
		p := x.parties[qe.Request.Owner]
		if holders := x.blockingHolders(qe); holders != nil && len(holders.parties) > 0 {
			p.obstacles = append(p.obstacles, obstacle{entry: qe, holders: holders})
		}
		if pool := x.pools[qe.Lock.Semaphore]; qe.Take > 0 && pool.demandOf(p.owner).take > pool.free {
			p.obstacles = append(p.obstacles, obstacle{entry: qe, holders: &pool.holders, demand: pool.demandOf(p.owner)})
		}
	}
	return x
}

// addParty adds an owner. It keeps the parents of all its requests, even those outside the reduction.
func (x *reduction) addParty(o *state.Owner) {
	p := &party{owner: o, finished: x.newMilestone()}
	x.parties[o] = p
	for _, r := range o.Requests {
		x.meter.Visit(1 + state.EntrySteps*len(r.Parents))
		for _, id := range r.Parents {
			x.children[id] = append(x.children[id], p)
		}
	}
}

func (x *reduction) eachEntry(yield func(*state.QueueEntry) bool) {
	for _, r := range x.requests {
		for i := range r.Entries {
			if !yield(&r.Entries[i]) {
				return
			}
		}
	}
}

// newMilestone returns a milestone that does not occur before run is called.
func (x *reduction) newMilestone() *milestone {
	x.meter.Visit(state.EntrySteps)
	m := &milestone{missing: 1}
	x.agenda = append(x.agenda, m)
	return m
}

// when calls action after m has occurred.
func when(m *milestone, action func()) { (&milestone{action: action}).requires(m) }

func (x *reduction) newHolderSet(parties []*party) *holderSet {
	x.meter.Visit(state.LookupSteps * len(parties))
	set := &holderSet{parties: parties, finished: x.newMilestone()}
	for _, p := range parties {
		set.finished.requires(p.finished)
	}
	return set
}

// blockingHolders returns the parties to which the entry has a hard edge (HF-8.1). It may return nil.
func (x *reduction) blockingHolders(qe *state.QueueEntry) *holderSet {
	if conflict.BlockingHolds(qe) == 0 {
		return nil
	}
	c, self := x.conflictsOf(qe.Lock, qe.Mode), x.parties[qe.Request.Owner]
	if !c.includes[self] { // none of the grants is its own or a parent
		return c.all
	}
	parties := slices.DeleteFunc(slices.Clone(c.owners), func(p *party) bool { return !waitsForHolder(qe, p.owner) })
	for _, g := range c.parents {
		x.meter.Visit(state.LookupSteps + len(x.children[g.ID]))
		if !conflict.Ignores(qe.Request, g) {
			parties = append(parties, x.children[g.ID]...)
		}
	}
	return x.newHolderSet(slices.DeleteFunc(parties, func(p *party) bool { return p == self }))
}

func (x *reduction) conflictsOf(l *state.Lock, mode lockcmd.Mode) *conflictingHolders {
	key := state.ConflictSet{Lock: l, Mode: mode}
	if c := x.conflicts[key]; c != nil {
		return c
	}
	c := &conflictingHolders{includes: map[*party]bool{}}
	l.VisitWaitingHolders(mode, nil, func(o *state.Owner) {
		if p := x.parties[o]; p != nil {
			c.owners = append(c.owners, p)
		}
	})
	c.parents = slices.DeleteFunc(parentsOfWaiters(l), func(g *state.Grant) bool { return mode.Compatible(g.ModeOn(l.Name)) })
	all := slices.Clone(c.owners)
	for _, g := range c.parents {
		x.meter.Visit(state.LookupSteps * (1 + len(x.children[g.ID])))
		all = append(all, x.children[g.ID]...)
	}
	for _, p := range all {
		c.includes[p] = true
	}
	c.all, x.conflicts[key] = x.newHolderSet(all), c
	return c
}

// turnOf returns the milestone at which the owners of the conflicting entries ahead of qe have finished.
// turns has those of the earlier entries. The scan ends at an entry that waits for all remaining ones.
func (x *reduction) turnOf(qe *state.QueueEntry, turns map[*state.QueueEntry]*milestone) *milestone {
	turn, o := x.newMilestone(), qe.Request.Owner
	for other := qe.Prev; other != nil; other = other.Prev {
		x.meter.Visit(state.LookupSteps)
		switch w := other.Request.Owner; {
		case other.Conflicts(qe):
			turn.requires(x.parties[w].finished)
			if other.Mode.Covers(qe.Mode) {
				return turn
			}
		case !other.Satisfied && other.Mode == qe.Mode && (w == o || len(w.Requests) == 1 && len(o.Requests) == 1):
			turn.requires(turns[other])
			return turn
		}
	}
	return turn
}

// poolOf returns the pool of a semaphore. Initially, it lacks only the permits that parties keep held.
func (x *reduction) poolOf(l *state.Lock) *permitPool {
	if pool := x.pools[l.Semaphore]; pool != nil {
		return pool
	}
	pool := &permitPool{free: int64(l.Semaphore.Permits), byOwner: map[*state.Owner]*demand{}}
	l.Semaphore.Holders.Scan(func(id lockcmd.GrantID, take uint32) bool {
		x.meter.Visit(state.EntrySteps)
		g, parties := l.NS.State.Grant(id), slices.Clone(x.children[id])
		if p := x.parties[g.Owner]; p != nil {
			parties = append(parties, p)
		}
		if len(parties) > 0 && !g.IsEnding() {
			pool.free -= int64(take)
			pool.holders.parties = append(pool.holders.parties, parties...)
			x.returnPermits(pool, take, x.newHolderSet(parties).finished)
		}
		return true
	})
	x.pools[l.Semaphore] = pool
	return pool
}

func (pool *permitPool) demandOf(o *state.Owner) *demand {
	if pool.byOwner[o] == nil {
		pool.byOwner[o] = &demand{met: &milestone{missing: 1}}
	}
	return pool.byOwner[o]
}

// returnPermits adds permits to a pool after a milestone.
func (x *reduction) returnPermits(pool *permitPool, take uint32, after *milestone) {
	when(after, func() {
		pool.free += int64(take)
		x.serve(pool)
	})
}

// queueForPermits makes the grant of a request depend on its permits. The request keeps its place at
// the front of the pool until it is granted, and then keeps the permits until its owner finishes.
func (x *reduction) queueForPermits(qe *state.QueueEntry, granted *milestone) {
	pool, d := x.poolOf(qe.Lock), &demand{take: int64(qe.Take), met: &milestone{missing: 1}}
	pool.demands = append(pool.demands, d)
	granted.requires(d.met)
	when(granted, func() {
		pool.demands = pool.demands[1:]
		x.serve(pool)
	})
	x.returnPermits(pool, qe.Take, x.parties[qe.Request.Owner].finished)
}

// serve meets the demands at the front of a pool that fit. Without an order, the owners can run one
// at a time, so they do not reduce the permits that are free for the others.
func (x *reduction) serve(pool *permitPool) {
	for len(pool.demands) > 0 {
		d := pool.demands[0]
		if d.take == 0 || d.take > pool.free {
			return
		}
		x.agenda = append(x.agenda, d.met)
		if x.ordered {
			pool.free, d.take = pool.free-d.take, 0
		} else {
			pool.demands = pool.demands[1:]
		}
	}
}

// run lets every possible milestone occur, and returns the requests of the unfinished parties. No
// milestone can prevent another, so the result does not depend on the order of maps or of the agenda.
func (x *reduction) run() []*state.Request {
	for _, pool := range x.pools {
		x.serve(pool)
	}
	for len(x.agenda) > 0 {
		m := x.agenda[len(x.agenda)-1]
		x.agenda = x.agenda[:len(x.agenda)-1]
		m.missing--
		if m.missing > 0 {
			continue
		}
		x.agenda = append(x.agenda, m.dependents...)
		if m.action != nil {
			m.action()
		}
	}
	return slices.DeleteFunc(slices.Clone(x.requests), func(r *state.Request) bool { return x.parties[r.Owner].finished.missing == 0 })
}
