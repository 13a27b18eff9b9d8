package session

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// withSession runs test in virtual time, with a fake cluster and one session.
func withSession(t *testing.T, test func(t *testing.T, f *fakecluster.Cluster, s *Session)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := fakecluster.New(t)
		f.Serve("n1")
		defer f.Stop()
		s, closeSession := openSession(t, f)
		defer closeSession()
		test(t, f, s)
	})
}

// openSession returns a session that exports its errors unchanged, and a function that closes it.
func openSession(t *testing.T, f *fakecluster.Cluster) (*Session, func()) {
	t.Helper()
	logger := slog.New(slog.DiscardHandler)
	tr, err := transport.New(transport.Config{Endpoints: []string{"http://n1"}, NewRoundTripper: f.Transport, Clock: f.Clock(), Logger: logger})
	check(t, err)
	var wg sync.WaitGroup
	s, err := Open(t.Context(), tr, Config{TTL: 30 * time.Second, CallTimeout: 10 * time.Second, Clock: f.Clock(),
		Logger: logger, Warnings: func() *slog.Logger { return logger }, Context: t.Context(), Go: wg.Go,
		Export: func(err error) error { return err }, OnLoss: func(LossReason) {}, OnRecall: func() {}})
	check(t, err)
	return s, func() {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := s.Close(ctx); err != nil {
			t.Errorf("close: %v", err)
		}
		wg.Wait()
		tr.Close()
	}
}

func itemName(i int) string { return "item/" + strconv.Itoa(i) }

func exclusive(name string) []Claim { return []Claim{{Name: name, Mode: v1.Mode_MODE_EXCLUSIVE}} }

// acquire obtains an exclusive grant from the server.
func acquire(ctx context.Context, own *Owner, name string, opts Options) (*Reference, error) {
	ref := new(Reference)
	return ref, own.Acquire(ctx, ref, exclusive(name), &opts, nil)
}

func mustAcquire(t *testing.T, own *Owner, name string, opts Options) *Reference {
	t.Helper()
	ref, err := acquire(t.Context(), own, name, opts)
	check(t, err)
	return ref
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantReason(t *testing.T, err error, want apierror.Reason) {
	t.Helper()
	if reasonOf(err) != want {
		t.Fatalf("got %v, want %s", err, want)
	}
}

func wantInterrupted(t *testing.T, err error) {
	t.Helper()
	if i, ok := errors.AsType[*Interrupted](err); !ok || i.TimedOut {
		t.Fatalf("got %v, want an interruption by the context", err)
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
