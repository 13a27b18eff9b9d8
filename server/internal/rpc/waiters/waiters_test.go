package waiters_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/journal/watch"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer/logtest"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/waiters"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const latency = 2 * time.Millisecond

// observers delivers entries in the same order as package serve.
type observers struct {
	*proposer.Proposer
	waiters *waiters.Waiters
	hub     *watch.Hub
}

func (o observers) Applied(a *journal.Entry) {
	o.Proposer.Applied(a)
	o.waiters.Applied(a)
	o.hub.Applied(a)
}

// fixture is a node with a real lock table and an in-memory log, running in virtual time.
type fixture struct {
	*testing.T
	*waiters.Waiters
	p     *proposer.Proposer
	hub   *watch.Hub
	log   *logtest.Log
	table locktable.Table
}

func withFixture(t *testing.T, f func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		r := &fixture{T: t, table: locktable.New()}
		r.p = proposer.New(proposer.Config{NodeID: "n1"})
		r.Waiters = waiters.New(r.p, waiters.Config{})
		r.hub = watch.New(watch.Config{})
		r.log = logtest.New(r.table, observers{r.p, r.Waiters, r.hub}, latency)
		r.p.Start(r.log)
		r.log.Lead()
		r.do(0, &lockcmd.Bootstrap{ClusterID: "test"})
		f(r)
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		r.Waiters.Close(ctx)
		if n := r.Parked(); n != 0 {
			t.Errorf("%d calls are still parked", n)
		}
		r.p.Close(ctx)
		r.log.Close()
		r.hub.Close()
	})
}

// do submits one command and returns its result.
func (r *fixture) do(session lockcmd.SessionID, c lockcmd.Command) lockcmd.Result {
	r.Helper()
	a, err := r.p.Submit(r.Context(), proposer.Batch{Session: session, Commands: []lockcmd.Command{c}})
	if err != nil {
		r.Fatal(err)
	}
	return a.Results[0]
}

func (r *fixture) open() lockcmd.SessionID {
	r.Helper()
	return r.do(0, &lockcmd.OpenSession{Namespace: "default", TTL: 24 * 3600 * 1000}).Session
}

// acquire returns an exclusive acquire with a wait limit of one hour.
func acquire(session lockcmd.SessionID, request uint64, name string) *lockcmd.Acquire {
	return &lockcmd.Acquire{
		Caller:    lockcmd.Caller{Session: session, Request: request},
		Claims:    []lockcmd.Claim{{Name: name, Mode: lockcmd.X}},
		WaitLimit: 3600 * 1000,
	}
}

// sessionless returns an acquire that opens an implicit session.
func sessionless(nonce, name string) *lockcmd.Acquire {
	a := acquire(0, 0, name)
	a.Namespace, a.TTL, a.Nonce = "default", 30_000, nonce
	return a
}

type outcome struct {
	response waiters.Response
	err      error
	at       time.Time
}

// await calls Await in a goroutine, and sleeps long enough for the command to linger in the
// proposer and be applied.
func (r *fixture) await(ctx context.Context, call waiters.Call) <-chan outcome {
	done := make(chan outcome, 1)
	go func() {
		a, err := r.Await(ctx, call)
		done <- outcome{a, err, time.Now()}
	}()
	time.Sleep(5*time.Millisecond + 2*latency)
	synctest.Wait()
	return done
}

func (r *fixture) want(o outcome, want lockcmd.Outcome) {
	r.Helper()
	if o.err != nil {
		r.Fatal(o.err)
	}
	if o.response.Result.Outcome != want {
		r.Fatalf("outcome %d, want %d", o.response.Result.Outcome, want)
	}
}

func (r *fixture) wantUnknown(o outcome) {
	r.Helper()
	if !errors.Is(o.err, proposer.ErrOutcomeUnknown) {
		r.Fatalf("got %+v, want ErrOutcomeUnknown", o)
	}
}

// HF-4.7
func TestParkedCallCompletesWithGrantingEntry(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a, b := r.open(), r.open()
		first := <-r.await(r.Context(), waiters.Call{Command: acquire(a, 1, "orders/42")})
		r.want(first, lockcmd.Granted)
		parked := r.await(r.Context(), waiters.Call{Command: acquire(b, 1, "orders/42")})
		if r.Parked() != 1 {
			t.Fatalf("Parked() = %d, want 1", r.Parked())
		}
		release := r.do(a, &lockcmd.Release{
			Caller: lockcmd.Caller{Session: a, Request: 2}, Grant: first.response.Result.Grant.ID,
		})
		o := <-parked
		r.want(o, lockcmd.Granted)
		if o.response.Index != release.At.Entry {
			t.Errorf("granted at index %d, want the index of the release, %d", o.response.Index, release.At.Entry)
		}
		got := o.response.Result
		if got.Session != b || got.Grant.Token <= first.response.Result.Grant.Token || got.Grant.Deadlines.Session == 0 {
			t.Errorf("wrong session, token or deadline: %+v", got)
		}
		if o.response.Time == 0 && got.At.Entry == 0 {
			t.Error("response has neither a cluster time nor a log index")
		}
	})
}

func TestImmediateOutcomesAreNotParked(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a, b := r.open(), r.open()
		r.want(<-r.await(r.Context(), waiters.Call{Command: acquire(a, 1, "x")}), lockcmd.Granted)
		try := acquire(b, 1, "x")
		try.WaitLimit = 0
		r.want(<-r.await(r.Context(), waiters.Call{Command: try}), lockcmd.Held)
		r.want(<-r.await(r.Context(), waiters.Call{Command: acquire(99, 1, "x")}), lockcmd.Rejected)
	})
}

func TestWaitLimitCompletesParkedCall(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a, b := r.open(), r.open()
		r.want(<-r.await(r.Context(), waiters.Call{Command: acquire(a, 1, "x")}), lockcmd.Granted)
		start := time.Now()
		short := acquire(b, 1, "x")
		short.WaitLimit = 1000
		o := <-r.await(r.Context(), waiters.Call{Command: short})
		r.want(o, lockcmd.WaitLimitReached)
		if took := o.at.Sub(start); took < time.Second-10*time.Millisecond || took > 1300*time.Millisecond {
			t.Errorf("Await took %v, want about 1s", took)
		}
	})
}

func TestQueuedAndGrantedInOneEntry(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a, b := r.open(), r.open()
		grant := r.do(a, acquire(a, 1, "x")).Grant.ID
		r.log.Hold()
		fillers := []<-chan outcome{ // fill the pipeline, so that the next commands share an entry
			r.await(r.Context(), waiters.Call{Command: acquire(a, 7, "plug/1")}),
			r.await(r.Context(), waiters.Call{Command: acquire(a, 8, "plug/2")}),
		}
		parked := r.await(r.Context(), waiters.Call{Command: acquire(b, 1, "x")})
		retry := r.await(r.Context(), waiters.Call{Command: acquire(b, 1, "x")})
		go func() {
			_, _ = r.p.Submit(context.Background(), proposer.Batch{Session: a, Commands: []lockcmd.Command{
				&lockcmd.Release{Caller: lockcmd.Caller{Session: a, Request: 2}, Grant: grant},
			}})
		}()
		synctest.Wait()
		r.log.Release()
		for _, p := range fillers {
			<-p
		}
		o := <-parked
		r.want(o, lockcmd.Granted)
		r.want(<-retry, lockcmd.Granted)
	})
}

// HF-7.5
func TestRetryParksOnSameRequest(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a, b := r.open(), r.open()
		grant := r.do(a, acquire(a, 1, "x")).Grant.ID
		ctx, cancel := context.WithCancel(r.Context())
		first := r.await(ctx, waiters.Call{Command: acquire(b, 1, "x")})
		second := r.await(r.Context(), waiters.Call{Command: acquire(b, 1, "x")})
		cancel()
		o := <-first
		r.wantUnknown(o)
		if !errors.Is(o.err, context.Canceled) {
			t.Errorf("error = %v, want it to wrap context.Canceled", o.err)
		}
		if r.Parked() != 1 {
			t.Errorf("Parked() = %d, want 1", r.Parked())
		}
		r.do(a, &lockcmd.Release{Caller: lockcmd.Caller{Session: a, Request: 2}, Grant: grant})
		r.want(<-second, lockcmd.Granted)
		r.want(<-r.await(r.Context(), waiters.Call{Command: acquire(b, 1, "x")}), lockcmd.Granted)
	})
}

// HF-7.5
func TestCancelledCallLeavesRequestQueued(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a, b := r.open(), r.open()
		grant := r.do(a, acquire(a, 1, "x")).Grant.ID
		ctx, cancel := context.WithCancel(r.Context())
		parked := r.await(ctx, waiters.Call{Command: acquire(b, 1, "x")})
		cancel()
		r.wantUnknown(<-parked)
		r.do(a, &lockcmd.Release{Caller: lockcmd.Caller{Session: a, Request: 2}, Grant: grant})
		r.want(<-r.await(r.Context(), waiters.Call{Command: acquire(b, 1, "x")}), lockcmd.Granted)
	})
}

// HF-4.12: a forwarding node retries when its connection breaks, so a disconnect alone does not
// mean that the client is gone.
func TestRequestIsAbandonedOnlyWithoutRetry(t *testing.T) {
	for _, cancelBeforeApply := range []bool{false, true} {
		withFixture(t, func(r *fixture) {
			a := r.open()
			grant := r.do(a, acquire(a, 1, "x")).Grant.ID
			if cancelBeforeApply {
				r.log.Hold()
			}
			ctx, cancel := context.WithCancel(r.Context())
			call := waiters.Call{Command: sessionless("nonce", "x"), AwaitRetry: true}
			first := r.await(ctx, call)
			cancel()
			synctest.Wait()
			if cancelBeforeApply {
				r.log.Release()
			}
			ctx, cancel = context.WithCancel(r.Context())
			second := r.await(ctx, call)
			o := <-first
			r.wantUnknown(o)
			if errors.Is(o.err, waiters.ErrAbandoned) {
				t.Error("got ErrAbandoned although a retry is parked")
			}
			start := time.Now()
			cancel()
			o = <-second
			if took := o.at.Sub(start); !errors.Is(o.err, waiters.ErrAbandoned) || took != 2*time.Second {
				t.Errorf("returned after %v with %v, want ErrAbandoned after 2s", took, o.err)
			}
			third := r.await(r.Context(), call) // ErrAbandoned does not itself cancel the request
			r.do(a, &lockcmd.Release{Caller: lockcmd.Caller{Session: a, Request: 2}, Grant: grant})
			r.want(<-third, lockcmd.Granted)
		})
	}
}

// HF-10.3: the forwarding node can become leader, park the call locally and transfer leadership
// back. Its request must not be cancelled.
func TestRequestIsNotAbandonedAfterLeaderChange(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a := r.open()
		r.do(a, acquire(a, 1, "x"))
		ctx, cancel := context.WithCancel(r.Context())
		parked := r.await(ctx, waiters.Call{Command: sessionless("nonce", "x"), AwaitRetry: true})
		r.Following()
		cancel()
		o := <-parked
		r.wantUnknown(o)
		if errors.Is(o.err, waiters.ErrAbandoned) {
			t.Error("got ErrAbandoned although a retry may be parked on another node")
		}
	})
}

func TestOutcomeDuringRetryWindowIsReturned(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a := r.open()
		grant := r.do(a, acquire(a, 1, "x")).Grant.ID
		ctx, cancel := context.WithCancel(r.Context())
		parked := r.await(ctx, waiters.Call{Command: sessionless("nonce", "x"), AwaitRetry: true})
		cancel()
		r.do(a, &lockcmd.Release{Caller: lockcmd.Caller{Session: a, Request: 2}, Grant: grant})
		r.want(<-parked, lockcmd.Granted)
	})
}

func TestTimeoutBeforeProposalReturnsNoQuorum(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a := r.open()
		r.log.Hold()
		fillers := []<-chan outcome{
			r.await(r.Context(), waiters.Call{Command: acquire(a, 7, "plug/1")}),
			r.await(r.Context(), waiters.Call{Command: acquire(a, 8, "plug/2")}),
		}
		ctx, cancel := context.WithTimeout(r.Context(), 100*time.Millisecond)
		defer cancel()
		o := <-r.await(ctx, waiters.Call{Command: sessionless("n", "x")})
		if !errors.Is(o.err, proposer.ErrNoQuorum) {
			t.Errorf("error = %v, want ErrNoQuorum", o.err)
		}
		r.log.Release()
		for _, p := range fillers {
			<-p
		}
	})
}

// HF-7.5: a former leader keeps applying entries, so it still sees the outcome.
func TestCallStaysParkedAcrossLeaderChange(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a, b := r.open(), r.open()
		grant := r.do(a, acquire(a, 1, "x")).Grant.ID
		parked := r.await(r.Context(), waiters.Call{Command: acquire(b, 1, "x")})
		r.log.Depose(true)
		time.Sleep(time.Second)
		r.log.Lead()
		time.Sleep(10 * time.Second)
		r.do(a, &lockcmd.Release{Caller: lockcmd.Caller{Session: a, Request: 2}, Grant: grant})
		r.want(<-parked, lockcmd.Granted)
	})
}

func TestIdleTimeoutFailsCallsOnPartitionedNode(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a, b := r.open(), r.open()
		r.do(a, acquire(a, 1, "x"))
		parked := r.await(r.Context(), waiters.Call{Command: acquire(b, 1, "x")})
		time.Sleep(time.Minute)
		if r.Parked() != 1 {
			t.Fatal("call ended while the node was healthy")
		}
		r.log.Depose(false)
		start := time.Now()
		o := <-parked
		r.wantUnknown(o)
		if took := o.at.Sub(start); took > 2*time.Second {
			t.Errorf("call failed after %v, want at most 2s", took)
		}
	})
}

func TestSnapshotRestoreFailsParkedCalls(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a, b := r.open(), r.open()
		r.do(a, acquire(a, 1, "x"))
		parked := r.await(r.Context(), waiters.Call{Command: acquire(b, 1, "x")})
		r.Restored(journal.Snapshot{})
		r.wantUnknown(<-parked)
	})
}

func TestCloseFailsParkedCalls(t *testing.T) {
	withFixture(t, func(r *fixture) {
		a, b := r.open(), r.open()
		r.do(a, acquire(a, 1, "x"))
		inSession := r.await(r.Context(), waiters.Call{Command: acquire(b, 1, "x")})
		withoutSession := r.await(r.Context(), waiters.Call{Command: sessionless("alone", "x")})
		ctx, cancel := context.WithCancel(r.Context())
		disconnected := r.await(ctx, waiters.Call{Command: sessionless("lingering", "x"), AwaitRetry: true})
		cancel()
		synctest.Wait()
		start := time.Now()
		r.Close(r.Context())
		for _, parked := range []<-chan outcome{inSession, withoutSession, disconnected} {
			o := <-parked
			r.wantUnknown(o)
			if errors.Is(o.err, waiters.ErrAbandoned) || !o.at.Equal(start) {
				t.Errorf("%v after %v", o.err, o.at.Sub(start))
			}
		}
		o := <-r.await(r.Context(), waiters.Call{Command: acquire(b, 2, "y")})
		if !errors.Is(o.err, proposer.ErrShuttingDown) {
			t.Errorf("error = %v, want ErrShuttingDown", o.err)
		}
	})
}

// Sessions compete for one lock while their calls time out and retry at random. Every request must
// be granted and released.
func TestConcurrentParkGrantAndCancel(t *testing.T) {
	for seed := range uint64(20) {
		withFixture(t, func(r *fixture) {
			rng := rand.New(rand.NewPCG(seed, 7))
			const sessions, rounds = 8, 12
			grantCounts := make(chan int, sessions)
			for range sessions {
				delays := make([]time.Duration, 4*rounds)
				for j := range delays {
					delays[j] = time.Duration(rng.IntN(5000)) * time.Microsecond
				}
				id := r.open()
				go func() {
					granted := 0
					for n := range rounds {
						granted += r.useLock(id, uint64(2*n+1), delays[4*n:])
					}
					grantCounts <- granted
				}()
			}
			for range sessions {
				if granted := <-grantCounts; granted != rounds {
					t.Errorf("seed %d: %d of %d requests were granted", seed, granted, rounds)
				}
			}
		})
	}
}

// useLock retries an acquire with short timeouts until it is granted, and then releases the lock.
// It returns 1 if the release succeeded and 0 otherwise.
func (r *fixture) useLock(id lockcmd.SessionID, request uint64, delays []time.Duration) int {
	ctx := context.Background()
	var grant lockcmd.GrantID
	for try := 0; grant == 0; try++ {
		limit := delays[try%2] + latency
		if try > 3 {
			limit = time.Hour
		}
		short, cancel := context.WithTimeout(ctx, limit)
		a, err := r.Await(short, waiters.Call{Command: acquire(id, request, "x")})
		cancel()
		if err == nil && a.Result.Outcome == lockcmd.Granted {
			grant = a.Result.Grant.ID
		}
	}
	time.Sleep(delays[2])
	a, err := r.p.Submit(ctx, proposer.Batch{Session: id, Commands: []lockcmd.Command{
		&lockcmd.Release{Caller: lockcmd.Caller{Session: id, Request: request + 1}, Grant: grant},
	}})
	if err != nil || a.Results[0].Outcome != lockcmd.Done {
		return 0
	}
	return 1
}
