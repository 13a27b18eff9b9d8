package admit

import (
	"cmp"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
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
func heldClaims(st *state.State, o *state.Owner, parents []lockcmd.GrantID, maxGrants int) []lockcmd.Claim {
	held := st.HeldBuf[:0]
	for g := range o.NewestGrants {
		if !g.IsEnding() {
			held = g.NamedClaims(held)
		}
		maxGrants--
		if maxGrants == 0 {
			break
		}
	}
	for g := range st.LiveGrants(parents) {
		held = g.NamedClaims(held)
	}
	st.HeldBuf = held
	st.Meter.Add(state.EntrySteps * len(held)) // the callers compare each with the requested claims
	return held
}

// isHeld reports whether c asks for nothing beyond one of the held claims.
func isHeld(held []lockcmd.Claim, c lockcmd.Claim) bool {
	return c.Take == 0 && slices.ContainsFunc(held, func(h lockcmd.Claim) bool { return h.Name == c.Name && h.Mode.Covers(c.Mode) })
}

func lockOrder(s *state.Session, held, requested lockcmd.Claim) lockcmd.LockOrder {
	return lockcmd.LockOrder{Namespace: s.Namespace, Principal: s.Principal, SessionMetadata: s.Metadata, Held: held, Requested: requested}
}

// observeOrder adds the pairs of an acquire to orders.
func observeOrder(st *state.State, o *state.Owner, parents []lockcmd.GrantID, named []lockcmd.Claim, orders *[]lockcmd.LockOrder) {
	held := heldClaims(st, o, parents[max(0, len(parents)-maxObservedGrants):], maxObservedGrants)
	room := maxObservedPairs
	for _, c := range named {
		if room == 0 || isHeld(held, c) {
			continue
		}
		for _, h := range held[:min(len(held), room)] {
			*orders, room = append(*orders, lockOrder(o.Session, h, c)), room-1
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

// checkRanks checks a request that is prepared to wait against the lock order (HF-29.2). It adds at most one
// violation to orders.
func checkRanks(st *state.State, o *state.Owner, parents []lockcmd.GrantID, named []lockcmd.Claim, orders *[]lockcmd.LockOrder) *Rejection {
	p, s := st.Admission.Policy, o.Session
	if !p.HasLockPolicies() {
		return nil
	}
	var no *Rejection
	var held []lockcmd.Claim
	var last rankedClaim
	var pair lockcmd.LockOrder
	for _, c := range named {
		settings := p.Lock(s.Namespace, c.Name)
		if settings.Rank == 0 || settings.Ordering == policy.OrderingOff {
			continue
		}
		if last.rank == 0 {
			held = heldClaims(st, o, parents, maxRankedGrants)
			last = lastInOrder(p, s.Namespace, held)
			if last.rank == 0 {
				return nil
			}
		}
		if (rankedClaim{c, settings.Rank}).follows(last) || isHeld(held, c) {
			continue
		}
		pair = lockOrder(s, last.Claim, c)
		pair.HeldRank, pair.RequestedRank = last.rank, settings.Rank
		pair.Rejected = settings.Ordering == policy.OrderingEnforce
		if pair.Rejected {
			no = because(lockcmd.LockOrderViolated, &lockcmd.Cause{
				Code: lockcmd.RankNotAscending, Names: [2]string{strings.Clone(c.Name), last.Name}, Numbers: [4]int64{int64(settings.Rank), int64(last.rank)},
			})
			break
		}
	}
	if pair.HeldRank != 0 {
		*orders = append(*orders, pair)
	}
	return no
}
