package locktable

import (
	"cmp"
	"iter"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/hashindex"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/list"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// modeOn returns the grant's named or implied mode on a name, or None.
func (g *grant) modeOn(name string) lockcmd.Mode {
	t := g.table()
	t.meter.visit(lookupSteps)
	if g.holdsByName != nil {
		if n := g.holdsByName[name]; n != 0 {
			return t.holds.At(n).mode
		}
		return lockcmd.None
	}
	for n := g.holds; n != 0; n = t.holds.At(n).next { // at most maxUnindexedHolds
		if h := t.holds.At(n); t.lockOf(h).name == name {
			return h.mode
		}
	}
	return lockcmd.None
}

func (g *grant) table() *Table { return g.session().ns.t }

// eachHold yields the grant's holds in name order. The current hold may be dropped during the
// iteration.
func (g *grant) eachHold() iter.Seq[*hold] {
	return func(yield func(*hold) bool) {
		t := g.table()
		for n := g.holds; n != 0; {
			h := t.holds.At(n)
			n = h.next
			t.meter.visit(1)
			if !yield(h) {
				return
			}
		}
	}
}

// namedClaims appends the claims that were requested explicitly, in name order. It omits the
// intention locks that they imply on ancestors.
func (g *grant) namedClaims(to []lockcmd.Claim) []lockcmd.Claim {
	t := g.table()
	for n := g.holds; n != 0; {
		h := t.holds.At(n)
		t.meter.visit(1)
		if h.named != lockcmd.None {
			to = append(to, t.lockOf(h).claimOf(g, h.named))
		}
		n = h.next
	}
	return to
}

// grantSpec holds the arguments of newGrant. Its options and parents are stored without copying.
type grantSpec struct {
	lockcmd.GrantOptions
	nesting
	owner    *owner
	named    []lockcmd.Claim
	expanded []lockcmd.Claim
	locks    []*lock // parallel to expanded; nil where the lock does not exist yet
	arrival  lockcmd.Index

	inherited operatorDeadline
}

// newGrant creates a grant with the next fencing token (HF-5.1). The caller has checked the grant
// rule.
func (t *Table) newGrant(spec *grantSpec) *grant {
	g := t.store.newGrant()
	g.id, g.depth, g.grantedAt = lockcmd.GrantID(t.nextToken()), 1, t.globals.time
	g.owner, g.grantExtras = spec.owner, &noExtras
	if spec.GrantOptions != (lockcmd.GrantOptions{}) {
		g.mutableExtras().GrantOptions = spec.GrantOptions
	}
	if spec.Lease > 0 {
		g.mutableExtras().leaseEnd = t.globals.time + spec.Lease
	}
	if d := t.deadlineOf(spec); d.due() != 0 {
		g.mutableExtras().operatorDeadline = d
	}
	if spec.parents != nil {
		t.nest(g, spec.nesting, spec.expanded)
	}
	if g.MayLeaveTombstone() && !t.isV0() {
		g.reserved = delayedClaimSize * int64(len(spec.expanded))
	}
	t.attachGrant(g, spec.named, spec.expanded, spec.locks)
	t.store.register(g.header())
	return g
}

// attachGrant builds the derived state of a grant: its index entries, holds and timers. The
// arguments are as in grantSpec.
func (t *Table) attachGrant(g *grant, named, expanded []lockcmd.Claim, locks []*lock) {
	t.grantIndex.Add(grantHash(g.id), g.slot)
	t.grantCount++
	s := g.session()
	s.ns.grants++
	if s.grants.Len == 0 {
		s.ns.holding.PushBack(s)
	}
	s.tenant.charge(lockcmd.Usage{Grants: 1, Bytes: g.bytes() + claimBytes(expanded)})
	t.memory.Reserved += g.reserved
	s.grants.PushBack(grantRef(g.slot), &g.links, t.grantLinks(s.grants.Last))
	g.owner.addGrant(g, len(expanded))
	g.owner.updateBranching()
	if len(expanded) > maxUnindexedHolds {
		g.mutableExtras().holdsByName = make(map[string]holdRef, len(expanded))
	}
	end := &g.holds
	for i, c := range expanded {
		claimed := lockcmd.None
		if len(named) > 0 && named[0].Name == c.Name {
			claimed, named = named[0].Mode, named[1:]
		}
		l := locks[i]
		if l == nil {
			l = s.ns.newLock(c.Name)
		}
		n, h := t.holds.Alloc()
		h.grant, h.named = grantRef(g.slot), claimed
		t.addHold(n, h, g.owner, l, c.Mode)
		if c.TakesPermits() {
			l.ensureSemaphore(c.Permits).addHolder(g, c.Take)
		}
		if g.holdsByName != nil {
			g.holdsByName[l.name] = n
		}
		*end, end = n, &h.next
	}
	t.indexGrant(g)
	if g.ending == lockcmd.NotEnded {
		t.setTimers(g)
	}
	if g.Declaration != nil {
		g.joinJob()
	} else if len(g.owner.requests) > 0 {
		s.ns.markChanged(false)
	}
}

func (t *Table) grantLinks(n grantRef) *list.ChainLinks[grantRef] { return &t.store.grants.At(n).links }

// setTimers schedules the grant's lease and max-hold deadlines, if it has any.
func (t *Table) setTimers(g *grant) {
	if g.leaseEnd == 0 && g.finalDeadline() == 0 {
		return
	}
	if g.timers == nil {
		id := lockcmd.Index{Entry: uint64(g.id)}
		g.timers = &[2]timer{{kind: leaseTimer, id: id}, {kind: maxHoldTimer, id: id}}
	}
	if g.leaseEnd > 0 {
		t.deadlines.set(&g.timers[0], g.leaseEnd)
	}
	if g.finalDeadline() > 0 {
		t.deadlines.set(&g.timers[1], g.finalDeadline())
	}
}

func (t *Table) stopTimers(g *grant) {
	if g.timers != nil {
		t.deadlines.remove(&g.timers[0])
		t.deadlines.remove(&g.timers[1])
	}
}

// renewLease extends a lease by the given duration, or by its own if that is 0.
func (t *Table) renewLease(g *grant, lease lockcmd.Millis) {
	if end := t.globals.time + cmp.Or(lease, g.Lease); g.Lease > 0 && end > g.leaseEnd {
		t.store.touch(g.header())
		g.leaseEnd = end
		t.setTimers(g)
	}
}

// noteRenewal records the current entry as the only one that shortenLease may refer to.
func (t *Table) noteRenewal(g *grant) {
	if g.Lease > 0 && t.batchVersion >= lockcmd.Version3 {
		t.store.touch(g.header())
		g.renewedIn = t.at.Entry
	}
}

// shortenLease lets a lease end after its duration, unless it has been renewed since the given entry (HF-28.3).
// Comparing deadlines would not do: a later renewal may leave the deadline alone, or restore it.
func (t *Table) shortenLease(g *grant, after uint64) {
	if end := t.globals.time + g.Lease; g.renewedIn == after && end < g.leaseEnd {
		t.store.touch(g.header())
		g.leaseEnd = end
		t.setTimers(g)
	}
}

// setEnding marks a grant as ending and aborts its waiting conversion (HF-2.3a). See isEnding.
func (t *Table) setEnding(g *grant, reason lockcmd.EndReason, detail string) {
	t.store.touch(g.header())
	t.unindexGrant(g)
	g.ending = reason
	t.indexGrant(g)
	g.setDetail(detail)
	t.stopTimers(g)
	if r := g.pendingConvert; r != nil && r.isQueued() {
		t.abortWait(r, lockcmd.Cancelled, reason, detail)
	}
	for h := range g.eachHold() {
		t.setHold(h, h.mode, true)
	}
}

// setDetail stores the operator's reason for a revocation.
func (g *grant) setDetail(detail string) {
	if detail != g.detail {
		g.session().tenant.chargeBytes(int64(len(detail) - len(g.detail)))
		g.mutableExtras().detail = detail
	}
}

// endGrant removes a grant from its locks and leaves a tombstone if a lock delay or minimum hold
// applies. It may free g, so the caller must not use g afterwards.
func (t *Table) endGrant(g *grant, reason lockcmd.EndReason, detail string) {
	t.endGrantWithInfo(g, t.grantInfo(g), reason, detail)
}

// endGrantWithInfo is endGrant for callers that already have the lockcmd.GrantInfo.
func (t *Table) endGrantWithInfo(g *grant, info lockcmd.GrantInfo, reason lockcmd.EndReason, detail string) {
	if r := g.pendingConvert; r != nil {
		if r.isQueued() {
			t.abortWait(r, lockcmd.Cancelled, reason, detail)
		}
		if r.abortOutcome == lockcmd.Cancelled {
			t.finishAborted(r)
		}
	}
	t.store.touch(g.header())
	s := g.session()
	info.Deadlines = lockcmd.Deadlines{}
	g.ended = reason
	g.setDetail(detail)
	t.reserve(g, -g.reserved)
	t.stopTimers(g)
	t.grantIndex.Remove(grantHash(g.id), g.slot)
	t.grantCount--
	s.ns.grants--
	s.tenant.charge(lockcmd.Usage{Grants: -1})
	s.grants.Remove(&g.links, t.grantLinks(g.links.Prev), t.grantLinks(g.links.Next))
	if s.grants.Len == 0 {
		s.ns.holding.Remove(s)
	}
	if delay := g.blockedAfter(reason); delay > 0 {
		t.addTombstone(g, delay)
	}
	blocking := t.blockingOfEnding(g, info.Claims)
	t.unindexGrant(g)
	if g.Declaration != nil {
		g.leaveJob()
	}
	t.dropHolds(g)
	t.emit(lockcmd.Event{
		Kind: lockcmd.EventGrantEnded, Namespace: s.namespace, Principal: s.principal, Session: s.id, Owner: g.owner.key,
		Claims: info.Claims, Grant: info, Ended: reason, Detail: detail,
		SessionMetadata: s.metadata, Metadata: g.Metadata, Held: t.globals.time - g.grantedAt, Blocking: blocking,
	})
	t.freeIfUnreferenced(g)
	t.endImplicit(s, reason, detail)
}

// freeIfUnreferenced frees an ended grant once no deduplication entry refers to it.
func (t *Table) freeIfUnreferenced(g *grant) {
	if g.ended != lockcmd.NotEnded && g.refs == 0 {
		g.session().tenant.chargeBytes(-g.bytes())
		t.store.dropGrant(g)
	}
}

// info describes the grant with its current deadlines.
func (g *grant) info(named []lockcmd.Claim) lockcmd.GrantInfo {
	return lockcmd.GrantInfo{
		ID: g.id, Token: g.token(), Claims: named, Depth: g.depth, Parents: g.entered, Notice: g.notice,
		Deadlines: lockcmd.Deadlines{Session: g.session().deadline, Lease: g.leaseEnd, MaxHold: g.maxHoldEnd()},
	}
}

// grantInfo describes a grant for a result or event. It writes to the table, so views must use
// grant.info instead.
func (t *Table) grantInfo(g *grant) lockcmd.GrantInfo { return g.info(t.allocClaims(g.namedClaims)) }

// allocClaims calls the given function to append claims to a shared buffer, the arena, and returns
// the appended claims. Arena memory is never reused, so consumers may retain the slice.
func (t *Table) allocClaims(claims func(buf []lockcmd.Claim) []lockcmd.Claim) []lockcmd.Claim {
	if cap(t.claimArena)-len(t.claimArena) < claimArenaSize/4 {
		t.claimArena = make([]lockcmd.Claim, 0, claimArenaSize)
	}
	start := len(t.claimArena)
	t.claimArena = claims(t.claimArena)
	return t.claimArena[start:len(t.claimArena):len(t.claimArena)]
}

const claimArenaSize = 256 // in claims; a grant has at most 64 named claims

// grant returns the grant with the given ID, or nil if it does not exist or has ended.
func (t *Table) grant(id lockcmd.GrantID) *grant {
	if id == 0 {
		return nil
	}
	n := t.grantIndex.Find(grantHash(id), func(n uint32) bool { return t.store.grants.At(grantRef(n)).id == id })
	if n == 0 {
		return nil
	}
	return t.store.grants.At(grantRef(n))
}

func grantHash(id lockcmd.GrantID) uint32 { return hashindex.HashSequential(uint64(id), 0) }
