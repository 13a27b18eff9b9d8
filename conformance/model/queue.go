package model

import (
	"cmp"
	"slices"
)

// effectiveMode returns the join of an owner's grants on a name (HF-3.2).
func (t *Table) effectiveMode(o Owner, name string) Mode {
	m := None
	for _, g := range t.Grants {
		if g.Owner == o && g.Ending == "" {
			m = join(m, modeOf(g.Claims, name))
		}
	}
	return m
}

// blockerInfo extends Blocker with the fields that deadlock detection needs.
type blockerInfo struct {
	Blocker
	ending  bool // it goes away by itself, like a grant that is ending
	permits bool // it blocks the permits of a claim, and not its mode
	index   int  // for a waiter: its index in Table.Queue
}

// blockers returns the holders, tombstones and waiters that would block r at the given queue index
// (HF-4.2, HF-4.3). Checking each grant separately is equivalent to checking the effective mode of
// each owner.
func (t *Table) blockers(r *Request, index int) (holders []blockerInfo) {
	if r.Suspended != "" {
		return t.suspensionBlockers(r)
	}
	var tombstones, waiters []blockerInfo
	for _, c := range r.Claims {
		conflictingMode := func(namespace string, claims []Claim) Mode {
			if m := modeOf(claims, c.Name); namespace == r.Session.Namespace && !compatible(m, c.Mode) {
				return m
			}
			return None
		}
		for _, g := range t.Grants {
			if m := conflictingMode(g.Session.Namespace, g.Claims); m != None && g.Owner != r.Owner && !r.enters(g) {
				b := Blocker{Kind: "holder", Name: c.Name, Mode: m, Take: claimOn(g.Claims, c.Name).Take, Owner: g.Owner, Grant: g.ID}
				holders = append(holders, blockerInfo{Blocker: b, ending: g.Ending != ""})
			}
		}
		if covers(t.effectiveMode(r.Owner, c.Name), c.Mode) {
			continue
		}
		for _, g := range t.Tombstones {
			if m := conflictingMode(g.Namespace, g.Claims); m != None && !t.passes(r, c, g) {
				b := Blocker{Kind: "tombstone", Name: c.Name, Mode: m, Take: claimOn(g.Claims, c.Name).Take, Grant: g.ID}
				tombstones = append(tombstones, blockerInfo{Blocker: b})
			}
		}
		for i, w := range t.Queue[:index] {
			if t.conflict(r, w, c.Name) {
				b := Blocker{"waiter", c.Name, modeOf(w.Claims, c.Name), claimOn(w.Claims, c.Name).Take, w.Owner, 0, w.ID, w.Arrival, "", false}
				waiters = append(waiters, blockerInfo{Blocker: b, index: i})
			}
		}
	}
	return slices.Concat(holders, tombstones, waiters, t.permitBlockers(r, index))
}

// conflict reports whether two requests have incompatible, unsatisfied claims on a name (HF-4.3).
func (t *Table) conflict(a, b *Request, name string) bool {
	x, y := modeOf(a.activeClaims(), name), modeOf(b.activeClaims(), name)
	return a.Session.Namespace == b.Session.Namespace && a.Owner != b.Owner && !compatible(x, y) &&
		!covers(t.effectiveMode(a.Owner, name), x) && !covers(t.effectiveMode(b.Owner, name), y)
}

// Position returns 1 plus the number of waiters ahead of r that conflict with it on name (HF-4.2).
func (t *Table) Position(r *Request, name string) int {
	ahead := t.Queue[:slices.Index(t.Queue, r)]
	return 1 + len(without(ahead, func(w *Request) bool { return !t.conflict(r, w, name) && !t.competes(r, w, name) }))
}

func (t *Table) grantable(r *Request) bool {
	return r.Suspended == "" && len(t.blockers(r, slices.Index(t.Queue, r))) == 0
}

// outranks reports whether a has a higher queue rank than b (HF-4.4).
func outranks(a, b *Request) bool {
	switch {
	case a.AtPassLimit != b.AtPassLimit:
		return a.AtPassLimit
	case a.AtPassLimit:
	case a.PureConversion != b.PureConversion:
		return a.PureConversion
	case a.Command.Priority != b.Command.Priority:
		return a.Command.Priority > b.Command.Priority
	}
	return byArrival(a, b) < 0
}

// rankIndex returns the index after the last waiter that r does not outrank.
func rankIndex(queue []*Request, r *Request) int {
	for i := len(queue); i > 0; i-- {
		if w := queue[i-1]; w.Session.Namespace == r.Session.Namespace && !outranks(r, w) {
			return i
		}
	}
	return 0
}

// countPasses records that r went ahead of the given waiters. On each name, only the earliest
// conflicting waiter is counted as passed (HF-4.6).
func (t *Table) countPasses(r *Request, passed []*Request) {
	for _, c := range r.Claims {
		first := find(sorted(passed, byArrival), func(w *Request) bool { return t.conflict(r, w, c.Name) || t.competes(r, w, c.Name) })
		if first != nil && byArrival(first, r) < 0 && !t.waitsForParent(r, first) {
			first.PassedBy[r.Arrival] = true
		}
	}
}

// move inserts or moves r to a queue index and counts the resulting passes.
func (t *Table) move(r *Request, index int) {
	before := slices.Index(t.Queue, r)
	t.Queue = drop(t.Queue, r)
	if before < 0 {
		before = len(t.Queue)
	}
	t.Queue = slices.Insert(t.Queue, index, r)
	if index < before {
		t.countPasses(r, t.Queue[index+1:before+1])
	}
}

// enforcePassLimit requeues the waiters that have reached the pass limit, in arrival order
// (HF-4.6).
func (t *Table) enforcePassLimit() {
	reachedLimit := func(w *Request) bool { return len(w.PassedBy) >= t.tuning.PassLimit && !w.AtPassLimit }
	for w := find(sorted(t.Queue, byArrival), reachedLimit); w != nil; w = find(sorted(t.Queue, byArrival), reachedLimit) {
		w.AtPassLimit = true
		t.move(w, t.insertionIndex(drop(t.Queue, w), w))
	}
}

// coveringGrant returns the grant that an acquire would re-enter, or nil (HF-5.1).
func (t *Table) coveringGrant(o Owner, claims []Claim) *Grant {
	return find(t.Grants, func(g *Grant) bool {
		return g.Owner == o && g.Ending == "" && g.coversAll(claims)
	})
}

// grant creates, re-enters or converts a grant and returns the outcome.
func (t *Table) grant(r *Request) Result {
	c, s, g := r.withDefaults(), r.Session, r.Converts
	if g != nil {
		g.Explicit, g.Claims = g.claimsAfter(c)
		g.Token = t.nextToken()
		return Result{Outcome: "GRANTED", Grant: g.info()}
	}
	g = t.coveringGrant(r.Owner, c.Claims)
	switch {
	case t.hasLostParent(r):
		return Result{Outcome: "REVOKED", Cause: "parent"}
	case !t.assignSlots(r):
		return Result{Outcome: "REVOKED", Cause: "slots"}
	case g != nil && c.NoReentry:
		var self []blockerInfo
		for _, n := range sorted(c.Claims, byName) {
			b := Blocker{Kind: "holder", Name: n.Name, Mode: modeOf(g.Claims, n.Name), Owner: g.Owner, Grant: g.ID}
			self = append(self, blockerInfo{Blocker: b})
		}
		return Result{Outcome: "HELD"}.withBlockers(self)
	case g == nil:
		id := t.nextToken()
		g = &Grant{ID: id, Token: cmp.Or(t.inheritedToken(r), id), Parents: r.Parents, Enclosing: r.Enclosing, Declaration: r.Declaration,
			Session: s, Owner: r.Owner, Explicit: r.Explicit(), Since: t.T,
			Claims: r.Claims, Lease: c.Lease, LockDelay: c.LockDelay, Metadata: c.Metadata, NotifyContention: c.NotifyContention}
		g.Marked = t.marks(r)
		g.WasMarked = g.Marked
		g.renew(t.T)
		if g.Token == g.ID {
			g.TakenUntil = t.T + c.MinHold
		}
		if c.MaxHold > 0 {
			g.maxHold, g.MaxHoldDeadline = c.MaxHold, t.T+c.MaxHold
		}
		t.inherit(r)
		t.inheritFromPassing(r)
		t.limitGrant(g, r)
		if s.Implicit && r.ID == 1 && !slices.ContainsFunc(t.Grants, func(o *Grant) bool { return o.Session == s }) {
			s.Deadline = t.T + s.TTL
		}
		t.Grants = append(t.Grants, g)
	case g.Lease > 0 && c.Lease > 0:
		g.LeaseDeadline = max(g.LeaseDeadline, t.T+c.Lease)
		g.Lease = max(g.Lease, c.Lease)
	}
	g.Depth++
	g.renewedIn = 0
	return Result{Outcome: "GRANTED", Grant: g.info()}
}

func (g *Grant) renew(now Millis) {
	if g.Lease > 0 {
		g.LeaseDeadline = max(g.LeaseDeadline, now+g.Lease)
	}
}

func (r Result) withBlockers(blockers []blockerInfo) Result {
	for _, o := range blockers[:min(16, len(blockers))] {
		r.Blockers = append(r.Blockers, o.Blocker)
	}
	r.BlockersTotal = len(blockers)
	return r
}

// claimsAfter returns the explicit claims and all claims that g has after conversion c (HF-5.2).
func (g *Grant) claimsAfter(c Command) (explicit, claims []Claim) {
	explicit = without(g.Explicit, func(n Claim) bool { return n.Name == g.convertedName(c) })
	if c.Mode != None {
		explicit = withClaim(explicit, g.convertedName(c), c.Mode)
	}
	return explicit, withImplied(explicit)
}

// convertedName returns the name that c converts. It is optional for a grant with one claim.
func (g *Grant) convertedName(c Command) string {
	if c.Name == "" && len(g.Explicit) == 1 {
		return g.Explicit[0].Name
	}
	return c.Name
}

// ConvertedName returns the lock name that a queued conversion changes.
func (r *Request) ConvertedName() string { return r.Converts.convertedName(r.Command) }

func (t *Table) nextToken() int64 {
	t.Counter++
	return t.Counter
}

func (g *Grant) endedInfo() GrantInfo {
	return GrantInfo{ID: g.ID, Token: g.Token, Claims: g.Explicit, Depth: g.Depth, Parents: g.Parents, Notice: g.Notice,
		Cached: g.Marked, WasCached: g.WasMarked}
}

func (g *Grant) info() GrantInfo {
	return GrantInfo{g.ID, g.Token, g.Explicit, g.Depth, g.Session.Deadline, g.LeaseDeadline, g.MaxHoldDeadline, g.Parents, g.Notice, g.Marked, g.WasMarked}
}
