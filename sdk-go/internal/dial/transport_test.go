package dial_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/dial"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

func TestTimeoutInQueueDoesNotCountAgainstNode(t *testing.T) {
	healthy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/proto")
	}))
	defer healthy.Close()
	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()
	tr, err := transport.New(transport.Config{Endpoints: []string{healthy.URL, other.URL},
		Clock: clock.System, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer tr.Close()
	execute := func(timeout time.Duration) error {
		_, _, err := transport.Once(t.Context(), tr, transport.CallOptions{Pool: transport.BatchPool, Timeout: timeout},
			func(ctx context.Context, svc *transport.Services) (*v1.ExecuteResponse, error) {
				return svc.Lock().Execute(ctx, &v1.ExecuteRequest{})
			})
		return err
	}

	resume := dial.Suspend()
	err = execute(200 * time.Millisecond)
	resume()
	if err == nil {
		t.Fatal("the call succeeded although its dial was queued")
	}
	if tr.Endpoints()[0].RecentlyFailed(clock.System.Now()) {
		t.Error("the endpoint counts as failed")
	}
	if err := execute(0); err != nil {
		t.Errorf("the next call did not stay at the endpoint: %v", err)
	}
}

func TestBatchYieldsToUrgentDials(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	tr, err := transport.New(transport.Config{Endpoints: []string{server.URL}, Clock: clock.System, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer tr.Close()
	// startsAfter returns how long an attempt waited before it was made.
	startsAfter := func(opts transport.CallOptions) (waited time.Duration) {
		start := time.Now()
		_, _, _ = transport.Once(t.Context(), tr, opts, func(context.Context, *transport.Services) (struct{}, error) {
			waited = time.Since(start)
			return struct{}{}, nil
		})
		return waited
	}

	resume := dial.Suspend()
	ctx := dial.Urgent(t.Context(), time.Now().Add(time.Hour))
	dialed := make(chan error)
	go func() {
		conn, err := dial.Within(time.Minute)(ctx, "tcp", server.Listener.Addr().String())
		if err == nil {
			err = conn.Close()
		}
		dialed <- err
	}()
	for dial.Waiting() == 0 {
		time.Sleep(time.Millisecond)
	}
	const limit = 100 * time.Millisecond
	if waited := startsAfter(transport.CallOptions{Pool: transport.BatchPool, Timeout: limit}); waited < limit {
		t.Errorf("a batch waited %v for an urgent dial, want its timeout of %v", waited, limit)
	}
	startsAfter(transport.CallOptions{Pool: transport.ControlPool, Timeout: time.Hour}) // a renewal does not wait
	go resume()
	startsAfter(transport.CallOptions{Pool: transport.BatchPool, Timeout: time.Hour}) // nor does a batch once the dial has started
	if err := <-dialed; err != nil {
		t.Error(err)
	}
}
