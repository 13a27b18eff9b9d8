package router

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
)

// HF-7.3: a connection that breaks after sending leaves the outcome unknown, even if later attempts
// have no effect. A failed dial has no effect.
func TestForwardErrorClassification(t *testing.T) {
	for name, c := range map[string]struct {
		errs []error // one per attempt; the leader is lost after the last
		call *peerv1.Call
		want v1.ErrorReason
	}{
		"never sent": {
			[]error{fmt.Errorf("dial: %w", ErrNotSent)}, releaseCall(1), apierror.NoQuorum,
		},
		"broken": {
			[]error{errors.New("reset")}, releaseCall(1), apierror.OutcomeUnknown,
		},
		"broken, then never sent": {
			[]error{errors.New("reset"), ErrNotSent}, releaseCall(1), apierror.OutcomeUnknown,
		},
		"broken, then rate limited": {
			[]error{errors.New("reset"), apierror.ToConnect(apierror.New(apierror.RateLimited, "full"))},
			releaseCall(1), apierror.OutcomeUnknown,
		},
		"broken, not idempotent": {
			[]error{errors.New("reset"), nil}, releaseCall(0), apierror.OutcomeUnknown,
		},
		"broken, then succeeded": {[]error{errors.New("reset"), nil}, releaseCall(1), 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				node := &rpctest.Node{}
				node.SetLeader("n2")
				attempts := 0
				node.OnForward = func(_ context.Context, req *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
					err := c.errs[attempts]
					attempts++
					if attempts == len(c.errs) {
						node.SetLeader("")
					}
					return successReplies(req), err
				}
				_, err := newTestRouter(node).RouteToLeader(t.Context(), c.call)
				if c.want == 0 {
					if err != nil {
						t.Errorf("unexpected result: %v", err)
					}
					return
				}
				if got := err.GetReason(); got != c.want {
					t.Errorf("got %v, want %v", got, c.want)
				}
			})
		})
	}
}

// Calls that arrive while others are in flight are batched, and a slow renewal does not delay them.
func TestForwardBatchesQueuedCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &rpctest.Node{}
		node.SetLeader("n2")
		var mu sync.Mutex
		var sizes []int
		node.OnForward = func(_ context.Context, req *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
			if req.GetCalls()[0].GetRenewSession() != nil {
				time.Sleep(time.Second)
				return &peerv1.ForwardResponse{Replies: []*peerv1.Reply{
					{Reply: &peerv1.Reply_RenewSession{RenewSession: &v1.RenewSessionResponse{}}},
				}}, nil
			}
			mu.Lock()
			sizes = append(sizes, len(req.GetCalls()))
			mu.Unlock()
			time.Sleep(10 * time.Millisecond)
			return successReplies(req), nil
		}
		router := newTestRouter(node)
		var wg sync.WaitGroup
		routeAsync := func(call *peerv1.Call) {
			wg.Go(func() {
				if _, err := router.RouteToLeader(t.Context(), call); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		routeAsync(renewSessionCall(1))
		start := time.Now()
		for i := range uint64(100) {
			routeAsync(releaseCall(i + 1))
		}
		wg.Wait()
		mu.Lock()
		defer mu.Unlock()
		if fmt.Sprint(sizes) != "[1 1 98]" {
			t.Errorf("batch sizes = %v, want [1 1 98]", sizes)
		}
		if elapsed := time.Since(start); elapsed > 1100*time.Millisecond {
			t.Errorf("calls were delayed: took %v", elapsed)
		}
	})
}

// HF-10.6: large requests or responses of one session do not delay other calls on a follower.
func TestLargeCallsDoNotDelayOthers(t *testing.T) {
	long := &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: &v1.AcquireRequest{Name: strings.Repeat("a", 200)}}}
	renew := &v1.Operation{Operation: &v1.Operation_Renew{Renew: &v1.RenewRequest{GrantId: 1}}} // small request, potentially large result
	t.Run("long operations", func(t *testing.T) { testReleaseDuringFlood(t, slices.Repeat([]*v1.Operation{long}, 30)) })
	t.Run("many operations", func(t *testing.T) { testReleaseDuringFlood(t, slices.Repeat([]*v1.Operation{renew}, 600)) })
}

func testReleaseDuringFlood(t *testing.T, operations []*v1.Operation) {
	synctest.Test(t, func(t *testing.T) {
		node := &rpctest.Node{}
		node.SetLeader("n2")
		node.OnForward = func(_ context.Context, req *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
			time.Sleep(20 * time.Millisecond)
			return successReplies(req), nil
		}
		router := newTestRouter(node)
		var flood sync.WaitGroup
		for range 100 {
			flood.Go(func() {
				if _, err := router.RouteToLeader(t.Context(), executeCall(2, operations)); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		start := time.Now()
		if _, err := router.RouteToLeader(t.Context(), releaseCall(1)); err != nil {
			t.Error(err)
		}
		if elapsed := time.Since(start); elapsed > 20*time.Millisecond {
			t.Errorf("release took %v, want one round trip of 20ms", elapsed)
		}
		flood.Wait()
	})
}

// The leader may delay blocked acquires until a release arrives, so the release must not queue
// behind them on the follower.
func TestReleaseOvertakesLingeringAcquires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &rpctest.Node{}
		node.SetLeader("n2")
		released := make(chan struct{})
		node.OnForward = func(_ context.Context, req *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
			if req.GetCalls()[0].GetExecute() == nil {
				close(released)
			}
			<-released
			return successReplies(req), nil
		}
		router := newTestRouter(node)
		start := time.Now()
		var wg sync.WaitGroup
		routeAsync := func(call *peerv1.Call) {
			wg.Go(func() {
				if _, err := router.RouteToLeader(t.Context(), call); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		for i := range uint64(maxForwardsInFlight) {
			routeAsync(executeCall(i+2, []*v1.Operation{{Operation: &v1.Operation_Acquire{
				Acquire: &v1.AcquireRequest{Name: "a", Wait: durationpb.New(time.Minute)},
			}}}))
		}
		routeAsync(releaseCall(1))
		wg.Wait()
		if elapsed := time.Since(start); elapsed > lingerDelay {
			t.Errorf("calls were delayed: took %v", elapsed)
		}
	})
}

// A call that times out in the queue had no effect. Once it is sent, its outcome is unknown.
func TestForwardTimeoutBeforeAndAfterSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &rpctest.Node{}
		node.SetLeader("n2")
		node.OnForward = func(ctx context.Context, _ *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
			<-ctx.Done()
			return nil, context.Cause(ctx)
		}
		router := newTestRouter(node)
		reasons := make([]v1.ErrorReason, maxForwardsInFlight+1)
		var wg sync.WaitGroup
		for i := range reasons {
			wg.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				reasons[i] = router.commands.forward(ctx, releaseCall(1)).GetError().GetReason()
			})
			synctest.Wait()
		}
		wg.Wait()
		for i, got := range reasons {
			want := apierror.OutcomeUnknown
			if i == maxForwardsInFlight {
				want = apierror.NotLeader
			}
			if got != want {
				t.Errorf("call %d: got %v, want %v", i, got, want)
			}
		}
		time.Sleep(RequestTimeout) // Let the Forward RPCs time out.
	})
}

// HF-10.3: calls that were sent to an unresponsive leader are retried as soon as it is replaced.
func TestForwardMovesToNewLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &rpctest.Node{}
		node.SetLeader("n2")
		node.OnForward = func(ctx context.Context, req *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
			if _, addr := node.Leader(); addr == "n2" {
				<-ctx.Done()
				return nil, context.Cause(ctx)
			}
			return successReplies(req), nil
		}
		node.OnSubmit = func(context.Context, proposer.Batch) (proposer.Response, error) {
			return proposer.Response{Results: make([]lockcmd.Result, 1)}, nil
		}
		router := newTestRouter(node)
		for name, elect := range map[string]func(){
			"another node is elected": func() { node.SetLeader("n3") },
			"this node is elected":    func() { node.SetLeader(""); node.Leading.Store(true) },
		} {
			node.SetLeader("n2")
			start := time.Now()
			var wg sync.WaitGroup
			for range maxForwardsInFlight + 1 { // The last call stays queued.
				wg.Go(func() {
					if _, err := router.RouteToLeader(t.Context(), releaseCall(1)); err != nil {
						t.Errorf("%s: %v", name, err)
					}
				})
				synctest.Wait()
			}
			time.Sleep(600 * time.Millisecond)
			elect()
			wg.Wait()
			if elapsed := time.Since(start); elapsed > 800*time.Millisecond {
				t.Errorf("%s: calls were delayed: took %v", name, elapsed)
			}
			node.Leading.Store(false)
		}
	})
}

func TestForwardBatcherSurvivesPanic(t *testing.T) {
	node := &rpctest.Node{OnForward: func(context.Context, *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) { panic("injected") }}
	node.SetLeader("n2")
	router := newTestRouter(node)
	for range maxForwardsInFlight + 1 {
		if _, err := router.RouteToLeader(t.Context(), releaseCall(1)); err.GetReason() != apierror.Internal {
			t.Errorf("unexpected result: %v", err)
		}
	}
}
