package cli

import (
	"context"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// hanging is a node that falls silent on its first stream, as one does that is paused or cut off.
type hanging struct {
	holdfastv1connect.UnimplementedLockServiceHandler
	streams atomic.Int32
}

func (h *hanging) WatchLocks(ctx context.Context, r *holdfastv1.WatchLocksRequest,
	s *connect.ServerStream[holdfastv1.WatchLocksResponse],
) error {
	if h.streams.Add(1) == 1 {
		err := s.Send(&holdfastv1.WatchLocksResponse{Kind: holdfastv1.LockEventKind_LOCK_EVENT_KIND_PROGRESS, Cursor: "here"})
		<-ctx.Done()
		return err
	}
	return s.Send(&holdfastv1.WatchLocksResponse{
		Kind: holdfastv1.LockEventKind_LOCK_EVENT_KIND_GRANTED, Cursor: "there", Detail: "after " + r.GetCursor(),
	})
}

func TestAWatchLeavesANodeThatHasFallenSilent(t *testing.T) {
	_, handler := holdfastv1connect.NewLockServiceHandler(&hanging{})
	server := httptest.NewServer(handler)
	defer server.Close()
	var said strings.Builder
	a := &app{endpoints: []string{server.URL}, timeout: patience, silence: 50 * time.Millisecond, stdout: &said, stderr: &said}
	if err := a.watch(t.Context(), &holdfastv1.WatchLocksRequest{}, 1); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(said.String(), "detail=after here") {
		t.Errorf("it said %q", said.String())
	}
}
