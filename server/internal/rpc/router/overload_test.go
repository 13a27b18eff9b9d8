package router

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/overload"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/ratelimit"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/waiters"
)

// severeDelay is far above the queueing delay from which a node refuses all new work.
const severeDelay = 5 * time.Second

// loadedLeader is a leader with a real lock table, one session, and a log backlog that the test sets.
type loadedLeader struct {
	*Router
	node    *rpctest.Node
	backlog atomic.Int64
	session uint64
	request uint64

	mu    sync.Mutex
	table locktable.Table
}

func newLoadedLeader() *loadedLeader {
	l := &loadedLeader{node: &rpctest.Node{}, table: locktable.New()}
	l.node.OnSubmit = func(_ context.Context, b proposer.Batch) (proposer.Response, error) {
		return proposer.Response{Results: l.apply(b.Commands...)}, nil
	}
	l.node.SetLeader("n1")
	l.node.Leading.Store(true)
	l.Router = newTestRouter(l.node)
	l.Backlog = func() time.Duration { return time.Duration(l.backlog.Load()) }
	rules := l.table.AdmissionState().Policy
	l.Limits, l.Waiters = ratelimit.New(func() *policy.Policy { return rules }, l.view), l
	l.session = uint64(l.apply(&lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: 30_000})[0].Session)
	return l
}

func (l *loadedLeader) view(read func(locktable.Table)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	read(l.table)
}

func (l *loadedLeader) apply(commands ...lockcmd.Command) (results []lockcmd.Result) {
	l.view(func(t locktable.Table) {
		results = slices.Clone(t.Apply(lockcmd.Batch{Index: t.Index() + 1, Commands: commands}).Results)
	})
	return results
}

func (l *loadedLeader) grants() (n int) {
	l.view(func(t locktable.Table) { n = t.Status().Grants })
	return n
}

// Await implements Waiters for calls that do not have to wait.
func (l *loadedLeader) Await(_ context.Context, call waiters.Call) (waiters.Response, error) {
	return waiters.Response{Result: l.apply(call.Command)[0]}, nil
}

// sustain calls send for long enough that a delay does not count as a burst.
func sustain(send func()) {
	for range 100 {
		time.Sleep(50 * time.Millisecond)
		send()
	}
}

func (l *loadedLeader) setBacklog(delay time.Duration) {
	l.backlog.Store(int64(delay))
	sustain(func() { l.Load().Begin("", 1, 0) })
}

func (l *loadedLeader) acquire(name string, wait time.Duration) *v1.Operation {
	l.request++
	return &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: &v1.AcquireRequest{
		RequestId: l.request, Owner: fmt.Sprint(l.request), Name: name, Wait: durationpb.New(wait),
	}}}
}

func (l *loadedLeader) release(grant int64) *v1.Operation {
	l.request++
	return &v1.Operation{Operation: &v1.Operation_Release{Release: &v1.ReleaseRequest{RequestId: l.request, GrantId: grant}}}
}

func (l *loadedLeader) execute(t *testing.T, operations ...*v1.Operation) *v1.ExecuteResponse {
	t.Helper()
	reply, err := l.RouteToLeader(t.Context(), executeCall(l.session, operations))
	if err != nil {
		t.Fatal(err)
	}
	return reply.GetExecute()
}

func (l *loadedLeader) grant(t *testing.T, name string) int64 {
	t.Helper()
	return l.execute(t, l.acquire(name, 0)).GetResults()[0].GetAcquire().GetGrant().GetId()
}

func renewOperation(grant int64) *v1.Operation {
	return &v1.Operation{Operation: &v1.Operation_Renew{Renew: &v1.RenewRequest{GrantId: grant}}}
}

func sessionlessAcquire(name string) *v1.Operation {
	return &v1.Operation{Operation: &v1.Operation_Acquire{Acquire: &v1.AcquireRequest{Name: name}}}
}

func openSessionCall() *peerv1.Call {
	return &peerv1.Call{Call: &peerv1.Call_OpenSession{OpenSession: &v1.OpenSessionRequest{}}}
}

// HF-10.10: an overloaded leader refuses new work on each path, renews sessions, and recovers at once.
func TestOverloadedLeaderRefusesNewWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLoadedLeader()
		check := func(want v1.ErrorReason, wantGrants int) {
			t.Helper()
			_, opened := l.RouteToLeader(t.Context(), openSessionCall())
			_, blocking := l.RouteOperation(t.Context(), nil, sessionlessAcquire("a"))
			batched := l.execute(t, l.acquire("b", 0)).GetResults()[0].GetError()
			if opened.GetReason() != want || blocking.GetReason() != want || batched.GetReason() != want || l.grants() != wantGrants {
				t.Errorf("got %v, %v, %v and %d grants; want %v and %d", opened, blocking, batched, l.grants(), want, wantGrants)
			}
			if _, err := l.RouteToLeader(t.Context(), renewSessionCall(l.session)); err != nil {
				t.Errorf("renewal: %v", err)
			}
		}
		l.setBacklog(severeDelay)
		check(apierror.RateLimited, 0)
		l.backlog.Store(0)
		check(0, 2)
	})
}

// HF-10.10: only the acquires of a batch are refused, and each result stays in its position.
func TestOverloadSplitsMixedBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLoadedLeader()
		kept, released := l.grant(t, "kept"), l.grant(t, "released")
		l.setBacklog(severeDelay)
		resp := l.execute(t, l.acquire("a", 0), l.release(released), l.acquire("b", 0), renewOperation(kept))
		got := resp.GetResults()
		if len(got) != 4 || got[0].GetError().GetReason() != apierror.RateLimited || got[1].GetRelease() == nil ||
			got[2].GetError().GetReason() != apierror.RateLimited || got[3].GetRenew().GetGrant().GetId() != kept || l.grants() != 1 {
			t.Fatalf("got %v and %d grants; want a refusal, a release, a refusal, a renewal and 1 grant", got, l.grants())
		}
		if pause, want := resp.GetThrottleTime().AsDuration(), got[0].GetError().GetRetryAfter().AsDuration(); pause != want || pause == 0 {
			t.Errorf("throttle_time = %v, want the retry time of %v", pause, want)
		}
	})
}

// HF-10.10: a client is told to pause, except while that would make it hold or wait for a lock for longer.
func TestThrottleTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLoadedLeader()
		if got := l.execute(t, l.release(l.grant(t, "a"))).GetThrottleTime(); got != nil {
			t.Errorf("without a delay, throttle_time = %v, want none", got)
		}
		first, second := l.grant(t, "first"), l.grant(t, "second")
		l.setBacklog(overload.PauseDelay + time.Millisecond)
		for _, c := range []struct {
			name  string
			batch []*v1.Operation
			pause bool
		}{
			{"granted", []*v1.Operation{l.acquire("a", 0)}, false},
			{"queued", []*v1.Operation{l.acquire("a", time.Minute)}, false},
			{"renewed", []*v1.Operation{renewOperation(first)}, false},
			{"not granted", []*v1.Operation{l.acquire("a", 0)}, true},
			{"released", []*v1.Operation{l.release(first)}, true},
			{"granted and released", []*v1.Operation{l.acquire("b", 0), l.release(second)}, true},
		} {
			resp := l.execute(t, c.batch...)
			if resp.GetResults()[0].GetError() != nil || (resp.GetThrottleTime().AsDuration() > 0) != c.pause {
				t.Errorf("%s: got %v, want no error and a pause: %v", c.name, resp, c.pause)
			}
		}
		l.setBacklog(severeDelay)
		if resp := l.execute(t, l.acquire("c", 0)); resp.GetThrottleTime().AsDuration() <= 0 {
			t.Errorf("refused: got %v, want a pause", resp)
		}
	})
}

// HF-10.10: a follower sends its delay with both kinds of forwarded call.
func TestFollowerReportsDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var forwarded, awaited time.Duration
		node := &rpctest.Node{
			OnForward: func(_ context.Context, req *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
				forwarded = req.GetDelay().AsDuration()
				return successReplies(req), nil
			},
			OnAwait: func(_ context.Context, req *peerv1.AwaitRequest) error {
				awaited = req.GetDelay().AsDuration()
				return nil
			},
		}
		node.SetLeader("n2")
		r := newTestRouter(node)
		for _, want := range []time.Duration{severeDelay, 0} {
			r.Backlog = func() time.Duration { return want }
			_, _ = r.RouteToLeader(t.Context(), releaseCall(1))
			_, _ = r.RouteOperation(t.Context(), nil, sessionlessAcquire("a"))
			if forwarded != want || awaited != want {
				t.Errorf("reported %v with Forward and %v with Await, want %v", forwarded, awaited, want)
			}
		}
	})
}

// HF-10.10: waiting for a slow leader is not queueing delay until the calls no longer fit into one batch.
func TestForwardQueueIsQueueingDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		respond := make(chan struct{})
		node := &rpctest.Node{OnForward: func(_ context.Context, req *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) {
			<-respond
			return successReplies(req), nil
		}}
		node.SetLeader("n2")
		r := newTestRouter(node)
		var calls sync.WaitGroup
		const step = RequestTimeout / 4
		delayAfter := func(n int) time.Duration {
			for range n {
				calls.Go(func() { _, _ = r.RouteToLeader(t.Context(), releaseCall(1)) })
				synctest.Wait()
			}
			time.Sleep(step)
			return r.Load().Delay()
		}
		full, overflowing := delayAfter(maxForwardsInFlight+maxCallsPerForward), delayAfter(1)
		close(respond)
		calls.Wait()
		if drained := r.Load().Delay(); full != 0 || overflowing != step || drained != 0 {
			t.Errorf("delays = %v, %v, %v; want 0s, %v, 0s", full, overflowing, drained, step)
		}
	})
}

// HF-7.3, HF-10.10: a refusal says that nothing happened, which is wrong if an earlier attempt may commit.
func TestOverloadDoesNotHideUnknownOutcome(t *testing.T) {
	for name, send := range map[string]func(context.Context, *loadedLeader) *v1.Error{
		"batch": func(ctx context.Context, l *loadedLeader) *v1.Error {
			_, err := l.RouteToLeader(ctx, executeCall(l.session, []*v1.Operation{l.acquire("a", 0)}))
			return err
		},
		"operation": func(ctx context.Context, l *loadedLeader) *v1.Error {
			op := l.acquire("a", 0)
			op.GetAcquire().SessionId = l.session
			_, err := l.RouteOperation(ctx, nil, op)
			return err
		},
		"blocking operation": func(ctx context.Context, l *loadedLeader) *v1.Error {
			op := l.acquire("a", time.Minute)
			op.GetAcquire().SessionId = l.session
			_, err := l.RouteOperation(ctx, nil, op)
			return err
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLoadedLeader()
			l.setBacklog(severeDelay)
			// The first attempt is forwarded, and this node is elected while it is in flight.
			l.node.Leading.Store(false)
			l.node.SetLeader("n2")
			elect := func() error {
				l.node.Leading.Store(true)
				l.node.SetLeader("n1")
				return errors.New("reset")
			}
			l.node.OnAwait = func(context.Context, *peerv1.AwaitRequest) error { return elect() }
			l.node.OnForward = func(context.Context, *peerv1.ForwardRequest) (*peerv1.ForwardResponse, error) { return nil, elect() }
			err := send(t.Context(), l)
			if refused := l.Load().Status().RefusedAcquires; err.GetReason() != apierror.OutcomeUnknown || refused != 1 {
				t.Errorf("%s: got %v after %d refusals, want OUTCOME_UNKNOWN after one", name, err, refused)
			}
		})
	}
}

// HF-10.10: requests do not compete with an election for the CPU.
func TestRetrierDoesNotPollWithoutLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &rpctest.Node{}
		node.SetLeader("")
		const election = RequestTimeout * 3 / 4
		time.AfterFunc(election, func() { node.SetLeader("n2") })
		start, retry := time.Now(), newTestRouter(node).newRetrier()
		if again := retry.next(t.Context(), NoQuorumError()); !again || time.Since(start) != election {
			t.Errorf("next() = %v after %v, want true after the election at %v", again, time.Since(start), election)
		}
	})
}

func undeliveredAcquire() *lockcmd.Acquire {
	return &lockcmd.Acquire{
		Namespace: lockcmd.DefaultNamespace, Nonce: "n", TTL: 30_000, Claims: []lockcmd.Claim{{Name: "a", Mode: lockcmd.X}},
	}
}

// HF-4.12, HF-10.10: a grant that did not reach its client is released during an overload.
func TestOverloadAdmitsAbandonment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, acquire := newLoadedLeader(), undeliveredAcquire()
		l.apply(acquire)
		l.setBacklog(severeDelay)
		if before, done := l.grants(), l.tryAbandon(t.Context(), acquire, true); before != 1 || !done || l.grants() != 0 {
			t.Errorf("tryAbandon() = %v, and %d grants became %d; want true, 1 and 0", done, before, l.grants())
		}
	})
}

// HF-4.12, HF-10.10: the leader does not track the acquires that it admits before an overload, so it can refuse the
// cancellation of one that is still in flight. Unlike a rate limit, that refusal does not end the cleanup.
func TestAbandonmentOutlastsOverloadRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, acquire := newLoadedLeader(), undeliveredAcquire()
		l.setBacklog(severeDelay)
		var cleanup sync.WaitGroup
		cleanup.Go(func() { l.abandon(t.Context(), acquire, true) })
		synctest.Wait()
		refused, outcome := l.Load().Status().RefusedAcquires, l.apply(acquire)[0].Outcome
		cleanup.Wait()
		if refused != 1 || outcome != lockcmd.Granted || l.grants() != 0 {
			t.Errorf("%d refusals, outcome %v, and %d grants left; want 1, granted and 0", refused, outcome, l.grants())
		}
	})
}
