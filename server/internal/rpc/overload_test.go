package rpc

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/protobuf/types/known/durationpb"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/admission"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/waiters"
)

// severeDelay is far above the queueing delay from which a node refuses all new work.
const severeDelay = 5 * time.Second

// uncommittingLeader has an empty lock table, and fails the commands that it is given with NO_QUORUM.
type uncommittingLeader struct{ rpctest.Node }

func (*uncommittingLeader) IsLeader() bool                  { return true }
func (*uncommittingLeader) View(read func(locktable.Table)) { read(locktable.New()) }

func (*uncommittingLeader) Submit(context.Context, proposer.Batch) (proposer.Response, error) {
	return proposer.Response{}, proposer.ErrNoQuorum
}

type uncommittingWaiters struct{}

func (uncommittingWaiters) Await(context.Context, waiters.Call) (waiters.Response, error) {
	return waiters.Response{}, proposer.ErrNoQuorum
}

// lastOfMany calls send for long enough that a delay does not count as a burst, and returns its last reason.
func lastOfMany(send func() *v1.Error) (reason v1.ErrorReason) {
	for range 100 {
		time.Sleep(50 * time.Millisecond)
		reason = send().GetReason()
	}
	return reason
}

// HF-10.10: an idle leader refuses the new work of an overloaded follower, but not that of the others.
func TestLeaderUsesDelayOfFollower(t *testing.T) {
	for name, send := range map[string]func(context.Context, peerService, time.Duration) *v1.Error{
		"Forward": func(ctx context.Context, s peerService, delay time.Duration) *v1.Error {
			resp, _ := s.Forward(ctx, &peerv1.ForwardRequest{Delay: durationpb.New(delay), Calls: []*peerv1.Call{
				{Call: &peerv1.Call_OpenSession{OpenSession: &v1.OpenSessionRequest{}}},
			}})
			return resp.GetReplies()[0].GetError()
		},
		"Await": func(ctx context.Context, s peerService, delay time.Duration) *v1.Error {
			resp, _ := s.Await(ctx, &peerv1.AwaitRequest{Delay: durationpb.New(delay), Call: &peerv1.AwaitRequest_Acquire{
				Acquire: &v1.AcquireRequest{Name: "a", Nonce: "n"},
			}})
			return resp.GetError()
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := peerService{newTestServices(&uncommittingLeader{})}
			s.router.Waiters = uncommittingWaiters{}
			if got := lastOfMany(func() *v1.Error { return send(t.Context(), s, severeDelay) }); got != apierror.RateLimited {
				t.Errorf("%s with a delay: got %v, want RATE_LIMITED", name, got)
			}
			if got := send(t.Context(), s, 0); got.GetReason() != apierror.NoQuorum {
				t.Errorf("%s without a delay: got %v, want the proposer's NO_QUORUM", name, got)
			}
		})
	}
}

// HF-10.10: an overloaded node refuses reads of locks, but not probes or the calls of operators.
func TestOverloadRefusesOnlyReadsOfLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := testConfig(&uncommittingLeader{})
		config.Backlog = func() time.Duration { return severeDelay }
		s := New(config)
		for name, c := range map[string]struct {
			need guard.Requirement
			want v1.ErrorReason
		}{
			"lock":           {mayRead(lockcmd.DefaultNamespace, "a"), apierror.RateLimited},
			"probe":          {guard.Requirement{}, 0},
			"cluster action": {guard.Requirement{Action: policy.Admin}, 0},
		} {
			if got := lastOfMany(func() *v1.Error { return s.admitRead(t.Context(), c.need) }); got != c.want {
				t.Errorf("%s: got %v, want %v", name, got, c.want)
			}
		}
	})
}

// HF-10.10: a request is load even if it contains neither a command nor a read.
func TestEveryRequestCountsAsLoad(t *testing.T) {
	s := newTestServices(&uncommittingLeader{})
	if _, err := s.checkPermission(httptest.NewRequest(http.MethodPost, holdfastv1connect.SessionServiceEventsProcedure, nil)); err != nil {
		t.Fatal(err)
	}
	if got := s.Load().Principals; len(got) != 1 {
		t.Errorf("got the principals %v, want the sender", got)
	}
}

// oneConnListener always accepts the same connection.
type oneConnListener struct {
	net.Listener
	conn net.Conn
}

func (l oneConnListener) Accept() (net.Conn, error) { return l.conn, nil }

// HF-10.10: so is input that never becomes a request, such as a flood of HTTP/2 pings.
func TestQueuedInputCountsAsLoad(t *testing.T) {
	s := newTestServices(&uncommittingLeader{})
	server, client := net.Pipe()
	conn, err := s.Budget.Throttle.Listener(oneConnListener{conn: server}).Accept()
	if err != nil {
		t.Fatal(err)
	}
	const size = 100 * admission.BytesPerToken // more than one round admits
	go func() { _, _ = client.Write(make([]byte, size)) }()
	if _, err := conn.Read(make([]byte, size)); err != nil {
		t.Fatal(err)
	}
	if got := s.Load().Principals; len(got) != 1 {
		t.Errorf("got the principals %v, want the sender", got)
	}
}

// responseCounter counts the responses that have been written.
type responseCounter struct {
	http.ResponseWriter
	responses *atomic.Int64
}

func (w responseCounter) WriteHeader(int) { w.responses.Add(1) }

// HF-10.10: no kind of request can fill the run queue, where it would delay Raft.
func TestBurstsYieldToOtherGoroutines(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const requests, renew = 2000, holdfastv1connect.SessionServiceRenewSessionProcedure
	for name, change := range map[string]func(*requestFilter, *http.Request){
		"renewal":   func(*requestFilter, *http.Request) {},
		"malformed": func(_ *requestFilter, r *http.Request) { r.Method = http.MethodGet },
		"unauthenticated": func(f *requestFilter, _ *http.Request) {
			f.checkPermission = func(r *http.Request) (context.Context, *v1.Error) {
				return r.Context(), apierror.New(apierror.Unauthenticated, "")
			}
		},
	} {
		f := newTestFilter(admission.NewBudget(0), nil)
		f.errorWriter = connecthttp.NewErrorWriter()
		f.methods[renew] = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) })
		var responses atomic.Int64
		var wg sync.WaitGroup
		start := make(chan struct{})
		for range requests {
			r := httptest.NewRequest(http.MethodPost, renew, nil)
			r.ProtoMajor = 2
			r.Header.Set("Content-Type", "application/json")
			change(f, r)
			wg.Go(func() {
				<-start
				f.serve(responseCounter{httptest.NewRecorder(), &responses}, r, r.Body)
			})
		}
		close(start)
		rounds := 0
		for ; responses.Load() < requests; rounds++ {
			runtime.Gosched()
		}
		wg.Wait()
		if rounds < requests/64 {
			t.Errorf("%s: %d requests were served in %d scheduler rounds, want about 32 in each", name, requests, rounds)
		}
	}
}

// HF-10.10: a node with a queue of new connections refuses sessions without asking the leader.
func TestCrowdIsRefusedWhereItConnects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestServices(&uncommittingLeader{})
		var connectionDelay time.Duration
		s.connectionDelay = func() time.Duration { return connectionDelay }
		open := func() *v1.Error {
			_, err := sessionService{s}.OpenSession(t.Context(), &v1.OpenSessionRequest{})
			if connect.CodeOf(err) == connect.CodeResourceExhausted {
				return apierror.New(apierror.RateLimited, "")
			}
			return nil
		}
		for _, want := range []v1.ErrorReason{0, apierror.RateLimited} {
			if got := lastOfMany(open); got != want {
				t.Errorf("with connections that wait for %v: got %v, want %v", connectionDelay, got, want)
			}
			connectionDelay = severeDelay
		}
		if err := s.admitRead(t.Context(), mayRead(lockcmd.DefaultNamespace, "a")); err != nil {
			t.Errorf("a read was refused: %v", err)
		}
	})
}

// HF-10.10
func TestSessionsAndLeasesAreRenewedFirst(t *testing.T) {
	for _, path := range []string{holdfastv1connect.SessionServiceRenewSessionProcedure, holdfastv1connect.LockServiceRenewProcedure} {
		if got := purposes[path]; got != admission.Renewal {
			t.Errorf("%s has the purpose %d, want that of a renewal", path, got)
		}
	}
}
