package holdfast

import (
	"sync/atomic"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

// Owner is an explicit lock owner (HF-11.5). Acquires that name it with WithOwner share its locks: they never wait for
// each other, even from different goroutines, and the server treats them as one party when it detects deadlocks.
//
// An Owner belongs to one Client, needs no cleanup, and is safe for concurrent use. If the session is lost, the Owner
// remains usable and starts again with no locks.
type Owner struct {
	c       *Client
	current atomic.Pointer[session.Owner] // its counterpart in the session that used it last
	nesting nesting
}

// NewOwner returns an owner that holds nothing and has no parents.
func (c *Client) NewOwner() *Owner { return &Owner{c: c} }

// Owner returns the owner of the handle. Its acquires have the same parents as the handle.
func (h *Handle) Owner() *Owner {
	o := &Owner{c: h.c, nesting: h.nesting}
	o.current.Store(h.ref.Owner())
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.standIn == nil && h.ref.Cached() {
		h.standIn = h.session().NewOwner()
	}
	if h.standIn != nil { // it enters h, but neither the other locks of its group nor a later use of its grant
		o.nesting.parents = append([]*Handle{h}, h.nesting.parents...)
		o.current.Store(h.standIn)
	}
	return o
}

// in returns the owner's counterpart in s, and creates it on first use. A session that has ended never
// replaces the counterpart, which may belong to its successor.
func (o *Owner) in(s *session.Session) (*session.Owner, error) {
	for {
		own := o.current.Load()
		if err := s.Err(); err != nil {
			return nil, publicError(err)
		}
		if own != nil && own.Session() == s {
			return own, nil
		}
		o.current.CompareAndSwap(own, s.NewOwner())
	}
}
