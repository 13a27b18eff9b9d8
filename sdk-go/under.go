package holdfast

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// A borrowed grant has no event stream, so only a renewal reveals that it was revoked or released.
const (
	minBorrowedRenewal = 10 * time.Millisecond
	maxBorrowedRenewal = 10 * time.Second
)

// Under calls fn under a grant that another process acquired, such as an earlier step of a pipeline; see
// [Client.AcquireDetached] and [ParseGrantRef]. It never releases the grant (HF-11.47).
//
// Under renews the grant before it calls fn, and returns a [*LostError] if it has ended. Until fn returns, it
// renews it after a third of the remaining time, or after 10s. The context of fn is cancelled if the grant is
// lost. If fn returns nil, Under renews the grant once more, and returns a [*LostError] if it was lost. If fn
// fails after a loss, the error wraps both that of fn and the [*LostError].
//
// The context of fn is in the block of the grant: a [Client.ReentrantLock] enters it, and any other acquire
// that would wait for it returns [ErrSelfDeadlock].
//
// If ref names a cached grant, Under returns [ErrInvalidArgument] without calling fn (HF-32.18).
func (c *Client) Under(ctx context.Context, ref GrantRef, fn func(ctx context.Context, g *BorrowedGrant) error) error {
	g := newBorrowedGrant(c, ref)
	if err := g.renew(ctx); err != nil {
		return err
	}
	if err := g.Check(); err != nil {
		return err
	}
	defer g.giveBack()
	if err := g.runBlock(ctx, fn); err != nil {
		// A function that the loss has stopped usually returns only context.Canceled.
		if lost := g.Check(); lost != nil && !errors.Is(err, lost) {
			return fmt.Errorf("%w: %w", err, lost)
		}
		return err
	}
	// If the cluster is unreachable, the deadline still proves that the grant was held.
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(g.Remaining(), c.cfg.callTimeout))
	defer cancel()
	_ = g.renew(last)
	return g.Check()
}

// runBlock keeps the grant renewed while fn runs, even after ctx is done.
func (g *BorrowedGrant) runBlock(ctx context.Context, fn func(context.Context, *BorrowedGrant) error) error {
	var background sync.WaitGroup
	defer background.Wait()
	running, done := cancelWith(g.loss, g.c.ctx)
	defer done()
	background.Go(func() { g.keepRenewed(running) })
	background.Go(func() { g.enforceDeadline(running) })

	ctx, cancel := context.WithCancelCause(withScope(ctx, scopeOf(ctx, g.c).under(g)))
	defer func() { cancel(context.Cause(g.loss)) }()
	g.cancelOnLoss(ctx, cancel)
	return fn(ctx, g)
}

func (g *BorrowedGrant) keepRenewed(ctx context.Context) {
	for failures := 0; ; {
		delay := min(g.Remaining()/3, maxBorrowedRenewal)
		if failures > 0 {
			delay = min(delay, transport.Backoff(failures))
		}
		if !clock.Sleep(ctx, max(delay, minBorrowedRenewal)) {
			return
		}
		// A limit on each call keeps its backoff short compared with the remaining time.
		call, cancel := context.WithTimeout(ctx, g.Remaining()/2)
		failures++
		if g.renew(call) == nil {
			failures = 0
		}
		cancel()
	}
}

// enforceDeadline reports the loss on time. It also polls, because timers stop during suspend (HF-11.2).
func (g *BorrowedGrant) enforceDeadline(ctx context.Context) {
	for g.Check() == nil && clock.Sleep(ctx, min(g.Remaining(), time.Second)) {
	}
	_ = g.Check() // the client may have been closed
}

// renew makes one call, with retries. If the grant has ended, it records and returns the loss.
func (g *BorrowedGrant) renew(ctx context.Context) error {
	var maxAttempt time.Duration
	if left := g.Remaining(); left > 0 {
		maxAttempt = max(left/4, 100*time.Millisecond) // leaves time to try another node
	}
	resp, timing, err := g.c.renewGrant(ctx, g.ref, maxAttempt)
	switch reasonOf(err) {
	case ErrNotHolder, ErrSessionExpired, ErrSessionNotFound:
		reason := lostReasonOf(asError(err).Ended)
		if asError(err).Ended == "" && g.Remaining() > 0 { // it cannot have expired (HF-2.6)
			reason = LostRevoked
		}
		return g.lose(reason, asError(err).Message)
	}
	if err != nil {
		return err
	}
	grant := resp.GetGrant()
	left, revoking := grant.GetExpiresIn().AsDuration(), false
	if at := grant.GetReleaseRequested().GetDeadlineMs(); at > 0 {
		untilRevoked := session.LocalDuration(at - resp.GetStamp().GetTimeMs())
		left, revoking = min(left, untilRevoked), untilRevoked <= left+time.Millisecond
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.validUntil != 0 && g.validUntil <= g.c.cfg.clock.Now() {
		return nil // a late response does not undo an expiry
	}
	if g.validUntil == 0 {
		g.rtt = min(timing.RTT, left/10) // the first call also had to connect (HF-11.2)
	} else {
		g.rtt += (timing.RTT - g.rtt) / 8
	}
	g.token, g.claims, g.revoking = grant.GetToken(), session.ClaimsFromProto(grant.GetClaims()), revoking
	g.validUntil = timing.Sent + left - session.Margin(g.rtt) - g.c.cfg.safetyMargin
	return nil
}
