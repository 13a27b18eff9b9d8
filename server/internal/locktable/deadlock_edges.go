package locktable

import "slices"

// edges is the wait-for graph as a search sees it (HF-8.1). It is not stored: an owner's edges follow from the places of its waits. Each
// search goes through a queue once at most, and only through its waiters of the modes that are asked for (HF-8.6).
type edges struct {
	lines []line
	aims  []*owner
	aim   uint64 // counts how often they were set
}

// line is what a search knows of a lock that somebody waits for.
type line struct {
	*crowd
	unseen  [modeCount]*place          // the first waiter of each mode that was not visited
	passed  *place                     // nobody ahead of it needs to be
	holders [modeCount]bool            // those against a mode were visited
	pending *[modeCount]pendingHolders // see visitNested

	aim   uint64            // of which the rest tells
	aimed [modeCount]*place // the first of each mode that is aimed at
	cover Mode              // the join of what those hold that are aimed at

	aimedParents [][]*grant // the targets' parents that hold the lock, by mode; nil if there are none
}

// lineOf gives the line of a lock. It is good until the next call.
func (e *edges) lineOf(l *lock) *line {
	if l.searched == 0 {
		e.lines = append(e.lines, line{crowd: l.crowd, unseen: l.firstOf})
		l.searched = uint32(len(e.lines))
	}
	ln := &e.lines[l.searched-1]
	if ln.aim != e.aim {
		ln.aim, ln.aimed, ln.cover = e.aim, [modeCount]*place{}, e.coverAt(l)
		ln.aimedParents = nil
	}
	return ln
}

// coverAt looks for the aims among the holders of a lock, or for the lock among what the aims hold, whichever are fewer.
func (e *edges) coverAt(l *lock) (cover Mode) {
	if len(e.aims) < l.holders() {
		for _, o := range e.aims {
			cover = cover.Join(l.coverOf(o))
		}
		return cover
	}
	for h := range l.eachHold() {
		if o := l.space.t.ownerOf(h); o.aim == e.aim {
			cover = cover.Join(l.coverOf(o))
		}
	}
	return cover
}

// Aim is for [waitgraph.Graph], as are the methods after it.
func (e *edges) Aim(at []*owner) {
	e.aims = at
	e.aim++
	for _, o := range at {
		o.aim = e.aim
	}
	e.aimAtParents(at)
	for _, o := range at {
		for p := range o.contested {
			if p.next == nil || p.satisfied { // as at most rows: nobody points at it there
				continue
			}
			if first := &e.lineOf(p.lock).aimed[p.mode]; *first == nil || p.isAheadOf(*first) {
				*first = p
			}
		}
	}
}

func (e *edges) Hits(o *owner) bool {
	for p := range o.contested {
		ln := e.lineOf(p.lock)
		if e.hitsHolder(p, ln) {
			return true
		}
		for m, q := range ln.aimed {
			if q != nil && !p.satisfied && !compatible[p.mode][m] && q.isAheadOf(p) {
				return true
			}
		}
	}
	return false
}

// hitsHolder reports whether a place has a hard edge to one of the search's targets.
func (e *edges) hitsHolder(p *place, ln *line) bool {
	if !compatible[p.mode][ln.cover] && (p.request.parents == nil || slices.ContainsFunc(e.aims, p.waitsForHolder)) {
		return true
	}
	for m, parents := range ln.aimedParents {
		if !compatible[p.mode][m] && slices.ContainsFunc(parents, p.isBlockedBy) {
			return true
		}
	}
	return false
}

func (e *edges) Next(o *owner, visit func(*owner)) {
	for p := range o.contested {
		ln := e.lineOf(p.lock)
		ln.waitersAgainst(p, visit)
		if p.lock.space.hasNesting() {
			ln.visitNested(p, visit)
		} else if !ln.holders[p.mode] {
			ln.holders[p.mode] = true
			p.lock.holdersAgainst(p.mode, nil, visit)
		}
	}
}

func (e *edges) Forget() {
	for i := range e.lines {
		e.lines[i].searched = 0
	}
	clear(e.lines)
	e.lines, e.aims = e.lines[:0], nil
}

func (*edges) Seen(o *owner) *bool { return &o.seen }

func (*edges) Compare(o, p *owner) int { return o.compare(p) }

// leaveOut has the next search go on to nobody at whom a place points.
func (e *edges) leaveOut(p *place) {
	ln := e.lineOf(p.lock)
	for m := range modeCount {
		ln.holders[m] = p.mode.Covers(m)
		if !compatible[p.mode][m] {
			_, ln.unseen[m] = p.among(m)
		}
	}
}

// waitersAgainst visits the owners of the conflicting waiters ahead of a place. Those for X come first: they may stand for the others.
func (ln *line) waitersAgainst(p *place, visit func(*owner)) {
	if p.prev == nil || p.satisfied || ln.passed != nil && !ln.passed.isAheadOf(p) {
		return
	}
	isAhead := func(q *place) bool { return q != nil && q.isAheadOf(p) }
	if (p.standsForAll() || p.mayPassOver()) && !slices.ContainsFunc(ln.aimed[:], isAhead) {
		ln.passed = p
		return
	}
	for m, q := range slices.Backward(ln.unseen[:]) {
		if q == nil || compatible[p.mode][m] {
			continue
		}
		if ln.passed != nil && q.isAheadOf(ln.passed) {
			_, q = ln.passed.among(q.mode)
		}
		for ; isAhead(q); q = q.nextAlike {
			if !q.satisfied {
				visit(q.request.owner)
			}
		}
		ln.unseen[m] = q
	}
}

// contested goes through the places of an owner's waits that may have edges.
func (o *owner) contested(yield func(*place) bool) {
	for _, r := range o.requests {
		for i := range r.places {
			if p := &r.places[i]; p.isContested() && !yield(p) {
				return
			}
		}
	}
}

// isContested tells whether a place may have edges, from it or to it. A thousand that wait below a name have none there.
func (p *place) isContested() bool {
	return (!p.satisfied || p.lock.overlapped) && (p.mode == X || p.lock.isContested(p.mode))
}

// isContested tells whether anybody holds or wants a name against a mode.
func (l *lock) isContested(m Mode) bool { return l.waiting.against(m)+l.owners.against(m) > 0 }

// holdersAgainst visits the owners but o that hold the name against a mode, as far as they wait
// themselves: nobody else can be on a cycle.
func (l *lock) holdersAgainst(mode Mode, o *owner, visit func(*owner)) {
	if l.owners.against(mode) == 0 {
		return
	}
	if l.holders() > len(l.space.junctions) {
		for _, w := range l.space.junctions {
			if w != o && !compatible[mode][l.coverOf(w)] {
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
