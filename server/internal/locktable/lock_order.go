package locktable

import (
	"cmp"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

const (
	// maxRankedGrants is how many of an owner's newest grants a request is checked against (HF-29.2).
	maxRankedGrants = 64

	// These limit the work for Effects.Orders, which every request pays if it already holds a lock.
	maxObservedGrants = 4
	maxObservedPairs  = 8
)

// heldClaims returns the named claims of a request's live parents and of its owner's newest live grants.
// The result is valid until the next call.
func (t *Table) heldClaims(o *owner, parents []lockcmd.GrantID, maxGrants int) []lockcmd.Claim {
	held := t.heldBuf[:0]
	for g := range o.newestGrants {
		if !g.isEnding() {
			held = g.namedClaims(held)
		}
		maxGrants--
		if maxGrants == 0 {
			break
		}
	}
	for g := range t.liveGrants(parents) {
		held = g.namedClaims(held)
	}
	t.heldBuf = held
	t.meter.add(entrySteps * len(held)) // the callers compare each with the requested claims
	return held
}

// isHeld reports whether c asks for nothing beyond one of the held claims.
func isHeld(held []lockcmd.Claim, c lockcmd.Claim) bool {
	return c.Take == 0 && slices.ContainsFunc(held, func(h lockcmd.Claim) bool { return h.Name == c.Name && h.Mode.Covers(c.Mode) })
}

func (s *session) lockOrder(held, requested lockcmd.Claim) lockcmd.LockOrder {
	return lockcmd.LockOrder{Namespace: s.namespace, Principal: s.principal, SessionMetadata: s.metadata, Held: held, Requested: requested}
}

// observeOrder adds the pairs of an acquire to Effects.Orders.
func (t *Table) observeOrder(o *owner, parents []lockcmd.GrantID, named []lockcmd.Claim) {
	held := t.heldClaims(o, parents[max(0, len(parents)-maxObservedGrants):], maxObservedGrants)
	room := maxObservedPairs
	for _, c := range named {
		if room == 0 || isHeld(held, c) {
			continue
		}
		for _, h := range held[:min(len(held), room)] {
			t.orders, room = append(t.orders, o.session.lockOrder(h, c)), room-1
		}
	}
}

// rankedClaim is a claim with its place in the lock order (HF-29.1).
type rankedClaim struct {
	lockcmd.Claim
	rank uint32
}

func (c rankedClaim) follows(other rankedClaim) bool {
	return cmp.Or(cmp.Compare(c.rank, other.rank), strings.Compare(c.Name, other.Name)) > 0
}

// lastInOrder returns the claim that comes last in the lock order. Its rank is 0 if no claim has one.
func lastInOrder(p *policy.Policy, namespace string, claims []lockcmd.Claim) (last rankedClaim) {
	for _, c := range claims {
		if ranked := (rankedClaim{c, p.Lock(namespace, c.Name).Rank}); ranked.follows(last) {
			last = ranked
		}
	}
	return last
}

// checkRanks reports whether a request that is prepared to wait may proceed, and otherwise rejects the
// command (HF-29.2). It adds at most one violation to Effects.Orders.
func (t *Table) checkRanks(o *owner, parents []lockcmd.GrantID, named []lockcmd.Claim) bool {
	p, s := t.admission.Policy, o.session
	if !p.HasLockPolicies() {
		return true
	}
	var held []lockcmd.Claim
	var last rankedClaim
	var violation lockcmd.LockOrder
	for _, c := range named {
		settings := p.Lock(s.namespace, c.Name)
		if settings.Rank == 0 || settings.Ordering == policy.OrderingOff {
			continue
		}
		if last.rank == 0 {
			held = t.heldClaims(o, parents, maxRankedGrants)
			last = lastInOrder(p, s.namespace, held)
			if last.rank == 0 {
				return true
			}
		}
		if (rankedClaim{c, settings.Rank}).follows(last) || isHeld(held, c) {
			continue
		}
		violation = s.lockOrder(last.Claim, c)
		violation.HeldRank, violation.RequestedRank = last.rank, settings.Rank
		violation.Rejected = settings.Ordering == policy.OrderingEnforce
		if violation.Rejected {
			t.rejectBecause(lockcmd.LockOrderViolated, &lockcmd.Cause{
				Code: lockcmd.RankNotAscending, Names: [2]string{strings.Clone(c.Name), last.Name}, Numbers: [4]int64{int64(settings.Rank), int64(last.rank)},
			})
			break
		}
	}
	if violation.HeldRank != 0 {
		t.orders = append(t.orders, violation)
	}
	return !violation.Rejected
}
