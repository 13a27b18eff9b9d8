package sdkgo

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

func TestLocks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		srv := startServer(t)
		c := newClient(t, holdfast.Endpoints(srv.URL()), holdfast.WithClientMetadata("integration"))
		other := newClient(t, holdfast.Endpoints(srv.URL()))

		part(t, "hand-off with increasing tokens", func(t *testing.T) {
			h := acquire(t, c.Lock("order/1"))
			got := make(chan *holdfast.Handle)
			go func() {
				next, err := other.Lock("order/1").Acquire(testContext(t))
				if err != nil {
					t.Error(err)
				}
				got <- next
			}()
			waitFor(t, func() bool { return waiters(t, c, "order/1") == 1 })
			release(t, h)
			next := <-got
			if next.Token() <= h.Token() {
				t.Errorf("token %d after %d", next.Token(), h.Token())
			}
			release(t, next)
		})

		part(t, "try, wait limit, cancel", func(t *testing.T) {
			h := acquire(t, c.Lock("try"))
			if _, ok, err := other.Lock("try").TryAcquire(testContext(t)); ok || err != nil {
				t.Fatal(ok, err)
			}
			start := time.Now()
			_, err := other.Lock("try").Acquire(testContext(t), holdfast.WithWaitLimit(300*time.Millisecond))
			wantErr(t, err, holdfast.ErrWaitLimit)
			var e *holdfast.Error
			errors.As(err, &e)
			if len(e.Blockers) != 1 || e.Blockers[0].GrantID != h.GrantID() {
				t.Errorf("blockers: %+v", e.Blockers)
			}
			if took := time.Since(start); took < 300*time.Millisecond {
				t.Errorf("took %v", took)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()
			_, err = other.Lock("try").Acquire(ctx)
			wantErr(t, err, context.DeadlineExceeded)
			waitFor(t, func() bool { return waiters(t, c, "try") == 0 })
			release(t, h)
		})

		part(t, "shared, upgrade, downgrade", func(t *testing.T) {
			a, b := acquire(t, c.Lock("rw").Shared()), acquire(t, other.Lock("rw").Shared())
			done := make(chan error, 1)
			go func() { done <- a.Upgrade(testContext(t)) }()
			waitFor(t, func() bool { return waiters(t, c, "rw") == 1 })
			release(t, b)
			if err := <-done; err != nil {
				t.Fatal(err)
			}
			if a.Token() <= b.Token() {
				t.Errorf("the upgrade did not assign a new token: %d", a.Token())
			}
			if err := a.Downgrade(testContext(t)); err != nil {
				t.Fatal(err)
			}
			release(t, acquire(t, other.Lock("rw").Shared()))
			release(t, a)
		})

		part(t, "multiple names and hierarchy", func(t *testing.T) {
			h, err := c.All(c.Lock("tree/a"), c.Lock("tree/b").Shared()).Acquire(testContext(t))
			if err != nil {
				t.Fatal(err)
			}
			for name, free := range map[string]bool{"tree": false, "tree/a/x": false, "tree/c": true} {
				got, ok, err := other.Lock(name).TryAcquire(testContext(t))
				if err != nil || ok != free {
					t.Errorf("%s: %v, %v", name, ok, err)
				}
				if ok {
					release(t, got)
				}
			}
			if err := h.Drop(testContext(t), "tree/b"); err != nil {
				t.Fatal(err)
			}
			release(t, acquire(t, other.Lock("tree/b")))
			release(t, h)
		})

		part(t, "reentrancy", func(t *testing.T) {
			outer := acquire(t, c.Lock("again"))
			inner, err := c.Lock("again").Acquire(outer.Context(), holdfast.WithOwner(outer.Owner()))
			if err != nil || inner.GrantID() != outer.GrantID() {
				t.Fatal(err)
			}
			leased, err := c.Lock("again").Acquire(outer.Context(), holdfast.WithOwner(outer.Owner()), holdfast.WithLease(time.Minute))
			if err != nil || leased.GrantID() != outer.GrantID() {
				t.Fatal(err)
			}
			_, err = c.Lock("again").Acquire(outer.Context())
			wantErr(t, err, holdfast.ErrSelfDeadlock)
			_, err = c.Lock("again").Acquire(outer.Context(), holdfast.InBackground(), holdfast.WithWaitLimit(0))
			wantErr(t, err, holdfast.ErrHeld)
			release(t, outer)
			release(t, inner)
			if _, ok, _ := other.Lock("again").TryAcquire(testContext(t)); ok {
				t.Fatal("the lock was freed before its last handle was released")
			}
			release(t, leased)
			release(t, acquire(t, other.Lock("again")))
		})

		part(t, "a lease ends without renewal", func(t *testing.T) {
			const lease = 5 * time.Second
			start := time.Now()
			h := acquire(t, c.Lock("leased"), holdfast.WithLease(lease))
			if err := h.Renew(testContext(t)); err != nil {
				t.Fatal(err)
			}
			next := acquire(t, other.Lock("leased"))
			if took := time.Since(start); took < lease {
				t.Errorf("granted again after %v", took)
			}
			if h.LostReason() != holdfast.LostExpired {
				t.Errorf("the lock was granted again before its holder lost it: %q", h.LostReason())
			}
			wantErr(t, h.Check(), holdfast.ErrLost)
			release(t, next)
			release(t, h)
		})

		part(t, "revoked", func(t *testing.T) {
			h := acquire(t, c.Lock("revoked"))
			if err := other.Admin().RevokeGrant(testContext(t), h.Ref(), "maintenance"); err != nil {
				t.Fatal(err)
			}
			select {
			case <-h.Lost():
			case <-testContext(t).Done():
				t.Fatal("the holder was not notified")
			}
			var lost *holdfast.LostError
			if !errors.As(h.Err(), &lost) || lost.Reason != holdfast.LostRevoked || lost.Detail != "maintenance" {
				t.Fatal(h.Err())
			}
		})

		part(t, "deadlock", func(t *testing.T) { testDeadlock(t, c, other) })
		part(t, "bad names", func(t *testing.T) {
			for _, name := range []string{"", "a//b", "/a", "a/../b"} {
				_, err := c.Lock(name).Acquire(testContext(t))
				wantErr(t, err, holdfast.ErrInvalidName)
			}
			release(t, acquire(t, c.Lock("good")))
		})

		part(t, "reads", func(t *testing.T) { testReads(t, c, other) })
		part(t, "election", func(t *testing.T) { testElection(t, c, other) })
		part(t, "detached", func(t *testing.T) { testDetached(t, c) })
		part(t, "detached wait", func(t *testing.T) { testDetachedWait(t, srv.URL(), c) })
	})
}

// testDeadlock makes two Runs acquire the same two locks in opposite order. A barrier forces a
// deadlock on the first attempt.
func testDeadlock(t *testing.T, c, other *holdfast.Client) {
	before, err := c.Admin().Deadlocks(testContext(t), 10)
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	var runs, victims atomic.Int32
	holds := []chan struct{}{make(chan struct{}), make(chan struct{})}
	for i, cl := range []*holdfast.Client{c, other} {
		first, second := fmt.Sprint("dead/", i), fmt.Sprint("dead/", 1-i)
		barrier := sync.OnceFunc(func() {
			close(holds[i])
			select {
			case <-holds[1-i]:
			case <-testContext(t).Done():
				t.Error("the other Run did not acquire its first lock")
			}
		})
		wg.Go(func() {
			err := cl.Run(testContext(t), func(ctx context.Context) error {
				runs.Add(1)
				h, err := cl.Lock(first).Acquire(ctx)
				if err != nil {
					return err
				}
				defer h.Release(ctx)
				barrier()
				err = cl.Lock(second).Do(ctx, func(context.Context, *holdfast.Handle) error { return nil })
				if errors.Is(err, holdfast.ErrDeadlockVictim) {
					victims.Add(1)
				}
				return err
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	resolved, err := c.Admin().Deadlocks(testContext(t), 10)
	if err != nil || runs.Load() != 3 || victims.Load() != 1 || len(resolved) != len(before)+1 {
		t.Errorf("%d runs, %d victims, resolved %+v, %v", runs.Load(), victims.Load(), resolved, err)
	}
}

func testReads(t *testing.T, c, other *holdfast.Client) {
	h := acquire(t, c.Lock("seen/1"), holdfast.WithMetadata("worker-1"))
	done := make(chan struct{})
	go func() {
		defer close(done)
		if next, err := other.Lock("seen/1").Acquire(testContext(t)); err == nil {
			_ = next.Release(context.Background())
		}
	}()
	waitFor(t, func() bool { return waiters(t, c, "seen/1") == 1 })
	info, err := c.GetLock(testContext(t), "seen/1")
	if err != nil || len(info.Holders) != 1 || info.Holders[0].Metadata != "worker-1" ||
		info.Holders[0].Grant.Token != h.Token() || info.Holders[0].SessionMetadata != "integration" {
		t.Fatalf("%+v %v", info, err)
	}
	why, err := c.ExplainLock(testContext(t), "seen/1")
	if err != nil || !why.Waiting || len(why.Steps) == 0 || why.Steps[0].Blocker.GrantID != h.GrantID() {
		t.Fatalf("%+v %v", why, err)
	}
	names := 0
	for info, err := range c.ListLocks(testContext(t), "seen", holdfast.PageSize(1)) {
		if err != nil {
			t.Fatal(err)
		}
		if info.Name != "" {
			names++
		}
	}
	if names != 2 { // "seen/1", and "seen" for its intention lock
		t.Errorf("%d locks", names)
	}
	sessions := 0
	for s, err := range c.ListSessions(testContext(t)) {
		if err != nil {
			t.Fatal(err)
		}
		if s.ID == h.SessionID() && s.Metadata == "integration" {
			sessions++
		}
	}
	if sessions != 1 {
		t.Errorf("%d sessions", sessions)
	}
	started := false
	for e, err := range c.WatchLocks(testContext(t), "seen") {
		if err != nil {
			t.Fatal(err)
		}
		if e.Kind == holdfast.EventProgress && !started {
			started = true
			release(t, h)
		}
		if e.Kind == holdfast.EventGranted && e.Token > h.Token() {
			break
		}
	}
	<-done
}

func testElection(t *testing.T, c, other *holdfast.Client) {
	first, second := c.Election("leader"), other.Election("leader")
	if _, ok, err := first.Leader(testContext(t)); ok || err != nil {
		t.Fatal(ok, err)
	}
	if _, err := first.Campaign(testContext(t), "one"); err != nil {
		t.Fatal(err)
	}
	led := make(chan error, 1)
	go func() {
		_, err := second.Campaign(testContext(t), "two")
		led <- err
	}()
	waitFor(t, func() bool { return waiters(t, c, "leader") == 1 }) // otherwise a vacancy may come between
	var values []string
	for leader, err := range c.Election("leader").Observe(testContext(t)) {
		if err != nil {
			t.Fatal(err)
		}
		values = append(values, leader.Value)
		if leader.Value == "two" {
			break
		}
		if err := first.Resign(testContext(t)); err != nil {
			t.Fatal(err)
		}
	}
	if err := <-led; err != nil || fmt.Sprint(values) != "[one two]" {
		t.Fatal(values, err)
	}
	if err := second.Resign(testContext(t)); err != nil {
		t.Fatal(err)
	}
}

func testDetached(t *testing.T, c *holdfast.Client) {
	d, err := c.AcquireDetached(testContext(t), c.Lock("detached"), holdfast.WithNonce("n-1"),
		holdfast.WithDetachedTTL(time.Minute))
	if err != nil {
		t.Fatal(err)
	}
	shorter, cancel := context.WithTimeout(testContext(t), 17*time.Second)
	defer cancel()
	again, err := c.AcquireDetached(shorter, c.Lock("detached"), holdfast.WithNonce("n-1"),
		holdfast.WithDetachedTTL(time.Minute))
	if err != nil || again.ID != d.ID || again.Token != d.Token {
		t.Fatalf("%+v %v", again, err)
	}
	_, err = c.AcquireDetached(testContext(t), c.Lock("detached"), holdfast.WithWaitLimit(0))
	wantErr(t, err, holdfast.ErrHeld)
	if _, err := c.RenewDetached(testContext(t), d.Ref()); err != nil {
		t.Fatal(err)
	}
	if depth, err := c.ReleaseDetached(testContext(t), d.Ref()); err != nil || depth != 0 {
		t.Fatal(depth, err)
	}
	_, err = c.ReleaseDetached(testContext(t), d.Ref())
	wantErr(t, err, holdfast.ErrSessionExpired)
}

// breakableDialer is a dialer that can break the connections it made.
type breakableDialer struct {
	mu    sync.Mutex
	conns []net.Conn
}

func (w *breakableDialer) transport() http.RoundTripper {
	return &http.Transport{DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := memory.DialContext(ctx, network, addr)
		w.mu.Lock()
		defer w.mu.Unlock()
		w.conns = append(w.conns, conn)
		return conn, err
	}}
}

func (w *breakableDialer) disconnect() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, conn := range w.conns {
		if conn != nil {
			_ = conn.Close()
		}
	}
	w.conns = nil
}

// testDetachedWait breaks the connection of a waiting detached acquire (HF-4.12).
func testDetachedWait(t *testing.T, url string, c *holdfast.Client) {
	h := acquire(t, c.Lock("detached-wait"))
	w := &breakableDialer{}
	cl := newClient(t, holdfast.Endpoints(url), holdfast.WithTransport(w.transport))
	got := make(chan *holdfast.Detached, 1)
	go func() {
		d, err := cl.AcquireDetached(testContext(t), cl.Lock("detached-wait"))
		if err != nil {
			t.Error(err)
		}
		got <- d
	}()
	var waiterSession uint64
	hasNewWaiter := func() bool {
		info, err := c.GetLock(testContext(t), "detached-wait")
		if err != nil {
			t.Fatal(err)
		}
		if len(info.Waiters) == 0 || info.Waiters[0].SessionID == waiterSession {
			return false
		}
		waiterSession = info.Waiters[0].SessionID
		return true
	}
	waitFor(t, hasNewWaiter)
	w.disconnect()
	waitFor(t, hasNewWaiter)
	release(t, h)
	if d := <-got; d != nil {
		if d.SessionID != waiterSession {
			t.Errorf("granted to session %d, and %d waited", d.SessionID, waiterSession)
		}
		if _, err := cl.ReleaseDetached(testContext(t), d.Ref()); err != nil {
			t.Error(err)
		}
	}
}
