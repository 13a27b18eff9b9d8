package holdfast

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"testing/synctest"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// withFakeCluster runs test in virtual time, with a fake cluster and one client.
func withFakeCluster(t *testing.T, test func(t *testing.T, f *fakeCluster, c *Client), opts ...Option) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		c := f.client(nil, opts...)
		defer f.stop(c)
		test(t, f, c)
	})
}

// must also keeps the value reachable until the test ends, so that a handle is not abandoned (HF-11.37).
func must[T any](t *testing.T) func(v T, err error) T {
	t.Helper()
	return func(v T, err error) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { runtime.KeepAlive(v) })
		return v
	}
}

func wantErr(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

func isClosed(ch <-chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

type acquireResult struct {
	h   *Handle
	err error
}

func acquireAsync(c *Client, name string) <-chan acquireResult {
	got := make(chan acquireResult, 1)
	go func() {
		h, err := c.Lock(name).Acquire(context.Background())
		got <- acquireResult{h, err}
	}()
	return got
}

// awaitEventStream opens the session and its event stream, so that later grants need no
// verification RPCs.
func awaitEventStream(t *testing.T, c *Client) {
	t.Helper()
	must[uint64](t)(c.SessionID(t.Context()))
	synctest.Wait()
}
