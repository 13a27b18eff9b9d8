package holdfast

import (
	"cmp"
	"context"
)

// A handle has up to two contexts: the one from Handle.Context, and the one that Do passes to its
// function. Both are cancelled when the handle is released, or when its hold or that of an
// enclosing handle is lost. Many handles never need a context, so they subscribe to these holds
// only on demand.

// contextLocked returns the handle's context, creating it on first use.
func (h *Handle) contextLocked() context.Context {
	if h.ctx == nil {
		h.ctx, h.cancel = h.newContext(context.WithoutCancel(h.acquireCtx))
		if cause := h.subscribeLocked(); cause != nil {
			h.cancel(cause)
		}
	}
	return h.ctx
}

// runBlock runs the function of Do. Its context behaves like that of Bind, but is cheaper because
// the handle's own context is not created.
func (h *Handle) runBlock(ctx context.Context, fn func(context.Context, *Handle) error) error {
	s := h.hold.s
	ctx, cancel := h.newContext(ctx)
	s.lock()
	h.cancelBlock = cancel
	cause := h.subscribeLocked()
	s.unlock()
	defer func() {
		s.lock()
		cause := cmp.Or(h.cancelCause, context.Canceled) // cancelLocked's goroutine may not have run yet
		h.cancelBlock = nil
		s.unlock()
		cancel(cause)
	}()
	if cause != nil {
		cancel(cause)
	}
	return fn(ctx, h)
}

// newContext returns a cancellable child of parent that carries the handle's scope.
func (h *Handle) newContext(parent context.Context) (context.Context, context.CancelCauseFunc) {
	return context.WithCancelCause(withScope(parent, scope{c: h.hold.s.c, handle: h, run: h.run}))
}

// subscribeLocked registers the handle for loss notifications. If the handle is already released or
// lost, it returns the cause with which the caller must cancel the new context.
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

// cancelLocked cancels the handle's contexts. The first cause wins.
func (h *Handle) cancelLocked(cause error) {
	h.cancelCause = cmp.Or(h.cancelCause, cause)
	if h.cancel != nil {
		h.cancel(cause)
	}
	if h.cancelBlock != nil {
		// Cancelling calls methods of the user's context, which must not run under the mutex.
		go h.cancelBlock(cause)
		h.cancelBlock = nil
	}
}

// eachHold calls visit for the holds of h and of its enclosing handles.
func (h *Handle) eachHold(visit func(*hold)) {
	visit(h.hold)
	for outer := h.outer; outer != nil; outer = outer.outer {
		if outer.hold != h.hold {
			visit(outer.hold)
		}
	}
}
