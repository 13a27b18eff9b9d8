package holdfast

import (
	"cmp"
	"context"
)

// A handle has up to two contexts: its own, and that of the function which Do runs. Both end when it is released, when its hold is
// lost, or that of a handle within whose context it was acquired. It follows these holds once it has a context; most never have one.

// contextLocked makes the handle's own context when it is asked for. It has the values of the acquire's.
func (h *Handle) contextLocked() context.Context {
	if h.ctx == nil {
		h.ctx, h.end = h.newContext(context.WithoutCancel(h.parent))
		if over := h.followLocked(); over != nil {
			h.end(over)
		}
	}
	return h.ctx
}

// work runs the function of Do. Its context is what Bind would give, without the handle's own in between.
func (h *Handle) work(ctx context.Context, fn func(context.Context, *Handle) error) error {
	s := h.hold.s
	ctx, cancel := h.newContext(ctx)
	s.lock()
	h.endWork = cancel
	over := h.followLocked()
	s.unlock()
	defer func() {
		s.lock()
		cause := cmp.Or(h.endedBy, context.Canceled) // that may still be on its way
		h.endWork = nil
		s.unlock()
		cancel(cause)
	}()
	if over != nil {
		cancel(over)
	}
	return fn(ctx, h)
}

// newContext makes a context that carries the scope of the handle.
func (h *Handle) newContext(parent context.Context) (context.Context, context.CancelCauseFunc) {
	return context.WithCancelCause(withScope(parent, scope{c: h.hold.s.c, handle: h, run: h.run}))
}

// followLocked has the handle told of losses from now on. It returns why a context has to end at once; nil if it has not.
func (h *Handle) followLocked() (over error) {
	if h.released {
		return cmp.Or(h.endedBy, releasedError(h.hold))
	}
	h.eachHold(func(hd *hold) {
		if hd.lost != nil && over == nil {
			over = hd.lost
		}
		if hd.followers == nil {
			hd.followers = map[*Handle]struct{}{}
		}
		hd.followers[h] = struct{}{}
	})
	return over
}

// cancelLocked ends the contexts that the handle has. The first cause stays.
func (h *Handle) cancelLocked(cause error) {
	h.endedBy = cmp.Or(h.endedBy, cause)
	if h.end != nil {
		h.end(cause)
	}
	if h.endWork != nil {
		go h.endWork(cause) // it calls methods of the user's context, which must not run under the mutex
		h.endWork = nil
	}
}

// eachHold visits the hold of the handle and those of the handles around it.
func (h *Handle) eachHold(visit func(*hold)) {
	visit(h.hold)
	for outer := h.enclosing; outer != nil; outer = outer.enclosing {
		if outer.hold != h.hold {
			visit(outer.hold)
		}
	}
}
