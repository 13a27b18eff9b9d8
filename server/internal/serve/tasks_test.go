package serve

import (
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// HF-10.7: the cluster uses the highest version that every member supports.
func TestCommonSemantics(t *testing.T) {
	member := func(version uint32) *peerv1.DescribeResponse {
		return &peerv1.DescribeResponse{SemanticsVersionMax: version}
	}
	for _, c := range []struct {
		own    uint32
		others []*peerv1.DescribeResponse
		want   uint32
	}{
		{2, nil, 2},
		{2, []*peerv1.DescribeResponse{member(2), member(3)}, 2},
		{3, []*peerv1.DescribeResponse{member(2), member(3)}, 2},
		{2, []*peerv1.DescribeResponse{member(2), member(1)}, 1},
	} {
		if got := commonSemantics(c.own, c.others); got != c.want {
			t.Errorf("own %d, others %v: got %d, want %d", c.own, c.others, got, c.want)
		}
	}
}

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
