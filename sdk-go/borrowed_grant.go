package holdfast

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

// BorrowedGrant is the grant of another process under which [Client.Under] runs a function. Like a [Handle], it
// provides the fencing token and reports a loss, but it cannot release the grant. It is safe for concurrent use.
type BorrowedGrant struct {
	c          *Client
	ref        GrantRef
	loss       context.Context // cancelled, with a *LostError as the cause, when the grant is lost
	signalLoss context.CancelCauseFunc

	mu         sync.Mutex // never held together with another mutex
	token      int64
	claims     []session.Claim
	validUntil time.Duration        // on the client's clock; 0 before the first renewal
	revoking   bool                 // an operator has set that deadline
	rtt        time.Duration        // smoothed round-trip time
	returned   bool                 // Under has returned
	heirs      map[*Handle]struct{} // unreleased handles that have inherited the token
}

func newBorrowedGrant(c *Client, ref GrantRef) *BorrowedGrant {
	g := &BorrowedGrant{c: c, ref: ref, heirs: map[*Handle]struct{}{}}
	g.loss, g.signalLoss = context.WithCancelCause(context.Background())
	return g
}

// Ref returns the reference that was passed to Under.
func (g *BorrowedGrant) Ref() GrantRef { return g.ref }

// Name returns the lock's name, or the first name if the grant has several.
func (g *BorrowedGrant) Name() string { return g.Claims()[0].Name }

// Claims returns a copy of the names and modes that the grant holds.
func (g *BorrowedGrant) Claims() []Claim { return mapSlice(g.heldClaims(), publicClaim) }

// Token returns the fencing token; see [Handle.Token].
func (g *BorrowedGrant) Token() int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.token
}

// Lost returns a channel that is closed if the grant is lost before Under returns.
func (g *BorrowedGrant) Lost() <-chan struct{} { return g.loss.Done() }

// Check returns nil if the grant is still valid, and otherwise a [*LostError], or [ErrReleased] after Under has
// returned. Like [Handle.Check], it reads the clock and makes no RPC.
func (g *BorrowedGrant) Check() error {
	g.mu.Lock()
	returned, expired, revoking := g.returned, g.validUntil <= g.c.cfg.clock.Now(), g.revoking
	g.mu.Unlock()
	switch {
	case g.loss.Err() != nil:
		return context.Cause(g.loss)
	case returned:
		return &Error{Reason: ErrReleased, Message: g.label() + " is no longer kept renewed"}
	case g.c.ctx.Err() != nil:
		return g.lose(LostClosed, "the client was closed")
	case expired && revoking:
		return g.lose(LostRevoked, "the deadline of a release request has passed")
	case expired:
		return g.lose(LostExpired, "the grant could not be renewed in time, or reached its maximum hold time")
	}
	return nil
}

// Remaining returns how long the grant stays valid without another renewal, or 0 if Check would fail.
func (g *BorrowedGrant) Remaining() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.returned || g.loss.Err() != nil || g.c.ctx.Err() != nil {
		return 0
	}
	return max(0, g.validUntil-g.c.cfg.clock.Now())
}

// String returns the lock's name, the grant reference and the fencing token.
func (g *BorrowedGrant) String() string {
	return fmt.Sprintf("%s (grant %s, token %d)", g.label(), g.ref, g.Token())
}

// MarshalText encodes the result of [BorrowedGrant.String], which encoding/json and log/slog then use.
func (g *BorrowedGrant) MarshalText() ([]byte, error) { return []byte(g.String()), nil }

func (g *BorrowedGrant) heldClaims() []session.Claim {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.claims
}

func (g *BorrowedGrant) label() string {
	if claims := g.heldClaims(); len(claims) > 0 {
		return session.Label(claims)
	}
	return "grant " + g.ref.String()
}

// lose marks the grant and its heirs as lost, and returns the first loss.
func (g *BorrowedGrant) lose(reason LostReason, detail string) error {
	g.signalLoss(&LostError{Name: g.label(), Token: g.Token(), Reason: reason, Detail: detail})
	g.passOnLoss()
	return context.Cause(g.loss)
}

func (g *BorrowedGrant) passOnLoss() {
	lost := asLoss(context.Cause(g.loss))
	if lost == nil {
		return
	}
	g.mu.Lock()
	heirs := slices.Collect(maps.Keys(g.heirs))
	g.mu.Unlock()
	for _, h := range heirs {
		h.ref.LoseWithParent(session.LossReason(lost.Reason), lost.Detail)
	}
}

// addHeir makes a handle that has inherited the grant's token share its loss.
func (g *BorrowedGrant) addHeir(h *Handle) {
	g.mu.Lock()
	g.heirs[h] = struct{}{}
	g.mu.Unlock()
	g.passOnLoss()
}

// removeHeir undoes addHeir. g may be nil.
func (g *BorrowedGrant) removeHeir(h *Handle) {
	if g == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.heirs, h)
}

// cancelOnLoss calls cancel, which belongs to ctx, if the grant is lost before ctx is done.
func (g *BorrowedGrant) cancelOnLoss(ctx context.Context, cancel context.CancelCauseFunc) {
	stop := context.AfterFunc(g.loss, func() { cancel(context.Cause(g.loss)) })
	context.AfterFunc(ctx, func() { stop() })
}

// giveBack ends the borrowing. As after the release of a parent, the heirs keep their own grants.
func (g *BorrowedGrant) giveBack() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.returned = true
	clear(g.heirs)
}

// isActive reports whether Under has not yet returned.
func (g *BorrowedGrant) isActive() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.returned
}
