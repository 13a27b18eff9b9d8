package holdfast

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// A client finds its own scope in a context even if another client's scope is nested in it.
func TestScopesOfTwoClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		one, two := f.client(nil), f.client(nil)
		defer f.stop(one, two)
		a := must[*Handle](t)(one.Lock("a").Acquire(t.Context()))
		b := must[*Handle](t)(two.Lock("b").Acquire(a.Context()))
		again := must[*Handle](t)(one.ReentrantLock("a").Acquire(b.Context(), WithWaitLimit(time.Second)))
		if again.Token() != a.Token() {
			t.Error("the acquire did not enter the lock")
		}
	})
}

// Bind must not modify the scope chain of the handle's own context.
func TestBindWithinItsOwnContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		one, two := f.client(nil), f.client(nil)
		defer f.stop(one, two)
		b := must[*Handle](t)(two.Lock("b").Acquire(t.Context()))
		a := must[*Handle](t)(one.Lock("a").Acquire(b.Context()))
		for _, ctx := range []context.Context{a.Context(), t.Context()} {
			bound, cancel := a.Bind(ctx)
			_ = must[*Handle](t)(two.Lock("c").Acquire(bound)).Release(t.Context())
			again := must[*Handle](t)(two.ReentrantLock("b").Acquire(a.Context(), WithWaitLimit(time.Second)))
			if again.Token() != b.Token() {
				t.Error("the acquire did not enter the lock")
			}
			wantErr(t, again.Release(t.Context()), nil)
			cancel()
		}
	})
}

// Hand-over-hand locking releases the outer lock while the inner one is held.
func TestOuterLockMayBeReleasedFirst(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		a := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		b := must[*Handle](t)(c.Lock("b").Acquire(a.Context()))
		if err := a.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if b.Context().Err() != nil || b.Check() != nil {
			t.Fatal(context.Cause(b.Context()))
		}
	})
}

// criticalSection fails the test if two goroutines are ever inside it.
type criticalSection struct {
	t    *testing.T
	mu   sync.Mutex
	runs int
}

func (s *criticalSection) run(context.Context, *Handle) error {
	if !s.mu.TryLock() {
		s.t.Error("two goroutines are inside the critical section")
		return nil
	}
	defer s.mu.Unlock()
	s.runs++
	time.Sleep(100 * time.Millisecond)
	return nil
}

// HF-11.5: each program passes a context that holds "n", or once did, to code that acquires it again.
func TestContextNeverGrantsEntry(t *testing.T) {
	// plain is a task that uses Acquire instead of Do.
	plain := func(ctx context.Context, l *Lock, s *criticalSection, opts ...AcquireOption) error {
		h, err := l.Acquire(ctx, opts...)
		if err != nil {
			return err
		}
		defer h.Release(ctx)
		return s.run(ctx, h)
	}
	type program func(t *testing.T, c *Client, s *criticalSection, tasks *sync.WaitGroup) error
	for name, test := range map[string]struct {
		runs int
		run  program
	}{
		"dispatcher hands handles to workers": {1, func(t *testing.T, c *Client, s *criticalSection, tasks *sync.WaitGroup) error {
			return c.Run(t.Context(), func(ctx context.Context) error {
				for range 5 {
					if h, ok, _ := c.Lock("n").TryAcquire(ctx); ok {
						ctx = h.Context() //nolint:fatcontext // The next attempt is in the block of the handle.
						tasks.Go(func() { _ = s.run(ctx, h); _ = h.Release(ctx) })
					}
				}
				return nil
			})
		}},
		"listener started in a block": {1, func(t *testing.T, c *Client, s *criticalSection, tasks *sync.WaitGroup) error {
			return c.Lock("n").Do(t.Context(), func(ctx context.Context, h *Handle) error {
				tasks.Go(func() {
					err := plain(ctx, c.Lock("n"), s)
					if reasonOf(err) != ErrSelfDeadlock || !strings.Contains(err.Error(), "ReentrantLock") || !strings.Contains(err.Error(), "InBackground") {
						t.Errorf("got %v, want SELF_DEADLOCK with both remedies", err)
					}
				})
				return s.run(ctx, h)
			})
		}},
		"background task started in a block": {2, func(t *testing.T, c *Client, s *criticalSection, tasks *sync.WaitGroup) error {
			return c.Lock("n").Do(t.Context(), func(ctx context.Context, h *Handle) error {
				tasks.Go(func() { _ = plain(context.WithoutCancel(ctx), c.ReentrantLock("n"), s, InBackground()) })
				return s.run(ctx, h)
			})
		}},
		"goroutine that outlasts its Run": {2, func(t *testing.T, c *Client, s *criticalSection, tasks *sync.WaitGroup) error {
			_ = c.Run(t.Context(), func(ctx context.Context) error {
				tasks.Go(func() { _ = plain(ctx, c.Lock("n"), s) })
				synctest.Wait()
				return nil
			})
			return plain(t.Context(), c.Lock("n"), s)
		}},
		"pool under a lock": {5, func(t *testing.T, c *Client, s *criticalSection, tasks *sync.WaitGroup) error {
			return c.Lock("job").Do(t.Context(), func(ctx context.Context, _ *Handle) error {
				for range 5 {
					tasks.Go(func() { _ = plain(ctx, c.Lock("n"), s) })
				}
				tasks.Wait()
				return nil
			})
		}},
		"siblings under a reentrant lock": {6, func(t *testing.T, c *Client, s *criticalSection, tasks *sync.WaitGroup) error {
			lock := c.ReentrantLock("n")
			return lock.Do(t.Context(), func(ctx context.Context, h *Handle) error {
				for range 2 {
					tasks.Go(func() { _ = plain(ctx, lock, s) })
					tasks.Go(func() { _ = lock.Do(ctx, s.run) })
					tasks.Go(func() { _ = plain(t.Context(), c.Lock("n"), s, WithParent(h)) })
				}
				tasks.Wait()
				return nil
			})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
				s, tasks := &criticalSection{t: t}, &sync.WaitGroup{}
				wantErr(t, test.run(t, c, s, tasks), nil)
				tasks.Wait()
				if s.runs != test.runs || f.Held() != 0 {
					t.Errorf("%d runs, want %d; %d locks are held", s.runs, test.runs, f.Held())
				}
			})
		})
	}
}

// wantListed checks the parents and the enclosing grants of the last operation. The event stream must
// be open, or the verification of a grant could follow the acquire.
func wantListed(t *testing.T, f *fakeCluster, parents, enclosing []*Handle) {
	t.Helper()
	req := f.LastOperation().GetAcquire()
	got := [2][]int64{mapSlice(req.GetParents(), (*v1.GrantRef).GetGrantId), mapSlice(req.GetEnclosing(), (*v1.GrantRef).GetGrantId)}
	want := [2][]int64{mapSlice(parents, (*Handle).GrantID), mapSlice(enclosing, (*Handle).GrantID)}
	if !slices.Equal(got[0], want[0]) || !slices.Equal(got[1], want[1]) {
		t.Errorf("parents and enclosing grants are %v, want %v", got, want)
	}
}

// HF-11.5
func TestParentsAndEnclosingGrants(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		awaitEventStream(t, c)
		acquire := must[*Handle](t)
		outer := acquire(c.Lock("outer").Acquire(t.Context()))
		job := acquire(c.Lock("job").Acquire(outer.Context()))
		wantListed(t, f, nil, []*Handle{outer})
		step := acquire(c.ReentrantLock("job/1").Acquire(job.Context()))
		wantListed(t, f, []*Handle{job}, []*Handle{outer})
		acquire(c.Lock("a").Acquire(t.Context(), WithParent(step)))
		wantListed(t, f, []*Handle{step, job}, []*Handle{outer})
		acquire(c.Lock("b").Acquire(t.Context(), WithOwner(step.Owner())))
		wantListed(t, f, []*Handle{job}, []*Handle{outer})
		acquire(c.All(c.ReentrantLock("job/2"), c.Lock("c")).Acquire(job.Context()))
		wantListed(t, f, nil, []*Handle{job, outer})
		acquire(c.All(c.ReentrantLock("job/3"), c.ReentrantLock("d")).Shared().Acquire(job.Context()))
		wantListed(t, f, []*Handle{job}, []*Handle{outer})
		background := acquire(c.Lock("e").Acquire(step.Context(), InBackground()))
		wantListed(t, f, nil, nil)
		acquire(c.Lock("f").Acquire(background.Context()))
		wantListed(t, f, nil, []*Handle{background})
	})
}

// logBuffer collects log lines. It is safe for concurrent use.
type logBuffer struct {
	mu    sync.Mutex
	lines []string
}

func (b *logBuffer) Write(line []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lines = append(b.lines, string(line))
	return len(line), nil
}

func (b *logBuffer) option() Option { return WithLogger(slog.New(slog.NewTextHandler(b, nil))) }

func (b *logBuffer) matching(text string) []string {
	synctest.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(b.lines), func(line string) bool { return !strings.Contains(line, text) })
}

// HF-11.5: transfer(a, b) against transfer(b, a), with contexts that hide the deadlock from the server.
func TestLongWaitForTheSameClientIsLogged(t *testing.T) {
	var logs logBuffer
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		for _, name := range []string{"a", "b", "quiet"} {
			must[*Handle](t)(c.Lock(name).Acquire(t.Context()))
		}
		go func() { _, _ = c.Lock("quiet").Acquire(t.Context(), InBackground()) }()
		for _, name := range []string{"b", "a", "a"} {
			acquireAsync(c, name)
		}
		time.Sleep(blockedWarningDelay - time.Millisecond)
		if early := logs.matching("same client"); len(early) > 0 {
			t.Errorf("logged too early: %q", early)
		}
		time.Sleep(time.Minute)
		if all := logs.matching("same client"); len(all) != 2 || len(logs.matching("lock=a held=a")) != 1 || len(logs.matching("lock=b held=b")) != 1 {
			t.Errorf("logged %q, want one warning each for a and b", all)
		}
	}, logs.option())
}
