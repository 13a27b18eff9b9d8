package session

import (
	"cmp"
	"context"
)

// A reference has up to two contexts: one that lasts as long as it does, and one for a block. Both are cancelled
// when the reference is released, or when its hold or that of an outer reference is lost. Many references never
// need a context, so they subscribe to these holds only on demand.

// CancelOnEnd calls cancel, with an exported cause, when r is released or it or an outer reference is lost. It may be
// called once. cancel runs under the session's mutex, so it must not call code of the application.
func (r *Reference) CancelOnEnd(cancel context.CancelCauseFunc) {
	r.hold.s.lock()
	defer r.hold.s.unlock()
	r.cancel = cancel
	if cause := r.subscribeLocked(); cause != nil {
		cancel(cause)
	}
}

// EnterBlock is like CancelOnEnd for a child of the application's context, and applies until LeaveBlock.
func (r *Reference) EnterBlock(cancel context.CancelCauseFunc) {
	r.hold.s.lock()
	r.cancelBlock = cancel
	cause := r.subscribeLocked()
	r.hold.s.unlock()
	if cause != nil {
		cancel(cause)
	}
}

// LeaveBlock returns the cause with which the caller must cancel the context of the block.
func (r *Reference) LeaveBlock() error {
	r.hold.s.lock()
	defer r.hold.s.unlock()
	r.cancelBlock = nil
	return cmp.Or(r.cancelCause, context.Canceled) // cancelLocked's goroutine may not have run yet
}

// Lost returns a channel that is closed if the grant is lost before r is released.
func (r *Reference) Lost() <-chan struct{} {
	r.hold.s.lock()
	defer r.hold.s.unlock()
	if r.lost == nil {
		r.lost = make(chan struct{})
		r.cleanup.Stop() // the channel may outlive the handle
		if r.lostBeforeRelease || !r.released && r.hold.lost != nil {
			close(r.lost)
		} else if !r.released {
			r.hold.lostChans = append(r.hold.lostChans, r.lost)
		}
	}
	return r.lost
}

// OnLoss calls fn in its own goroutine when the grant is lost, unless stop is called first. It does not keep r reachable.
func (r *Reference) OnLoss(fn func(reason LossReason, exported error)) (stop func() bool) {
	h := r.hold
	h.s.lock()
	defer h.s.unlock()
	return context.AfterFunc(h.lossContextLocked(), func() {
		fn(h.lost.Reason, h.lost.exported) // set before the loss context ends, and never changed
	})
}

// subscribeLocked registers r for loss notifications. If r is already released or lost, it returns
// the cause with which the caller must cancel the new context.
func (r *Reference) subscribeLocked() (cause error) {
	if r.released {
		return cmp.Or(r.cancelCause, r.releasedError())
	}
	r.eachHold(func(h *hold) {
		if h.lost != nil && cause == nil {
			cause = h.lost.exported
		}
		if h.subscribers == nil {
			h.subscribers = map[*Reference]struct{}{}
		}
		h.subscribers[r] = struct{}{}
	})
	return cause
}

// cancelLocked cancels the contexts of r. The first cause wins.
func (r *Reference) cancelLocked(cause error) {
	r.cancelCause = cmp.Or(r.cancelCause, cause)
	if r.cancel != nil {
		r.cancel(cause)
	}
	if r.cancelBlock != nil {
		// Cancelling calls methods of the user's context, which must not run under the mutex.
		go r.cancelBlock(cause)
		r.cancelBlock = nil
	}
}

// eachHold calls visit for the holds of r and of its outer references.
func (r *Reference) eachHold(visit func(*hold)) {
	visit(r.hold)
	for outer := r.outer; outer != nil; outer = outer.outer {
		if outer.hold != r.hold {
			visit(outer.hold)
		}
	}
}
