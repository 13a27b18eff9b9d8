package holdfast

import (
	"context"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

func TestLeadCampaignsAgainAfterLoss(t *testing.T) {
	for name, lose := range map[string]func(*fakeCluster, *Handle){
		"revocation": func(f *fakeCluster, h *Handle) { f.Revoke(h.GrantID(), "test") },
		"long outage": func(f *fakeCluster, h *Handle) {
			end := time.Now().Add(3 * time.Minute)
			f.Inject(func(fakecluster.Call) fakecluster.Fault {
				if time.Now().After(end) {
					return fakecluster.Fault{}
				}
				return fakecluster.Fault{Err: fakecluster.WireError(connect.CodeUnavailable, &v1.Error{Reason: v1.ErrorReason_ERROR_REASON_NO_QUORUM})}
			})
			f.ReleaseAtServer(h.GrantID()) // stands in for the expiry of the session
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
				defer cancel()
				var tokens []int64
				err := c.Election("scheduler").Lead(ctx, "one", func(ctx context.Context, h *Handle) error {
					tokens = append(tokens, h.Token())
					if len(tokens) == 1 {
						lose(f, h)
						<-ctx.Done()
						wantErr(t, context.Cause(ctx), ErrLost)
					}
					return nil
				})
				if err != nil || len(tokens) != 2 || tokens[1] <= tokens[0] {
					t.Errorf("Lead = %v with tokens %v, want nil and two increasing tokens", err, tokens)
				}
			})
		})
	}
}

// An error of the function is not mistaken for a failed campaign or a lost term.
func TestLeadResignsAndReturnsFunctionError(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, _ *fakeCluster, c *Client) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		e := c.Election("scheduler", WithWaitLimit(0))
		for _, want := range []error{ErrLost, ErrUnavailable} {
			wantErr(t, e.Lead(ctx, "one", func(context.Context, *Handle) error { return want }), want)
		}
	})
}

func TestLeadKeepsLeadershipUntilFunctionReturns(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, _ *fakeCluster, c *Client) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		e := c.Election("scheduler", WithWaitLimit(time.Second))
		wantErr(t, e.Lead(ctx, "one", func(ctx context.Context, h *Handle) error {
			<-ctx.Done()
			time.Sleep(time.Second)
			wantErr(t, h.Check(), nil)
			return ctx.Err()
		}), context.DeadlineExceeded)
		must[*Handle](t)(e.Campaign(t.Context(), "two"))
	})
}

func TestLeadStopsCampaigning(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, _ *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Election("scheduler").Campaign(t.Context(), "one"))
		lead := func(ctx context.Context, e *Election) error {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			return e.Lead(ctx, "two", func(context.Context, *Handle) error { return nil })
		}
		wantErr(t, lead(h.Context(), c.Election("scheduler")), context.DeadlineExceeded)
		wantErr(t, lead(t.Context(), c.Election("scheduler", WithWaitLimit(0))), ErrHeld)
		wantErr(t, lead(t.Context(), c.Election("\xff")), ErrInvalidName)
		wantErr(t, c.Close(t.Context()), nil)
		wantErr(t, lead(t.Context(), c.Election("scheduler")), ErrClosed)
	})
}
