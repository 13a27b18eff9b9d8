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
		h.ctx, h.cancel = h.newContext(context.WithoutCancel(h.acquireCtx))
		if cause := h.subscribeLocked(); cause != nil {
			h.cancel(cause)
		}
	}
	return h.ctx
}

// runBlock runs the function of Do. Its context is what Bind would give, without the handle's own in between.
func (h *Handle) runBlock(ctx context.Context, fn func(context.Context, *Handle) error) error {
	s := h.hold.s
	ctx, cancel := h.newContext(ctx)
	s.lock()
	h.cancelBlock = cancel
	cause := h.subscribeLocked()
	s.unlock()
	defer func() {
		s.lock()
		cause := cmp.Or(h.cancelCause, context.Canceled) // that may still be on its way
		h.cancelBlock = nil
		s.unlock()
		cancel(cause)
	}()
	if cause != nil {
		cancel(cause)
	}
	return fn(ctx, h)
}

// newContext makes a context that carries the scope of the handle.
func (h *Handle) newContext(parent context.Context) (context.Context, context.CancelCauseFunc) {
	return context.WithCancelCause(withScope(parent, scope{c: h.hold.s.c, handle: h, run: h.run}))
}

// subscribeLocked has the handle told of losses from now on. It returns why a context has to end at once; nil if it has not.
func (h *Handle) subscribeLocked() (cause error) {
	if h.released {
		return cmp.Or(h.cancelCause, releasedError(h.hold))
	}
	h.eachHold(func(hd *hold) {
		if hd.lost != nil && cause == nil {
			cause = hd.lost
		}
		if hd.subscribers == nil {
			hd.subscribers = map[*Handle]struct{}{}
		}
		hd.subscribers[h] = struct{}{}
	})
	return cause
}

// cancelLocked ends the contexts that the handle has. The first cause stays.
func (h *Handle) cancelLocked(cause error) {
	h.cancelCause = cmp.Or(h.cancelCause, cause)
	if h.cancel != nil {
		h.cancel(cause)
	}
	if h.cancelBlock != nil {
		go h.cancelBlock(cause) // it calls methods of the user's context, which must not run under the mutex
		h.cancelBlock = nil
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
