package holdfast

import (
	"context"
	"strconv"
	"sync/atomic"
)

// Owner is an explicit lock owner (HF-11.5). Acquires that name it with WithOwner share its locks: they never wait for
// each other, even from different goroutines, and the server treats them as one party when it detects deadlocks.
//
// An Owner belongs to one Client, needs no cleanup, and is safe for concurrent use. If the session is lost, the Owner
// remains usable and starts again with no locks.
type Owner struct {
	c       *Client
	binding *ownerBinding
	nesting nesting
}

// NewOwner returns an owner that holds nothing. It has no parents, so it also waits for the locks of enclosing scopes.
func (c *Client) NewOwner() *Owner { return &Owner{c: c, binding: &ownerBinding{}} }

// Owner returns the owner of the handle. Its acquires have the same parents as the handle.
func (h *Handle) Owner() *Owner {
	o := h.hold.s.c.NewOwner()
	o.binding.current.Store(h.hold.owner)
	o.nesting = h.nesting
	return o
}

// RunOwner returns the owner of the Run that encloses ctx, or nil if there is none. Its parents are the handles
// that enclose ctx or the acquire. Use it when sequential code in a Run acquires overlapping names.
func (c *Client) RunOwner(ctx context.Context) *Owner {
	sc := scopeOf(ctx, c)
	if sc.run == nil {
		return nil
	}
	return &Owner{c: c, binding: &sc.run.root.owner, nesting: nesting{handle: sc.handle}}
}

// ownerBinding maps an explicit owner, or that of a Run, to an owner in the current session.
type ownerBinding struct {
	current atomic.Pointer[owner]
	ofRun   bool
}

// ownerLocked returns the owner in s, which must not have ended, and creates it on first use.
func (b *ownerBinding) ownerLocked(s *session) *owner {
	o := b.current.Load()
	if o == nil || o.s != s {
		o = &owner{}
		s.initOwner(o)
		if b.ofRun {
			o.reserved = nameIndex{}
		}
		b.current.Store(o)
	}
	return o
}

// owner is an owner within one session (HF-2.4). It never waits for itself.
type owner struct {
	s      *session
	number uint64    // unique within the session; see key
	holds  holdIndex // guarded by s.mu
	// reserved is nil except for the owner of a Run. It counts the names of acquires in flight and of unreleased handles.
	// Lost handles count too: their work may still be running, and a sibling must not re-enter their grant.
	// The contents are guarded by s.mu.
	reserved nameIndex
	// plainClaims counts the reserved claims that do not belong to a Do. It is guarded by s.mu.
	plainClaims int
}

// key returns the string that identifies the owner to the server.
func (o *owner) key() string { return strconv.FormatUint(o.number, 36) }

// initOwner binds o to the session with a key that is never reused (HF-11.5).
func (s *session) initOwner(o *owner) {
	o.s, o.number = s, s.lastOwner.Add(1)
}

// coveringLocked returns a valid grant of the owner that covers the claims and is not being converted, or nil.
func (o *owner) coveringLocked(claims []Claim) *hold {
	var best *hold
	for _, h := range o.holds.candidates(make([]*hold, 0, maxUnindexedHolds), claims) { // a copy, because checkLocked may remove holds
		if h.converting || !h.coversLocked(claims) || h.checkLocked() != nil {
			continue
		}
		if best == nil || h.id < best.id {
			best = h
		}
	}
	return best
}

// reserveLocked adds (+1) or removes (-1) reservations, if this is the owner of a Run. block is true for Do.
func (o *owner) reserveLocked(claims []Claim, block bool, delta int) {
	if o.reserved == nil {
		return
	}
	o.reserved.add(claims, delta)
	if !block {
		o.plainClaims += delta * len(claims)
	}
}

// unreserve removes the names of a finished acquire from the owner's reservations.
func (o *owner) unreserve(claims []Claim, block bool) {
	if o.reserved == nil {
		return
	}
	o.s.lock()
	defer o.s.unlock()
	o.reserveLocked(claims, block, -1)
}

// updateReservation reserves for the owner exactly the names that the handle has now, or none if it was released.
func (h *Handle) updateReservation() {
	o := h.hold.owner
	if o.reserved == nil {
		return
	}
	o.s.lock()
	defer o.s.unlock()
	o.reserveLocked(h.reserved, h.block, -1)
	h.reserved = nil
	if !h.released {
		h.reserved = h.hold.claims
		o.reserveLocked(h.reserved, h.block, +1)
	}
}
