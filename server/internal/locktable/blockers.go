package locktable

import "iter"

// blockersShown is how many blockers an answer names (HF-4.2).
const blockersShown = 16

// inTheWay gives a request's position and those in its way (HF-4.2): holders by name and grant,
// tombstones likewise, waiters by name and place.
func (r *request) inTheWay() (position int, shown []Blocker, total int) {
	shown = make([]Blocker, 0, min(r.blockersMost(), blockersShown))
	for i := range r.places {
		p := &r.places[i]
		l := p.lock
		left := p.blockingHolds()
		total += int(left)
		for h := range p.blockers(left) {
			if len(shown) == blockersShown { // the rest need not be walked
				break
			}
			g := l.space.t.grantOf(h)
			shown = append(shown, Blocker{
				Kind: Holder, Name: l.name, Mode: h.mode, Session: g.session().id,
				Owner: g.owner.key, Grant: g.id,
			})
		}
	}
	for i := range r.places {
		p := &r.places[i]
		if p.satisfied {
			continue
		}
		tombstones := p.lock.tombstonesAgainst(p.mode)
		shown = append(shown, tombstones[:min(len(tombstones), blockersShown-len(shown))]...)
		total += int(p.lock.shut.against(p.mode))
	}
	most := 0
	for i := range r.places {
		p := &r.places[i]
		ahead := 0
		if p.satisfied {
			continue
		}
		for q := range p.conflictsAhead() {
			if p.next == nil && len(shown) == blockersShown { // the rest need not be walked
				rest := p.aheadOfLast() - ahead
				ahead, total = ahead+rest, total+rest
				break
			}
			ahead, total = ahead+1, total+1
			if len(shown) < blockersShown {
				shown = append(shown, q.blocker())
			}
		}
		most = max(most, ahead)
	}
	return 1 + most, shown, total
}

// blockersMost counts those in the way of a request, and those behind it that would be if they were not.
func (r *request) blockersMost() int {
	most := int32(0)
	for i := range r.places {
		if p := &r.places[i]; !p.satisfied {
			most += p.lock.heldAgainst(p.mode) + p.lock.shut.against(p.mode) + p.lock.waiting.against(p.mode)
		}
	}
	return int(most)
}

// blockers yields the holds that the place waits for, by grant ID; left is their number. It scans from both ends,
// because a few recent writers often follow thousands of readers.
func (p *place) blockers(left int32) iter.Seq[*hold] {
	return func(yield func(*hold) bool) {
		l, t := p.lock, p.lock.space.t
		against := func(h *hold) bool { return !compatible[p.mode][h.mode] && !p.request.ignores(t.grantOf(h)) }
		front, back := l.firstHold(), l.holds.last
		behind, earliest := int32(0), back // of those that were found from the back
		for left > 0 {
			if back != 0 && behind == left {
				front, back = earliest, 0
			}
			h := t.holds.at(front)
			if front = h.links.next; against(h) {
				if left--; !yield(h) {
					return
				}
			}
			if back != 0 && behind < left {
				if h = t.holds.at(back); against(h) {
					behind, earliest = behind+1, back
				}
				back = h.links.prev
			}
		}
	}
}

// aheadOfLast counts the waiters that conflict with the last one of a queue.
func (p *place) aheadOfLast() int {
	n := int(p.lock.waiting.against(p.mode))
	if !compatible[p.mode][p.mode] {
		n-- // itself
	}
	for _, r := range p.request.owner.requests {
		if q := r.placeAt(p.lock); q != nil && q != p && !q.satisfied && !compatible[p.mode][q.mode] {
			n--
		}
	}
	return n
}

func (p *place) blocker() Blocker {
	r := p.request
	return Blocker{
		Kind: WaiterAhead, Name: p.lock.name, Mode: p.mode, Session: r.session.id, Owner: r.ownerKey,
		Request: r.id, Arrival: r.arrival,
	}
}

// tombstonesAgainst lists the first tombstones that are not compatible with mode, by the grant that left them.
func (l *lock) tombstonesAgainst(mode Mode) []Blocker {
	if l.shut.against(mode) == 0 {
		return nil
	}
	var all []Blocker
	for h := range l.eachTombstone() {
		if len(all) == blockersShown {
			break
		}
		if at, _ := search(h.claims, l.name); !compatible[mode][h.claims[at].Mode] {
			all = append(all, Blocker{Kind: Tombstone, Name: l.name, Mode: h.claims[at].Mode, Grant: h.grant})
		}
	}
	return all
}
