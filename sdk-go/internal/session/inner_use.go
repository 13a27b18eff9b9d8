package session

import (
	"cmp"
	"context"
	"slices"
)

// An inner use re-enters a cached grant without a request (HF-32.14). The server would let a sibling enter the
// grant at the same time, so the session registers inner uses before any request lists the grant:
//
//  1. A task has a use of grant 7, and its goroutine A re-enters it locally.
//  2. Its goroutine B wants to re-enter it too, which needs the server.
//  3. The session first acquires grant 8, nested in 7, on behalf of A.
//  4. B's request lists 7 as its parent, and waits for 8 until A releases its use.

// innerUse is kept apart from its Reference, which must be collectable. Session.mu guards it.
type innerUse struct {
	registration *Reference // nil until it is registered
}

// Reenter binds ref to a cached grant as an inner use, if the grant may be reused and entered lists all its
// unreleased uses and no other unreleased reference. entered must have no duplicates.
func (g Grant) Reenter(ref *Reference, entered []*Reference) bool {
	h := g.hold
	h.s.lock()
	defer h.s.unlock()
	uses := 0
	for _, r := range entered {
		switch {
		case r.released:
		case r.hold != h:
			return false
		default:
			uses++
		}
	}
	if h.reuse == nil || uses == 0 || uses != h.refs || !h.reusableLocked() {
		return false
	}
	h.refs++
	ref.hold, ref.inner = h, new(innerUse)
	h.reuse.inner = append(h.reuse.inner, ref.inner)
	return true
}

// PrepareListing must be called before a request lists r. If r is an unreleased use, it retires the cached grant
// and registers its inner uses.
func (r *Reference) PrepareListing(ctx context.Context) error {
	h := r.hold
	if h.reuse == nil {
		return nil
	}
	h.s.lock()
	if r.released || h.lost != nil {
		h.s.unlock()
		return nil
	}
	h.retireLocked()
	if h.reuse.registering == nil {
		h.reuse.registering = make(chan struct{}, 1)
	}
	registering := h.reuse.registering
	h.s.unlock()

	select {
	case registering <- struct{}{}:
		defer func() { <-registering }()
	case <-ctx.Done():
		return &Interrupted{Label: h.name}
	}
	for {
		use, claims, opts := r.nextUnregistered()
		if use == nil {
			return nil
		}
		registration := new(Reference)
		err := h.s.NewOwner().Acquire(ctx, registration, claims, opts, nil)
		if err := h.register(use, registration, err); err != nil {
			return err
		}
	}
}

// nextUnregistered returns the oldest inner use that has no registration, or nil, and the request for it.
func (r *Reference) nextUnregistered() (*innerUse, []Claim, *Options) {
	h := r.hold
	h.s.lock()
	defer h.s.unlock()
	opts := &Options{HasLimit: true, Parents: []GrantRef{{GrantID: h.id}}, Around: []*Reference{r}}
	for _, use := range h.reuse.inner {
		if use.registration == nil {
			return use, h.claims, opts
		}
		opts.Parents = append(opts.Parents, GrantRef{GrantID: use.registration.hold.id})
	}
	return nil, nil, nil
}

// register applies the result of the request for a registration.
func (h *hold) register(use *innerUse, registration *Reference, err error) error {
	h.s.lock()
	defer h.s.unlock()
	switch {
	case !slices.Contains(h.reuse.inner, use): // it was released in the meantime
		if err == nil {
			registration.discardLocked()
		}
		return nil
	case err != nil:
		return cmp.Or(h.checkLocked(), err)
	}
	use.registration, registration.hold.registers = registration, h
	if lost := registration.hold.lost; lost != nil && h.lost == nil {
		h.inheritLossLocked(lost.Reason, lost.Detail)
	}
	return nil
}

// sharesCachedGrant reports whether r is an inner use or has one. Its conversions then have no effect, and need none
// because every claim is exclusive.
func (r *Reference) sharesCachedGrant() bool {
	r.hold.s.lock()
	defer r.hold.s.unlock()
	return r.inner != nil || r.hold.reuse != nil && r.hold.refs > 1
}

// Registration returns the nested grant that stands for an inner use at the server, or nil.
func (r *Reference) Registration() *Reference {
	if r.inner == nil {
		return nil
	}
	r.hold.s.lock()
	defer r.hold.s.unlock()
	return r.inner.registration
}

// endInnerUseLocked returns the registration that the caller must release, or nil. use may be nil.
func (h *hold) endInnerUseLocked(use *innerUse) *Reference {
	if use == nil {
		return nil
	}
	h.reuse.inner = slices.DeleteFunc(h.reuse.inner, func(u *innerUse) bool { return u == use })
	return use.registration
}
