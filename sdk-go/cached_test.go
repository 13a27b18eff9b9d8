package holdfast

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

const (
	contention = v1.ReleaseCause_RELEASE_CAUSE_CONTENTION
	operator   = v1.ReleaseCause_RELEASE_CAUSE_OPERATOR
)

// hold acquires l.
func hold(t *testing.T, l *Lock, opts ...AcquireOption) *Handle {
	t.Helper()
	return must[*Handle](t)(l.Acquire(t.Context(), opts...))
}

// use acquires and releases l, and lets the client's background work finish.
func use(t *testing.T, l *Lock, opts ...AcquireOption) *Handle {
	t.Helper()
	h := hold(t, l, opts...)
	wantErr(t, h.Release(t.Context()), nil)
	synctest.Wait()
	return h
}

// await starts an acquire of l, and returns when it has finished or is blocked.
func await(ctx context.Context, l *Lock, opts ...AcquireOption) <-chan acquireResult {
	got := make(chan acquireResult, 1)
	go func() {
		h, err := l.Acquire(ctx, opts...)
		got <- acquireResult{h, err}
	}()
	synctest.Wait()
	return got
}

func (r acquireResult) granted(t *testing.T) *Handle {
	t.Helper()
	return must[*Handle](t)(r.h, r.err)
}

func wantEqual[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s = %v, want %v", what, got, want)
	}
}

// sleep also waits for the work that is due at its end.
func sleep(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// HF-32.9
func TestCachedGrantIsReusedForOneSecond(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		l := c.Lock("a", WithCached())
		first := use(t, l)
		sleep(time.Second - time.Nanosecond)
		wantEqual(t, "token", use(t, c.Lock("a"), WithCached()).Token(), first.Token())
		wantEqual(t, "batches", f.Count("Execute"), 1)
		sleep(time.Nanosecond)
		wantEqual(t, "grants", f.Held(), 0)
		wantEqual(t, "token after the deadline", use(t, l).Token(), first.Token()+1)
	})
}

// skewedClock runs ahead of the timers, as after a system suspend.
type skewedClock struct {
	clock.Clock
	ahead atomic.Int64
}

func (c *skewedClock) Now() time.Duration { return c.Clock.Now() + time.Duration(c.ahead.Load()) }

// HF-32.9
func TestHitChecksTheClock(t *testing.T) {
	for name, test := range map[string]struct{ ttl, suspend time.Duration }{
		"reuse deadline": {defaultTTL, time.Second},
		"at risk":        {time.Second, 500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster(t)
				clk := &skewedClock{Clock: f.Clock()}
				c := f.client(nil, withClock(clk), WithTTL(test.ttl))
				defer f.stop(c)
				l := c.Lock("a", WithCached())
				first := use(t, l)
				clk.ahead.Store(int64(test.suspend))
				wantEqual(t, "token", use(t, l).Token(), first.Token()+1)
			})
		})
	}
}

// HF-32.8
func TestIneligibleAcquiresDoNotAskForCaching(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		outer := hold(t, c.Lock("outer"))
		l := c.Lock("a", WithCached())
		for _, opt := range []AcquireOption{WithPriority(1), WithLease(time.Minute), WithMaxHold(time.Minute), WithMinHold(time.Second),
			WithLockDelay(time.Second), WithNotifyContention(), WithOwner(c.NewOwner()), WithParent(outer), WithParentGrants(outer.Ref())} {
			use(t, l, opt)
		}
		wantErr(t, acquireRelease(outer.Context(), l), nil)
		wantErr(t, acquireRelease(c.Declare(t.Context(), l), l), nil)
		wantErr(t, c.Run(t.Context(), func(ctx context.Context) error { return acquireRelease(ctx, l) }), nil)
		must[*Handle](t)(c.Semaphore("permits", 2, WithCached()).Acquire(t.Context()))
		must[*Handle](t)(c.Election("campaign", WithCached()).Campaign(t.Context(), ""))
		wantErr(t, c.Election("lead", WithCached()).Lead(t.Context(), "", func(context.Context, *Handle) error { return nil }), nil)
		wantEqual(t, "first acquire with the wish", slices.IndexFunc(f.Acquires(), (*v1.AcquireRequest).GetCached), -1)

		must[*Handle](t)(l.Acquire(outer.Context(), InBackground()))
		wantEqual(t, "wish of a background acquire", f.LastOperation().GetAcquire().GetCached(), true)
	})
}

// HF-32.10
func TestLongUseIsConfirmedOnce(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		recalled, outlasting := hold(t, c.Lock("a", WithCached())), hold(t, c.Lock("b", WithCached()))
		synctest.Wait()
		f.RequestRelease(recalled.GrantID(), contention)
		for _, step := range []struct {
			after    time.Duration
			renewals int
		}{{9 * time.Millisecond, 0}, {time.Millisecond, 1}, {999 * time.Millisecond, 1}, {time.Millisecond, 2}, {time.Minute, 2}} {
			sleep(step.after)
			wantEqual(t, "renewals", len(f.Renewals()), step.renewals)
		}
		wantEqual(t, "contention is signalled", isClosed(recalled.ReleaseRequested()), false)
		f.RequestRelease(recalled.GrantID(), operator)
		<-recalled.ReleaseRequested()
		wantErr(t, recalled.Release(t.Context()), nil)
		wantErr(t, outlasting.Release(t.Context()), nil)
		wantEqual(t, "grants", f.Held(), 0)
	})
}

// HF-32.9
func TestReleasedUseDoesNotFollowItsGrant(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		l := c.Lock("a", WithCached()).Shared()
		old := hold(t, l)
		requested, lost, token := old.ReleaseRequested(), old.Lost(), old.Token()
		wantErr(t, old.Release(t.Context()), nil)
		h := hold(t, l)
		wantErr(t, old.Release(t.Context()), nil)
		wantErr(t, old.Renew(t.Context()), ErrReleased)
		wantErr(t, old.Upgrade(t.Context()), ErrReleased)
		wantEqual(t, "batches", f.Count("Execute"), 1)

		wantErr(t, h.Upgrade(t.Context()), nil)
		f.RequestRelease(h.GrantID(), operator)
		f.Revoke(h.GrantID(), "")
		<-h.Lost()
		_, hasRequest := old.ReleaseRequest()
		wantEqual(t, "a later event is signalled", hasRequest || isClosed(requested) || isClosed(old.ReleaseRequested()) || isClosed(lost), false)
		wantErr(t, old.Err(), ErrReleased)
		wantEqual(t, "loss reason", old.LostReason(), "")
		wantEqual(t, "token", old.Token(), token)
		wantEqual(t, "mode", old.Claims()[0].Mode, Shared)
	})
}

// HF-32.11
func TestOwnerOfAUseEntersNoLaterUse(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		l := c.Lock("a", WithCached())
		stale := use(t, l).Owner()
		h := hold(t, l)
		_, ok, err := l.TryAcquire(t.Context(), WithOwner(stale))
		wantErr(t, err, nil)
		wantEqual(t, "the owner of an earlier use has entered", ok, false)

		first, second := hold(t, l, WithOwner(h.Owner())), hold(t, l, WithOwner(h.Owner()))
		wantEqual(t, "token", first.Token(), h.Token())
		wantEqual(t, "grant of the same owner", second.GrantID(), first.GrantID())
		_, err = l.Acquire(t.Context(), WithParentGrants(h.Ref()))
		wantErr(t, err, ErrInvalidArgument)
	})
}

// HF-32.12
func TestLocalWaitersTakeTheGrantInOrder(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		l := c.Lock("a", WithCached())
		h := hold(t, l)
		sleep(500 * time.Millisecond)
		ctx, cancel := context.WithCancel(t.Context())
		first, cancelled, second, third := await(t.Context(), l), await(ctx, l), await(t.Context(), l), await(t.Context(), l)
		cancel()
		wantErr(t, (<-cancelled).err, context.Canceled)
		wantErr(t, h.Release(t.Context()), nil)
		next := (<-first).granted(t)
		wantEqual(t, "grant", next.GrantID(), h.GrantID())

		sleep(500 * time.Millisecond) // the reuse deadline
		f.DelayBatches(time.Millisecond)
		wantErr(t, next.Release(t.Context()), nil)
		wantErr(t, (<-second).granted(t).Release(t.Context()), nil)
		wantEqual(t, "grant", (<-third).granted(t).GrantID(), h.GrantID()+1)
		wantEqual(t, "acquires", len(f.Acquires()), 2)
	})
}

// HF-32.12
func TestLocalWaiterIsSentWithTheRestOfItsLimit(t *testing.T) {
	for limit, rest := range map[time.Duration]time.Duration{5 * time.Second: 4 * time.Second, 300 * time.Millisecond: time.Millisecond} {
		withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
			l := c.Lock("a", WithCached())
			hold(t, l)
			await(t.Context(), l, WithWaitLimit(limit))
			sleep(min(limit, time.Second) - time.Nanosecond)
			wantEqual(t, "acquires", len(f.Acquires()), 1)
			sleep(time.Nanosecond)
			sent := f.Acquires()[1]
			wantEqual(t, "wait limit", sent.GetWait().AsDuration(), rest)
			wantEqual(t, "wish", sent.GetCached(), false)
		})
	}
}

// HF-32.12, HF-32.13: many callers must not keep each other from ever getting a marked grant again.
func TestCachingResumesAfterAnotherClientsTurn(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		other := f.client(nil)
		defer other.Close(t.Context())
		f.DelayBatches(time.Millisecond)
		var uses atomic.Int64
		var stop atomic.Bool
		var callers sync.WaitGroup
		defer callers.Wait()
		defer stop.Store(true)
		for range 16 {
			callers.Go(func() {
				for !stop.Load() {
					if err := c.Lock("a", WithCached()).Do(t.Context(), func(context.Context, *Handle) error {
						uses.Add(1)
						time.Sleep(time.Millisecond)
						return nil
					}); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		sleep(100 * time.Millisecond)
		start := time.Now()
		wantErr(t, acquireRelease(t.Context(), other.Lock("a")), nil)
		if took := time.Since(start); took > 20*time.Millisecond {
			t.Errorf("the other client took %v, want at most 20ms", took)
		}
		sleep(300 * time.Millisecond)
		acquires, before := len(f.Acquires()), uses.Load()
		sleep(100 * time.Millisecond)
		wantEqual(t, "acquires", len(f.Acquires()), acquires)
		wantEqual(t, "uses in 100ms", uses.Load()-before, 100)
	})
}

// HF-11.40: the age of the request that was sent does not count against the waiters behind it.
func TestRecentLocalWaiterOutlivesASessionThatHeldNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		clk := &skewedClock{Clock: f.Clock()}
		c, other := f.client(nil, withClock(clk)), f.client(nil)
		defer f.stop(c, other)
		remote := hold(t, other.Lock("a"))
		l := c.Lock("a", WithCached())
		sent := await(t.Context(), l)
		clk.ahead.Store(int64(defaultTTL * 3 / 4))
		recent := await(t.Context(), l)
		clk.ahead.Store(int64(defaultTTL))
		use(t, c.Lock("b")) // discovers the expiry
		wantErr(t, (<-sent).err, ErrSessionExpired)
		wantErr(t, remote.Release(t.Context()), nil)
		wantErr(t, (<-recent).granted(t).Release(t.Context()), nil)
	})
}

// HF-32.13
func TestKeyCoolsOffAfterARecall(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		l := c.Lock("a", WithCached())
		h := use(t, l)
		for _, step := range []struct {
			reused bool
			period time.Duration
		}{{false, 100 * time.Millisecond}, {false, 200 * time.Millisecond}, {false, 400 * time.Millisecond}, {true, 100 * time.Millisecond}} {
			if step.reused {
				use(t, l)
			}
			f.RequestRelease(h.GrantID(), contention)
			sleep(step.period - time.Nanosecond)
			use(t, l)
			wantEqual(t, "grants while cooling off", f.Held(), 0)
			sleep(time.Nanosecond)
			h = use(t, l)
			wantEqual(t, "grants afterwards", f.Held(), 1)
		}
	})
}

// HF-32.13
func TestCachedLockIsOrdinaryIfTheServerDoesNotMark(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.NeverMarks = true
		f.DelayBatches(time.Millisecond)
		l := c.Lock("a", WithCached())
		first, second := await(t.Context(), l), await(t.Context(), l)
		var h *Handle
		select {
		case r := <-first:
			h = r.granted(t)
		case r := <-second:
			h = r.granted(t)
		}
		sleep(10 * time.Millisecond)
		wantEqual(t, "waiters at the server", f.Waiting(), 1)
		wantErr(t, h.Release(t.Context()), nil)
		wantEqual(t, "waiters after the release", f.Waiting(), 0)
	})
}

// HF-32.9
func TestOldestIdleGrantIsEvicted(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		item := func(i int) *Lock { return c.Lock(itemName(i), WithCached()) }
		for i := range 256 {
			use(t, item(i))
		}
		inUse := hold(t, item(0))
		use(t, item(1))
		use(t, item(256))
		wantEqual(t, "grants", f.Held(), 257)
		use(t, item(257))
		wantEqual(t, "grants", f.Held(), 257)
		wantErr(t, inUse.Check(), nil)
		wantEqual(t, "a grant that was used recently is reused", hold(t, item(1)).hit, true)
		wantEqual(t, "the oldest grant is reused", hold(t, item(2)).hit, false)
	})
}

// HF-32.14
func TestReentrantLockReentersLocally(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		l := c.ReentrantLock("a", WithCached())
		var recurse func(ctx context.Context, depth int) error
		recurse = func(ctx context.Context, depth int) error {
			return l.Do(ctx, func(ctx context.Context, h *Handle) error {
				if depth == 0 {
					return h.Check()
				}
				return recurse(ctx, depth-1)
			})
		}
		wantErr(t, recurse(t.Context(), 3), nil)
		wantEqual(t, "batches", f.Count("Execute"), 1)
	})
}

// HF-32.14
func TestInnerUsesAreRegisteredBeforeASiblingIsSent(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		l := c.ReentrantLock("a", WithCached())
		outer := hold(t, l)
		middle := must[*Handle](t)(l.Acquire(outer.Context()))
		inner := must[*Handle](t)(l.Acquire(middle.Context()))
		sibling := await(outer.Context(), l)
		wantEqual(t, "grants", f.Held(), 3)
		wantErr(t, middle.Release(t.Context()), nil)
		wantEqual(t, "waiters", f.Waiting(), 1)
		wantErr(t, inner.Release(t.Context()), nil)
		wantErr(t, (<-sibling).granted(t).Release(t.Context()), nil)
		wantErr(t, outer.Release(t.Context()), nil)
		wantEqual(t, "grants", f.Held(), 0)
	})
}

// HF-32.14
func TestCachedGrantIsLostWithARegistration(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		l := c.ReentrantLock("a", WithCached())
		outer := hold(t, l)
		inner := must[*Handle](t)(l.Acquire(outer.Context()))
		wantErr(t, acquireRelease(inner.Context(), c.Lock("b")), nil)
		f.Revoke(inner.ref.Registration().GrantID(), "")
		synctest.Wait()
		wantErr(t, inner.Check(), ErrLost)
		wantErr(t, outer.Check(), ErrLost)
		wantEqual(t, "grants", f.Held(), 0)
	})
}

// HF-32.15
func TestTryAcquireIsRepeatedDuringARecall(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		holder := f.client(nil)
		defer holder.Close(t.Context(), ReleaseLocks())
		use(t, holder.Lock("idle", WithCached()))
		hold(t, holder.Lock("busy", WithCached()))
		for name, want := range map[string]bool{"idle": true, "busy": false} {
			h, ok, err := c.Lock(name).TryAcquire(t.Context())
			must[*Handle](t)(h, err)
			wantEqual(t, name+" is granted", ok, want)
		}

		f.CacheForSilentClient("dead")
		start, before := time.Now(), len(f.Acquires())
		_, _, err := c.Lock("dead").TryAcquire(t.Context())
		wantErr(t, err, ErrSuspended)
		wantEqual(t, "time", time.Since(start), (5+10+20+40+25*80)*time.Millisecond)
		wantEqual(t, "attempts", len(f.Acquires())-before, 30)

		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		_, _, err = c.Lock("dead").TryAcquire(ctx)
		wantErr(t, err, context.DeadlineExceeded)
	})
}

// HF-32.16
func TestCollectedHitIsReleased(t *testing.T) {
	var collector session.Collector
	testCollectedHit(t, func(h *Handle) { collector.Collect(h.reference()) }, func() {}, func(c *config) { c.collector = &collector })
}

// testCollectedHit passes a hit to drop, and calls collect once the hit is confirmed.
func testCollectedHit(t *testing.T, drop func(*Handle), collect func(), opts ...Option) {
	var log logBuffer
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		l := c.Lock("a", WithCached())
		use(t, l)
		drop(dropped(l.Acquire(t.Context())))
		sleep(2 * time.Second)
		collect()
		log.awaitWarnings(t, 0)
		wantEqual(t, "warnings", len(log.matching("from the cache")), 1)
		sleep(defaultTTL)
		wantEqual(t, "grants", f.Held(), 0)
	}, append(opts, log.option())...)
}

// HF-32.17
func TestCacheMetrics(t *testing.T) {
	r := &recorder{}
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		l := c.Lock("a", WithCached())
		use(t, l)
		use(t, l)
		h := hold(t, l)
		f.RequestRelease(h.GrantID(), contention)
		f.RequestRelease(h.GrantID(), operator)
		f.Revoke(use(t, c.Lock("b", WithCached())).GrantID(), "")
		synctest.Wait()
		lines := r.take()
		for name, want := range map[string]int{"cache.hits": 2, "cache.recalls": 1, "acquires +1": 4, "losses": 0} {
			wantEqual(t, name, strings.Count(lines, name), want)
		}
	}, WithTracerProvider(recordingTracers{r: r}), WithMeterProvider(recordingMeters{r: r}))
}
