package router

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
)

// laggingNode never applies the index that a read waits for.
type laggingNode struct{ *rpctest.Node }

func (laggingNode) WaitApplied(ctx context.Context, _ uint64) error {
	<-ctx.Done()
	return ctx.Err()
}

// HF-10.2: a node that knows a leader does not claim that there is none.
func TestTimeoutsNameTheirCause(t *testing.T) {
	read := func(ctx context.Context, router *Router) *v1.Error { return router.WaitLinearizable(ctx) }
	write := func(ctx context.Context, router *Router) *v1.Error {
		_, err := router.RouteToLeader(ctx, releaseCall(1))
		return err
	}
	queuedWrite := func(ctx context.Context, router *Router) *v1.Error {
		for range maxForwardsInFlight {
			go func() { _ = write(ctx, router) }()
			synctest.Wait()
		}
		return write(ctx, router)
	}
	for name, c := range map[string]struct {
		leader    string
		submitErr error
		call      func(context.Context, *Router) *v1.Error
		reason    v1.ErrorReason
		message   string
	}{
		"follower lags":         {"n2", nil, read, apierror.NotLeader, "node n1 is behind the leader"},
		"forward queue is slow": {"n2", nil, queuedWrite, apierror.NotLeader, "timed out in the forwarding queue of node n1"},
		"write is not proposed": {"n1", proposer.ErrNoQuorum, write, apierror.NoQuorum, "leader n1 did not commit"},
		"read is not committed": {"n1", proposer.ErrOutcomeUnknown, read, apierror.NoQuorum, "leader n1 did not commit"},
		"no leader":             {"", nil, read, apierror.NoQuorum, "no leader"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				node := &rpctest.Node{
					OnSubmit: func(context.Context, proposer.Batch) (proposer.Response, error) {
						return proposer.Response{}, c.submitErr
					},
					OnForward: func(ctx context.Context, _ *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
						<-ctx.Done()
						return nil, ctx.Err()
					},
				}
				node.SetLeader(c.leader)
				node.Leading.Store(c.leader == "n1")
				router := newTestRouter(node)
				router.Node = laggingNode{node}
				for _, timeout := range []time.Duration{time.Second, time.Minute} { // shorter and longer than the router'router timeout
					ctx, cancel := context.WithTimeout(t.Context(), timeout)
					err := c.call(ctx, router)
					cancel()
					if err.GetReason() != c.reason || !strings.Contains(err.GetMessage(), c.message) {
						t.Errorf("timeout %v: got %v, want %v with %q", timeout, err, c.reason, c.message)
					}
					time.Sleep(time.Minute)
				}
			})
		})
	}
}

func TestOutcomeUnknownErrorStripsPrefixes(t *testing.T) {
	lost := errors.New("outcome unknown: leadership lost") // as returned by raftnode
	for want, err := range map[string]error{
		"leadership lost":                  fmt.Errorf("%w: %w", proposer.ErrOutcomeUnknown, lost),
		"timed out waiting for the result": proposer.ErrOutcomeUnknown,
	} {
		want = "the command may or may not have taken effect: " + want
		if got := OutcomeUnknownError(err).GetMessage(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
