package sdkgo

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// HF-11.47
func TestUnder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		url := startServer(t).URL()
		c, other := newClient(t, holdfast.Endpoints(url)), newClient(t, holdfast.Endpoints(url))
		ctx := testContext(t)
		detach := func(name string, opts ...holdfast.DetachedOption) *holdfast.Detached {
			d, err := other.AcquireDetached(ctx, other.Lock(name), opts...)
			wantErr(t, err, nil)
			return d
		}

		part(t, "is a block of the grant, which it leaves held", func(t *testing.T) {
			d := detach("deploy")
			wantErr(t, c.Under(ctx, d.Ref(), func(ctx context.Context, g *holdfast.BorrowedGrant) error {
				if g.Token() != d.Token || g.Name() != "deploy" || g.Ref() != d.Ref() {
					t.Errorf("running under %v, want %+v", g, d)
				}
				_, err := c.Lock("deploy").Acquire(ctx)
				wantErr(t, err, holdfast.ErrSelfDeadlock)
				tryIn(ctx, t, c.ReentrantLock("deploy"), holdfast.ErrHeld, holdfast.InBackground())
				inner := tryIn(ctx, t, c.Lock("unrelated"), nil)
				release(t, tryIn(inner.Context(), t, c.ReentrantLock("deploy/eu"), nil))
				return c.Run(ctx, func(ctx context.Context) error {
					return c.ReentrantLock("deploy").Do(ctx, func(_ context.Context, h *holdfast.Handle) error {
						if h.Token() != d.Token {
							t.Errorf("token %d, want %d", h.Token(), d.Token)
						}
						return nil
					})
				})
			}), nil)
			_, err := other.ReleaseDetached(ctx, d.Ref())
			wantErr(t, err, nil)
			wantErr(t, c.Under(ctx, d.Ref(), nil), holdfast.ErrLost)
		})

		part(t, "honors an operator's deadline, and returns the function's error", func(t *testing.T) {
			d := detach("drained", holdfast.WithDetachedTTL(time.Hour))
			wantErr(t, other.Admin().RequestRelease(ctx, d.Ref(), "drain", time.Minute), nil)
			failure := errors.New("the step failed")
			wantErr(t, c.Under(ctx, d.Ref(), func(_ context.Context, g *holdfast.BorrowedGrant) error {
				if left := g.Remaining(); left <= 0 || left > time.Minute {
					t.Errorf("%v remain, want at most a minute", left)
				}
				return failure
			}), failure)
		})

		part(t, "fails if the grant is revoked meanwhile", func(t *testing.T) {
			d := detach("revoked")
			wantErr(t, c.Under(ctx, d.Ref(), func(ctx context.Context, _ *holdfast.BorrowedGrant) error {
				return other.Admin().RevokeGrant(ctx, d.Ref(), "test")
			}), holdfast.ErrLost)
		})

		part(t, "reports the loss that cancelled the function", func(t *testing.T) {
			d := detach("cancelled", holdfast.WithDetachedTTL(5*time.Second))
			err := c.Under(ctx, d.Ref(), func(ctx context.Context, _ *holdfast.BorrowedGrant) error {
				wantErr(t, other.Admin().RevokeGrant(ctx, d.Ref(), "test"), nil)
				<-ctx.Done()
				return ctx.Err()
			})
			wantErr(t, err, holdfast.ErrLost)
			wantErr(t, err, context.Canceled)
		})

		part(t, "rejects an incomplete reference", func(t *testing.T) {
			wantErr(t, c.Under(ctx, holdfast.GrantRef{GrantID: 1}, nil), holdfast.ErrInvalidArgument)
		})
	})
}

// HF-5.6, HF-11.48
func TestEndedParentGrantFailsAcquire(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		url := startServer(t).URL()
		c, other := newClient(t, holdfast.Endpoints(url)), newClient(t, holdfast.Endpoints(url))
		ctx := testContext(t)
		acquire(t, other.Lock("busy"))
		parent := acquire(t, other.Lock("deploy"))
		nested := holdfast.WithParentGrants(parent.Ref())
		acquires := []func() error{
			func() error { _, err := c.Lock("busy").Acquire(ctx, nested); return err },
			func() error { _, err := c.AcquireDetached(ctx, c.Lock("busy"), nested); return err },
		}
		waiting := []<-chan error{start(acquires[0]), start(acquires[1])}
		waitFor(t, func() bool { return waiters(t, c, "busy") == 2 })
		release(t, parent)
		for _, err := range []error{<-waiting[0], <-waiting[1], acquires[0](), acquires[1]()} {
			wantErr(t, err, holdfast.ErrLost)
			wantErr(t, err, holdfast.ErrParentLost)
		}
	})
}
