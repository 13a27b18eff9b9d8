package rpc

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/proposer"
)

// laggingNode never applies the index that a read waits for.
type laggingNode struct{ *follower }

func (laggingNode) WaitApplied(ctx context.Context, _ uint64) error {
	<-ctx.Done()
	return ctx.Err()
}

// HF-10.2: a node that knows a leader does not claim that there is none.
func TestTimeoutsNameTheirCause(t *testing.T) {
	const notLeader, noQuorum = v1.ErrorReason_ERROR_REASON_NOT_LEADER, v1.ErrorReason_ERROR_REASON_NO_QUORUM
	read := func(ctx context.Context, s *Services) error { return s.view(ctx, false, nil) }
	write := func(ctx context.Context, s *Services) error {
		_, err := s.bring(ctx, releaseCall(1))
		return err
	}
	queuedWrite := func(ctx context.Context, s *Services) error {
		for range forwardsInFlight {
			go func() { _ = write(ctx, s) }()
			synctest.Wait()
		}
		return write(ctx, s)
	}
	for name, c := range map[string]struct {
		leader    string
		submitErr error
		call      func(context.Context, *Services) error
		reason    v1.ErrorReason
		message   string
	}{
		"follower lags":         {"n2", nil, read, notLeader, "node n1 is behind the leader"},
		"forward queue is slow": {"n2", nil, queuedWrite, notLeader, "timed out in the forwarding queue of node n1"},
		"write is not proposed": {"n1", proposer.ErrNoQuorum, write, noQuorum, "leader n1 did not commit"},
		"read is not committed": {"n1", proposer.ErrOutcomeUnknown, read, noQuorum, "leader n1 did not commit"},
		"no leader":             {"", nil, read, noQuorum, "no leader"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &follower{
					submit: func(context.Context, proposer.Batch) (proposer.Answer, error) { return proposer.Answer{}, c.submitErr },
					forward: func(ctx context.Context, _ *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
						<-ctx.Done()
						return nil, ctx.Err()
					},
				}
				f.leaderIs(c.leader)
				f.leads.Store(c.leader == "n1")
				s := f.services()
				s.Node = laggingNode{f}
				for _, timeout := range []time.Duration{time.Second, time.Minute} { // the caller's expires first, or the node's
					ctx, cancel := context.WithTimeout(t.Context(), timeout)
					err := c.call(ctx, s)
					cancel()
					var got *Failure
					if !errors.As(err, &got) || got.Detail.GetReason() != c.reason || !strings.Contains(err.Error(), c.message) {
						t.Errorf("timeout %v: got %v, want %v with %q", timeout, err, c.reason, c.message)
					}
					time.Sleep(time.Minute)
				}
			})
		})
	}
}
