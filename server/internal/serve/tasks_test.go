package serve

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// HF-23.8: the process exits even if a panic has left a component locked.
func TestFatalErrorIsReturnedIfShutdownHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locked := make(chan struct{})
		s := &Server{log: slog.New(slog.DiscardHandler), node: new(raftnode.Node), failed: make(chan error, 1), stopped: make(chan struct{})}
		s.cancelBackground = func() {
			<-locked
			s.node = nil // it was never opened
		}
		go s.supervise()
		want := errors.New("fatal")
		s.fail(want)
		if got := s.Wait(); !errors.Is(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		close(locked)
	})
}
