package rpc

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
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/proposer"
)

// HF-7.3: a connection that broke after something was sent leaves the outcome unknown, and that is
// what is said even if later tries surely did nothing. One that was never made is not done.
func TestBrokenForwards(t *testing.T) {
	for name, c := range map[string]struct {
		errs []error // of the tries, one after the other; then no leader is known
		call *peerv1.Call
		want v1.ErrorReason
	}{
		"never sent": {
			[]error{fmt.Errorf("dial: %w", ErrNotSent)}, releaseCall(1), v1.ErrorReason_ERROR_REASON_NO_QUORUM,
		},
		"broken": {
			[]error{errors.New("reset")}, releaseCall(1), v1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN,
		},
		"broken, then never sent": {
			[]error{errors.New("reset"), ErrNotSent}, releaseCall(1), v1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN,
		},
		"broken, then refused": {
			[]error{errors.New("reset"), connectError(fail(v1.ErrorReason_ERROR_REASON_RATE_LIMITED, "full"))},
			releaseCall(1), v1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN,
		},
		"broken, and not to be repeated": {
			[]error{errors.New("reset"), nil}, releaseCall(0), v1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN,
		},
		"broken, then done": {[]error{errors.New("reset"), nil}, releaseCall(1), 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &follower{}
				f.leaderIs("n2")
				tries := 0
				f.forward = func(_ context.Context, r *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
					err := c.errs[tries]
					if tries++; tries == len(c.errs) {
						f.leaderIs("")
					}
					return done(r), err
				}
				_, err := f.services().bring(t.Context(), c.call)
				if c.want == 0 {
					if err != nil {
						t.Errorf("got %v", err)
					}
					return
				}
				if got := reasonOf(t, err); got != c.want {
					t.Errorf("got %v, want %v", got, c.want)
				}
			})
		})
	}
}

// Calls that arrive while others are on their way travel together, in order; renewals, which wait
// at the leader for company, keep nobody else waiting.
func TestForwardsAreMerged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &follower{}
		f.leaderIs("n2")
		var mu sync.Mutex
		var sizes []int
		f.forward = func(_ context.Context, r *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
			if r.GetCalls()[0].GetRenewSession() != nil {
				time.Sleep(time.Second)
				return &peerv1.ForwardResponse{Replies: []*peerv1.Reply{
					{Reply: &peerv1.Reply_RenewSession{RenewSession: &v1.RenewSessionResponse{}}},
				}}, nil
			}
			mu.Lock()
			sizes = append(sizes, len(r.GetCalls()))
			mu.Unlock()
			time.Sleep(10 * time.Millisecond)
			return done(r), nil
		}
		s := f.services()
		var all sync.WaitGroup
		bring := func(call *peerv1.Call) {
			all.Go(func() {
				if _, err := s.bring(t.Context(), call); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		bring(renewal(1))
		begin := time.Now()
		for i := range uint64(100) {
			bring(releaseCall(i + 1))
		}
		all.Wait()
		mu.Lock()
		defer mu.Unlock()
		if fmt.Sprint(sizes) != "[1 1 98]" {
			t.Errorf("sizes: %v", sizes)
		}
		if took := time.Since(begin); took > 1100*time.Millisecond {
			t.Errorf("it took %v", took)
		}
	})
}

// HF-10.6: nobody waits at a follower for what one session sends, however much that is; nor for the answers to it.
func TestForwardsDoNotWaitForAFlood(t *testing.T) {
	long := &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: &v1.AcquireRequest{Name: strings.Repeat("a", 200)}}}
	renew := &v1.Operation{Operation: &v1.Operation_Renew{Renew: &v1.RenewRequest{GrantId: 1}}} // its answer has all names
	t.Run("long operations", func(t *testing.T) { forwardBeside(t, slices.Repeat([]*v1.Operation{long}, 30)) })
	t.Run("many operations", func(t *testing.T) { forwardBeside(t, slices.Repeat([]*v1.Operation{renew}, 600)) })
}

func forwardBeside(t *testing.T, operations []*v1.Operation) {
	synctest.Test(t, func(t *testing.T) {
		f := &follower{}
		f.leaderIs("n2")
		f.forward = func(_ context.Context, r *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
			time.Sleep(20 * time.Millisecond)
			return done(r), nil
		}
		s := f.services()
		var flood sync.WaitGroup
		for range 100 {
			flood.Go(func() {
				if _, err := s.bring(t.Context(), executeCall(2, operations)); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		begin := time.Now()
		if _, err := s.bring(t.Context(), releaseCall(1)); err != nil {
			t.Error(err)
		}
		if took := time.Since(begin); took > 20*time.Millisecond {
			t.Errorf("a release took %v", took)
		}
		flood.Wait()
	})
}

// The leader may keep acquires that must wait until something frees their locks, so that must not wait for them here.
func TestAReleaseDoesNotWaitForAcquires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &follower{}
		f.leaderIs("n2")
		released := make(chan struct{})
		f.forward = func(_ context.Context, r *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
			if r.GetCalls()[0].GetExecute() == nil {
				close(released)
			}
			<-released
			return done(r), nil
		}
		s := f.services()
		begin := time.Now()
		var all sync.WaitGroup
		bring := func(call *peerv1.Call) {
			all.Go(func() {
				if _, err := s.bring(t.Context(), call); err != nil {
					t.Error(err)
				}
			})
			synctest.Wait()
		}
		for i := range uint64(forwardsInFlight) {
			bring(executeCall(i+2, []*v1.Operation{{Operation: &v1.Operation_Acquire{
				Acquire: &v1.AcquireRequest{Name: "a", Wait: durationpb.New(time.Minute)},
			}}}))
		}
		bring(releaseCall(1))
		all.Wait()
		if took := time.Since(begin); took > forwardPause {
			t.Errorf("it took %v", took)
		}
	})
}

// A call whose caller gives up before it was sent was not done; after that, nobody knows.
func TestForwardsThatAreGivenUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &follower{}
		f.leaderIs("n2")
		f.forward = func(ctx context.Context, _ *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
			<-ctx.Done()
			return nil, context.Cause(ctx)
		}
		s := f.services()
		reasons := make([]v1.ErrorReason, forwardsInFlight+1)
		var all sync.WaitGroup
		for i := range reasons {
			all.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				reasons[i] = s.commands.forward(ctx, releaseCall(1)).GetError().GetReason()
			})
			synctest.Wait()
		}
		all.Wait()
		for i, got := range reasons {
			want := v1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN
			if i == forwardsInFlight {
				want = v1.ErrorReason_ERROR_REASON_NOT_LEADER
			}
			if got != want {
				t.Errorf("call %d: %v", i, got)
			}
		}
		time.Sleep(patience) // the merged calls end, too
	})
}

// HF-10.3: a leader that hangs, with what was sent to it, does not hold up what the next one can do.
func TestForwardsDoNotWaitForALeaderThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &follower{}
		f.leaderIs("n2")
		f.forward = func(ctx context.Context, r *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
			if _, addr := f.Leader(); addr == "n2" {
				<-ctx.Done()
				return nil, context.Cause(ctx)
			}
			return done(r), nil
		}
		f.submit = func(context.Context, proposer.Batch) (proposer.Answer, error) {
			return proposer.Answer{Results: make([]locktable.Result, 1)}, nil
		}
		s := f.services()
		for next, change := range map[string]func(){
			"another": func() { f.leaderIs("n3") },
			"itself":  func() { f.leaderIs(""); f.leads.Store(true) },
		} {
			f.leaderIs("n2")
			begin := time.Now()
			var all sync.WaitGroup
			for range forwardsInFlight + 1 { // the last one waits behind
				all.Go(func() {
					if _, err := s.bring(t.Context(), releaseCall(1)); err != nil {
						t.Errorf("%s: %v", next, err)
					}
				})
				synctest.Wait()
			}
			time.Sleep(600 * time.Millisecond)
			change()
			all.Wait()
			if took := time.Since(begin); took > 800*time.Millisecond {
				t.Errorf("%s: it took %v", next, took)
			}
			f.leads.Store(false)
		}
	})
}
