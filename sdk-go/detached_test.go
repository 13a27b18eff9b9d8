package holdfast

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

// acquireDetachedAsync acquires in the background.
func acquireDetachedAsync(ctx context.Context, c *Client, opts ...DetachedOption) <-chan error {
	got := make(chan error, 1)
	go func() {
		_, err := c.AcquireDetached(ctx, c.Lock("a"), opts...)
		got <- err
	}()
	return got
}

// disconnectAcquires breaks the connections of the first calls of Acquire, each after a second.
func disconnectAcquires(f *fakeCluster, calls int) {
	f.Inject(func(call fakecluster.Call) fakecluster.Fault {
		if call.Method == "Acquire" && call.N <= calls {
			return fakecluster.Fault{DisconnectAfter: time.Second}
		}
		return fakecluster.Fault{}
	})
}

// HF-4.12: the server cancels a wait whose connection breaks, so the client must queue again.
func TestDetachedWaitOutlivesItsConnection(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		disconnectAcquires(f, 1)
		got := acquireDetachedAsync(t.Context(), c, WithWaitLimit(time.Minute))
		time.Sleep(10 * time.Second)
		if f.Waiting() != 1 {
			t.Fatal("the acquire did not rejoin the queue")
		}
		if err := h.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := <-got; err != nil {
			t.Fatal(err)
		}
		f.Mu.Lock()
		defer f.Mu.Unlock()
		if len(f.Acquired) != 3 {
			t.Fatalf("%d calls; want the first, its retry and another request", len(f.Acquired))
		}
		first, retry, restarted := f.Acquired[0], f.Acquired[1], f.Acquired[2]
		if retry.GetNonce() != first.GetNonce() || restarted.GetNonce() == first.GetNonce() {
			t.Error(first.GetNonce(), retry.GetNonce(), restarted.GetNonce())
		}
		if left := restarted.GetWait().AsDuration(); left > 59*time.Second || left < 50*time.Second {
			t.Errorf("remaining wait limit = %v, want 50s to 59s", left)
		}
	})
}

// HF-11.29: the server has cancelled the wait, and has not said that the lock is still held.
func TestDetachedWaitEndsAtItsLimit(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		disconnectAcquires(f, 1)
		wantErr(t, <-acquireDetachedAsync(t.Context(), c, WithWaitLimit(time.Second)), ErrUnavailable)
	})
}

func TestDetachedWaitEndsWithItsContext(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		disconnectAcquires(f, 1000)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		wantErr(t, <-acquireDetachedAsync(ctx, c), context.DeadlineExceeded)
		synctest.Wait()
		if n := f.Count("Acquire"); n < 20 || n > 120 {
			t.Errorf("%d calls in a minute", n)
		}
	})
}

// The caller's nonce identifies a single request, so the client cannot queue again.
func TestDetachedWaitWithNonceIsNotRequeued(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		disconnectAcquires(f, 1)
		wantErr(t, <-acquireDetachedAsync(t.Context(), c, WithNonce("n-1")), ErrCancelled)
	})
}

// HF-7.1
func TestDetachedReleaseIsIdempotent(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		d := must[*Detached](t)(c.AcquireDetached(t.Context(), c.Lock("a")))
		f.Mu.Lock()
		f.Grants[d.ID].Depth = 2
		f.Mu.Unlock()
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			return fakecluster.Fault{DropResponse: call.Method == "Release" && call.N%2 == 1}
		})
		for _, want := range []int{1, 0} {
			depth, err := c.ReleaseDetached(t.Context(), d.Ref())
			if err != nil || depth != want {
				t.Fatal(depth, err)
			}
		}
		if f.Held() != 0 || f.Count("Release") != 4 {
			t.Fatal(f.Held(), f.Count("Release"))
		}
		_, err := c.ReleaseDetached(t.Context(), d.Ref())
		if err != nil { // the first response is lost again, so NOT_HOLDER counts as success
			t.Fatal(err)
		}
		f.Inject(nil)
		_, err = c.ReleaseDetached(t.Context(), d.Ref())
		wantErr(t, err, ErrNotHolder)
	})
}
