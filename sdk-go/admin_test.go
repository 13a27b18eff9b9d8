package holdfast

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

// The retry finds that the first attempt has already ended the grant.
func TestRevokeSucceedsAfterLostResponse(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.N == 1 {
				return fakecluster.Fault{DropResponse: true}
			}
			return fakecluster.Fault{Err: fakecluster.WireError(connect.CodeFailedPrecondition, &v1.Error{Reason: v1.ErrorReason_ERROR_REASON_NOT_HOLDER})}
		})
		if err := c.Admin().RevokeGrant(t.Context(), GrantRef{SessionID: 1, GrantID: 7}, ""); err != nil {
			t.Error(err)
		}
		wantErr(t, c.Admin().RevokeGrant(t.Context(), GrantRef{SessionID: 1, GrantID: 7}, ""), ErrNotHolder)
	})
}

func TestAdminCallTimeout(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			return fakecluster.Fault{Hang: call.Method == "GetStatus"}
		})
		start := time.Now()
		_, err := c.Admin().Status(t.Context())
		wantErr(t, err, ErrUnavailable)
		if took := time.Since(start); took != 30*time.Second {
			t.Errorf("after %v", took)
		}
	})
}

// HF-11.7
func TestOutcomeOfRetriedCalls(t *testing.T) {
	reject := func(r v1.ErrorReason) fakecluster.Fault {
		return fakecluster.Fault{Err: fakecluster.WireError(connect.CodeUnavailable, &v1.Error{Reason: r})}
	}
	noQuorum, gone := reject(v1.ErrorReason_ERROR_REASON_NO_QUORUM), reject(v1.ErrorReason_ERROR_REASON_NOT_HOLDER)
	ref := GrantRef{SessionID: 1, GrantID: 7}
	for name, test := range map[string]struct {
		first, rest fakecluster.Fault
		down        bool // the first endpoint refuses connections
		want        Reason
	}{
		"lost response, then no quorum":   {first: fakecluster.Fault{DropResponse: true}, rest: noQuorum, want: ErrOutcomeUnknown},
		"lost response, then throttled":   {first: fakecluster.Fault{DropResponse: true}, rest: fakecluster.RateLimited(), want: ErrOutcomeUnknown},
		"unknown outcome, then no quorum": {first: reject(v1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN), rest: noQuorum, want: ErrOutcomeUnknown},
		"no quorum, then no response":     {first: noQuorum, rest: fakecluster.Fault{Hang: true}, want: ErrOutcomeUnknown},
		"no quorum throughout":            {first: noQuorum, rest: noQuorum, want: ErrNoQuorum},
		"no quorum, then gone":            {first: noQuorum, rest: gone, want: ErrNotHolder},
		"refused, then gone":              {down: true, first: gone, rest: gone, want: ErrNotHolder},
	} {
		for method, call := range map[string]func(context.Context, *Client) error{
			"RevokeGrant": func(ctx context.Context, c *Client) error { return c.Admin().RevokeGrant(ctx, ref, "") },
			"Release": func(ctx context.Context, c *Client) error {
				_, err := c.ReleaseDetached(ctx, ref)
				return err
			},
		} {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster(t)
				c := f.client([]string{"n2", "n1"})
				defer f.stop(c)
				f.SetDown("n1", test.down)
				f.Inject(func(call fakecluster.Call) fakecluster.Fault {
					switch {
					case call.Method != method:
						return fakecluster.Fault{}
					case call.N == 1:
						return test.first
					}
					return test.rest
				})
				err := call(t.Context(), c)
				// NO_QUORUM may be the cause of CIRCUIT_OPEN, but must never accompany an unknown outcome.
				if !errors.Is(err, test.want) || errors.Is(err, ErrOutcomeUnknown) && errors.Is(err, ErrNoQuorum) {
					t.Errorf("%s, %s: got %s (%v), want %s", method, name, reasonOf(err), err, test.want)
				}
			})
		}
	}
}

// HF-11.7
func TestOnlyCallsThatChangeStateHaveUnknownOutcomes(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		seen := map[string]bool{}
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if !seen[call.Method] {
				seen[call.Method] = true
				return fakecluster.Fault{DropResponse: true}
			}
			return fakecluster.Fault{Err: fakecluster.WireError(connect.CodeUnavailable, &v1.Error{Reason: v1.ErrorReason_ERROR_REASON_NO_QUORUM})}
		})
		wantErr(t, h.Release(t.Context()), ErrOutcomeUnknown)
		if _, err := c.GetLock(t.Context(), "a"); !errors.Is(err, ErrUnavailable) || errors.Is(err, ErrOutcomeUnknown) {
			t.Errorf("a read failed with %v", err)
		}
		f.Inject(nil)
	})
}
