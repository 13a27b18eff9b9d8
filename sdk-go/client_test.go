package holdfast

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

func TestCloseAfterLossReleasesLocks(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.SetDown("n1", true)
		<-h.Lost()
		f.SetDown("n1", false)
		if f.Held() != 1 {
			t.Fatal("setup: the server must still hold the grant")
		}
		if err := c.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		if f.Held() != 0 {
			t.Error("Close left the lock held until the session expires")
		}
	})
}

func TestCloseOfExpiredSessionSucceeds(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.Method != "CloseSession" {
				return fakecluster.Fault{}
			}
			return fakecluster.Fault{Err: fakecluster.WireError(connect.CodeFailedPrecondition, &v1.Error{
				Reason: v1.ErrorReason_ERROR_REASON_SESSION_EXPIRED})}
		})
		if err := c.Close(t.Context(), ReleaseLocks()); err != nil {
			t.Fatal(err)
		}
	})
}

// HF-11.9: Close aborts sessionless calls and prevents new ones.
func TestCloseAbortsSessionlessCalls(t *testing.T) {
	calls := map[string]func(ctx context.Context, c *Client) error{
		"GetLock": func(ctx context.Context, c *Client) error {
			_, err := c.GetLock(ctx, "a")
			return err
		},
		"WatchLocks": func(ctx context.Context, c *Client) (err error) {
			for _, err = range c.WatchLocks(ctx, "a") { // only its last error counts
			}
			return err
		},
		"Acquire": func(ctx context.Context, c *Client) error {
			_, err := c.AcquireDetached(ctx, c.Lock("a"))
			return err
		},
		"Release": func(ctx context.Context, c *Client) error {
			_, err := c.ReleaseDetached(ctx, GrantRef{SessionID: 1, GrantID: 1})
			return err
		},
		"GetStatus": func(ctx context.Context, c *Client) error {
			_, err := c.Admin().Status(ctx)
			return err
		},
		"RevokeGrant": func(ctx context.Context, c *Client) error {
			return c.Admin().RevokeGrant(ctx, GrantRef{SessionID: 1, GrantID: 1}, "")
		},
	}
	for method, do := range calls {
		t.Run(method, func(t *testing.T) {
			withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				f.Inject(func(fakecluster.Call) fakecluster.Fault { return fakecluster.Fault{Hang: true} })
				inFlight := make(chan error, 1)
				go func() { inFlight <- do(ctx, c) }()
				synctest.Wait()
				closed := time.Now()
				if err := c.Close(ctx); err != nil {
					t.Fatal(err)
				}
				for _, err := range []error{<-inFlight, do(ctx, c)} {
					if reasonOf(err) != ErrClosed {
						t.Errorf("got %v, want %v", err, ErrClosed)
					}
				}
				if took, made := time.Since(closed), f.Count(method); took > 0 || made != 1 {
					t.Errorf("%d calls, ending %v after Close; want 1, ending immediately", made, took)
				}
			})
		})
	}
}

func TestConcurrentCallersShareSession(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.Method == "OpenSession" {
				return fakecluster.Fault{RequestDelay: 2 * time.Second}
			}
			return fakecluster.Fault{}
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.Lock("a").Acquire(ctx) // its timeout also cancels the OpenSession call
		wantErr(t, err, context.DeadlineExceeded)
		one, two := acquireAsync(c, "a"), acquireAsync(c, "b")
		a, b := <-one, <-two
		if a.err != nil || b.err != nil || a.h.SessionID() != b.h.SessionID() {
			t.Fatal(a.err, b.err)
		}
	})
}

func TestZeroTTLSelectsDefault(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		awaitEventStream(t, c)
		if ttl := f.Opened[0].GetTtl().AsDuration(); ttl != defaultTTL {
			t.Fatal(ttl)
		}
	}, WithTTL(0))
}

func TestNilLoggerIsAllowed(t *testing.T) {
	c := must[*Client](t)(New(Endpoints("n1"), WithTTL(time.Second), WithLogger(nil)))
	wantErr(t, c.Close(context.Background()), nil)
}

func TestCloseWhileOpening(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		c := f.client(nil)
		f.Inject(func(fakecluster.Call) fakecluster.Fault { return fakecluster.Fault{Hang: true} })
		got := acquireAsync(c, "a")
		time.Sleep(time.Second)
		f.stop(c)
		wantErr(t, (<-got).err, ErrClosed)
	})
}

func TestExtremeTimeoutsDoNotOverflow(t *testing.T) {
	for _, timeout := range []time.Duration{0, math.MaxInt64} {
		withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
			f.DelayBatches(time.Second)
			time.Sleep(time.Second)
			h, _, err := c.Lock("a").TryAcquire(t.Context())
			wantErr(t, err, nil)
			wantErr(t, h.Release(t.Context()), nil)
		}, WithCallTimeout(timeout))
	}
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithDeadline(t.Context(), time.Now().AddDate(1000, 0, 0))
		defer cancel()
		if wait := noOptions.ServerWaitLimit(ctx); wait != 24*time.Hour {
			t.Errorf("wait limit = %v, want the maximum", wait)
		}
	})
	_, err := New(Endpoints("http://n1"), WithCallTimeout(-time.Second))
	wantErr(t, err, ErrInvalidArgument)
}

// HF-11.9: the program may exit as soon as any call of Close returns.
func TestConcurrentCloseWaitsForRelease(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.Inject(func(fakecluster.Call) fakecluster.Fault { return fakecluster.Fault{RequestDelay: time.Second} })
		go func() { _ = c.Close(t.Context(), ReleaseLocks()) }()
		synctest.Wait()
		wantErr(t, c.Close(t.Context()), nil)
		if f.Held() != 0 {
			t.Error("the lock is still held")
		}
	})
}

func TestOpenSessionStopsWithLastCaller(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.SetDown("n1", true)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := c.Lock("a").Acquire(ctx)
		wantErr(t, err, context.DeadlineExceeded)
		before := f.DialCount("n1")
		time.Sleep(time.Minute)
		if n := f.DialCount("n1"); n != before {
			t.Fatalf("dialled %d times after the last caller left", n-before)
		}
	})
}

func TestNewRejectsInvalidOptions(t *testing.T) {
	_, err := New()
	wantErr(t, err, ErrInvalidArgument)
	_, err = New(Endpoints("n1"), WithTTL(10*time.Second),
		WithSafetyMargin(6*time.Second))
	wantErr(t, err, ErrInvalidArgument)
}
