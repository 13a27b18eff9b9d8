package holdfast

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

// HF-6.2: a higher epoch means that a restore has ended all sessions.
func TestRestoredClusterIsAFork(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.Mu.Lock()
		f.Epoch = 2
		f.Mu.Unlock()
		<-h.Lost()
		if h.LostReason() != LostForked {
			t.Fatal(h.LostReason())
		}
	})
}

func TestInvalidOpenSessionIsNotRetried(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			return fakecluster.Fault{Err: fakecluster.WireError(connect.CodeInvalidArgument, &v1.Error{
				Reason: v1.ErrorReason_ERROR_REASON_INVALID_TTL, Field: "ttl", Message: "ttl: too short"})}
		})
		start := time.Now()
		_, err := c.Lock("a").Acquire(t.Context())
		wantErr(t, err, ErrInvalidTTL)
		if time.Since(start) > 0 || f.Count("OpenSession") != 1 {
			t.Fatal("OpenSession was retried")
		}
		f.Inject(nil)
		must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
	})
}

// HF-11.7
func TestOpenSessionTimeoutReportsRateLimit(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.Inject(func(fakecluster.Call) fakecluster.Fault { return fakecluster.RateLimited() })
		_, _, err := c.Lock("a").TryAcquire(t.Context())
		wantErr(t, err, ErrUnavailable)
		wantErr(t, err, ErrRateLimited)
		if f.DialCount("n1") > 1 && f.DialCount("n2") > 1 { // one each is the probe of HF-11.13
			t.Error("the client failed over because of a rate limit")
		}
	}, Endpoints("http://n2"))
}

// blockedLogHandler blocks every record until unblock is closed.
type blockedLogHandler struct {
	slog.Handler

	unblock chan struct{}
}

func (blockedLogHandler) Enabled(context.Context, slog.Level) bool { return true }

func (s blockedLogHandler) WithAttrs([]slog.Attr) slog.Handler { return s }

func (s blockedLogHandler) Handle(context.Context, slog.Record) error {
	<-s.unblock
	return nil
}

// HF-11.3
func TestBlockedLoggerDoesNotDelayLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, log := newFakeCluster(t), blockedLogHandler{unblock: make(chan struct{})}
		c := f.client(nil, WithLogger(slog.New(log)))
		defer f.stop(c)
		defer close(log.unblock)
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		lost := h.Lost()
		f.Inject(func(fakecluster.Call) fakecluster.Fault { return fakecluster.Fault{Hang: true} })
		defer f.Inject(nil)
		select {
		case <-lost:
		case <-time.After(defaultTTL):
			t.Error("the lock was not lost within the TTL")
		}
	})
}
