package model

import (
	"cmp"
	"slices"
)

func claimOn(claims []Claim, name string) Claim {
	return find(claims, func(c Claim) bool { return c.Name == name })
}

func takesPermits(claims []Claim) bool {
	return slices.ContainsFunc(claims, func(c Claim) bool { return c.Take > 0 })
}

// Semaphore returns the size of a semaphore that is in use, and the number of taken permits (HF-27.2, HF-27.3).
func (t *Table) Semaphore(namespace, name string) (size, taken uint32) {
	count := func(in string, claims []Claim, held uint32) {
		if c := claimOn(claims, name); in == namespace {
			size, taken = max(size, c.Permits), taken+held*c.Take
		}
	}
	for _, g := range t.Grants {
		count(g.Session.Namespace, g.Claims, 1)
	}
	for _, g := range t.Tombstones {
		count(g.Namespace, g.Claims, 1)
	}
	for _, r := range t.Queue {
		count(r.Session.Namespace, r.Claims, 0)
	}
	return size, taken
}

// sizeClaims gives each claim for permits the size of its semaphore, or returns a rejection (HF-27.2).
func (t *Table) sizeClaims(r *Request) (rejection Result, ok bool) {
	for i, c := range r.Claims {
		if c.Take == 0 {
			continue
		}
		inUse, taken := t.Semaphore(r.Session.Namespace, c.Name)
		if size := t.resizeOf(r.Session.Namespace, c.Name); size != 0 {
			r.Claims[i].Permits = size
			switch {
			case c.Take > size:
				return Result{Outcome: "REJECTED", Rejection: "PERMITS_MISMATCH", Cause: "take"}, false
			case c.Numbered && taken+c.Take <= size && t.slotsFor(r, r.Claims[i]) == "":
				return Result{Outcome: "REJECTED", Rejection: "PERMITS_MISMATCH", Cause: "slots"}, false
			}
			continue
		}
		byPolicy := t.lockSettings(r.Session.Namespace, c.Name).Permits
		size := cmp.Or(inUse, byPolicy, c.Permits)
		if c.Permits == 0 && byPolicy == 0 {
			size = 0
		}
		if cmp.Or(c.Permits, size) != size || c.Take > size {
			return Result{Outcome: "REJECTED", Rejection: "PERMITS_MISMATCH", Name: c.Name, Limit: size}, false
		}
		r.Claims[i].Permits = size
	}
	return Result{}, true
}

// Explicit returns the claims that an acquire named, sorted and with the sizes of their semaphores. Once it is
// granted, they have its slots.
func (r *Request) Explicit() []Claim {
	claims := sorted(r.Command.Claims, byName)
	for i, c := range claims {
		claims[i].Permits, claims[i].Slots = claimOn(r.Claims, c.Name).Permits, claimOn(r.Claims, c.Name).Slots
	}
	return claims
}

// competes reports whether two requests both claim permits of a name (HF-27.3).
func (t *Table) competes(a, b *Request, name string) bool {
	return a.Session.Namespace == b.Session.Namespace && claimOn(a.activeClaims(), name).Take > 0 && claimOn(b.activeClaims(), name).Take > 0
}

// permitBlockers returns what would keep r from its permits at the given queue index (HF-27.3, HF-27.8).
func (t *Table) permitBlockers(r *Request, index int) (all []blockerInfo) {
	for _, c := range r.Claims {
		if c.Take == 0 {
			continue
		}
		add := func(b Blocker, namespace string, claims []Claim) {
			b.Name, b.Mode, b.Take = c.Name, IX, claimOn(claims, c.Name).Take
			if b.Take > 0 && namespace == r.Session.Namespace {
				all = append(all, blockerInfo{Blocker: b, permits: true})
			}
		}
		if _, taken := t.Semaphore(r.Session.Namespace, c.Name); taken+c.Take > c.Permits {
			for _, g := range t.Grants {
				add(Blocker{Kind: "holder", Owner: g.Owner, Grant: g.ID}, g.Session.Namespace, g.Claims)
			}
			for _, g := range t.Tombstones {
				add(Blocker{Kind: "tombstone", Grant: g.ID}, g.Namespace, g.Claims)
			}
		}
		for _, w := range t.Queue[:index] {
			if t.competes(r, w, c.Name) {
				add(Blocker{Kind: "waiter", Owner: w.Owner, Request: w.ID, Arrival: w.Arrival}, w.Session.Namespace, w.Claims)
			}
		}
	}
	return all
}
