package holdfast

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	minMargin           = 50 * time.Millisecond // HF-11.2
	blockedWarningDelay = 3 * time.Second       // HF-11.5
)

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

// fakeCluster adds clients to a fakecluster.Cluster.
type fakeCluster struct {
	*fakecluster.Cluster
	t *testing.T
}

func newFakeCluster(t *testing.T) *fakeCluster { return &fakeCluster{fakecluster.New(t), t} }

func withClock(clk clock.Clock) Option { return func(c *config) { c.clock = clk } }

// client starts the hosts (default: "n1") and returns a client that tries them in reverse order.
func (f *fakeCluster) client(hosts []string, opts ...Option) *Client {
	f.t.Helper()
	if len(hosts) == 0 {
		hosts = []string{"n1"}
	}
	for _, h := range hosts {
		f.Serve(h)
		opts = append([]Option{Endpoints("http://" + h)}, opts...)
	}
	opts = append([]Option{WithTransport(f.Transport), withClock(f.Clock()), WithLogger(slog.New(slog.DiscardHandler))}, opts...)
	c, err := New(opts...)
	if err != nil {
		f.t.Fatal(err)
	}
	return c
}

func itemName(i int) string { return "item/" + strconv.Itoa(i) }

// stop closes the clients and stops all hosts. It must be called inside the synctest bubble.
func (f *fakeCluster) stop(c ...*Client) {
	for _, one := range c {
		if err := one.Close(context.Background(), ReleaseLocks()); err != nil {
			f.t.Errorf("close: %v", err)
		}
	}
	f.Stop()
}
