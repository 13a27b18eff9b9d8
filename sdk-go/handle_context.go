package holdfast

import "context"

// Context returns a context that is cancelled when the lock is released, or when it or an enclosing
// lock is lost. The cause is [ErrReleased] or a [*LostError].
//
// The context has the values of the one passed to Acquire, but not its deadline or cancellation.
// Acquires that use it are in the block of this handle; see [Lock.Acquire].
func (h *Handle) Context() context.Context {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ctx == nil {
		ctx, cancel := h.newContext(context.WithoutCancel(h.acquireCtx))
		h.ref.CancelOnEnd(cancel)
		for _, g := range h.nesting.borrowed {
			g.cancelOnLoss(ctx, cancel)
		}
		h.ctx = ctx
	}
	return h.ctx
}

// Bind is like [Handle.Context], but returns a child of ctx, which is also cancelled when ctx is
// done. Call the returned function to free its resources; that does not release the lock.
func (h *Handle) Bind(ctx context.Context) (context.Context, context.CancelFunc) {
	handleCtx := h.Context()
	child, cancel := h.newContext(ctx)
	if handleCtx.Err() != nil {
		cancel(context.Cause(handleCtx))
	}
	stop := context.AfterFunc(handleCtx, func() { cancel(context.Cause(handleCtx)) })
	return child, func() {
		stop()
		cancel(context.Cause(handleCtx)) // the AfterFunc may not have run; nil means context.Canceled
	}
}

// runBlock runs the function of Do. Its context behaves like that of Bind, but is cheaper because
// the handle's own context is not created.
func (h *Handle) runBlock(ctx context.Context, fn func(context.Context, *Handle) error) error {
	ctx, cancel := h.newContext(ctx)
	defer func() { cancel(h.ref.LeaveBlock()) }()
	h.ref.EnterBlock(cancel)
	return fn(ctx, h)
}

// newContext returns a cancellable child of parent that carries the handle's scope.
func (h *Handle) newContext(parent context.Context) (context.Context, context.CancelCauseFunc) {
	return context.WithCancelCause(withScope(parent, scope{c: h.c, handle: h, borrowed: h.nesting.borrowed, run: h.run}))
}
