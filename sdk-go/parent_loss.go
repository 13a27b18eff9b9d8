package holdfast

import (
	"context"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

// loss returns a *LostError if h was lost before any release, and otherwise nil.
func (h *Handle) loss() error {
	h.checkLender()
	return h.ref.Loss()
}

// firstLoss returns the error of the first parent that was lost, or nil.
func firstLoss(parents []*Handle) error {
	for _, h := range parents {
		if err := h.loss(); err != nil {
			return err
		}
	}
	return nil
}

// cancelOnLoss returns a child of ctx that is cancelled when one of the parents is lost.
func cancelOnLoss(ctx context.Context, parents []*Handle) (_ context.Context, done func()) {
	ctx, cancel := context.WithCancel(ctx)
	stops := mapSlice(parents, func(h *Handle) func() bool {
		return h.ref.OnLoss(func(session.LossReason, error) {
			if h.loss() != nil { // another handle may have kept the grant of a released parent
				cancel()
			}
		})
	})
	return ctx, func() {
		for _, stop := range stops {
			stop()
		}
		cancel()
	}
}

// inheritBorrowed ties a new handle to the borrowed grant whose token it shares, if any, so that it is lost with it (HF-5.4).
func (h *Handle) inheritBorrowed() {
	for _, g := range h.nesting.borrowedAround(h.nesting.parents) {
		if g.Token() == h.Token() {
			h.lender = g
			g.addHeir(h)
			return
		}
	}
}

// checkLender applies the expiry of the borrowed grant whose token h shares, even if no timer has fired yet.
func (h *Handle) checkLender() {
	if h.lender != nil && h.lender.Check() != nil {
		h.lender.passOnLoss() // the goroutine that found the loss may not have reached h
	}
}
