package holdfast

import (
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
	current atomic.Pointer[owner] // its counterpart in the session that used it last
	nesting nesting
}

// NewOwner returns an owner that holds nothing and has no parents.
func (c *Client) NewOwner() *Owner { return &Owner{c: c} }

// Owner returns the owner of the handle. Its acquires have the same parents as the handle.
func (h *Handle) Owner() *Owner {
	o := &Owner{c: h.hold.s.c, nesting: h.nesting}
	o.current.Store(h.hold.owner)
	if h.standIn != nil { // it enters h, but not the other locks of its group
		o.nesting.parents = append([]*Handle{h}, h.nesting.parents...)
		o.current.Store(h.standIn)
	}
	return o
}

// ownerLocked returns the owner in s, which must not have ended, and creates it on first use.
func (o *Owner) ownerLocked(s *session) *owner {
	own := o.current.Load()
	if own == nil || own.s != s {
		own = &owner{}
		s.initOwner(own)
		o.current.Store(own)
	}
	return own
}

// owner is an owner within one session (HF-2.4). It never waits for itself.
type owner struct {
	s      *session
	number uint64    // unique within the session; see key
	holds  holdIndex // guarded by s.mu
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
