package judge

import (
	"context"
	"errors"
	"net/http/httptest"
	"testing"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// restarted is a server that has forgotten the events before its index.
type restarted struct {
	holdfastv1connect.UnimplementedLockServiceHandler
	index uint64
}

func (restarted) WatchLocks(_ context.Context, r *v1.WatchLocksRequest, s *connect.ServerStream[v1.WatchLocksResponse]) error {
	if r.GetCursor() != "" {
		return connect.NewError(connect.CodeOutOfRange, errors.New("too old"))
	}
	return s.Send(&v1.WatchLocksResponse{Kind: v1.LockEventKind_LOCK_EVENT_KIND_PROGRESS, Cursor: "now"})
}

func (r restarted) ListLocks(context.Context, *v1.ListLocksRequest) (*v1.ListLocksResponse, error) {
	return &v1.ListLocksResponse{Stamp: &v1.Stamp{Index: r.index}}, nil
}

// A case that ended just after a restart waited for all its patience, for the event of a grant that had come and gone.
func TestGrantInAGapIsReached(t *testing.T) {
	_, handler := holdfastv1connect.NewLockServiceHandler(restarted{index: 10})
	server := httptest.NewServer(handler)
	defer server.Close()
	h, err := Follow(t.Context(), []string{server.URL}, "n")
	if err != nil {
		t.Fatal(err)
	}
	defer h.Stop()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	if err := h.Reach(ctx, 3, 10); err != nil {
		t.Error(err)
	}
	cancel()
	if h.Reach(ctx, 4, 11) == nil {
		t.Error("a grant from after the gap is reached without its event")
	}
}

// A restarted node replays its log to a new watch, so events can be older than the state that was read after the gap.
func TestEventsOlderThanTheStateAreNotAppliedAgain(t *testing.T) {
	h := newHistory()
	grant := func(id int64, index uint64) {
		h.take(&v1.WatchLocksResponse{
			Kind: v1.LockEventKind_LOCK_EVENT_KIND_GRANTED, GrantId: id, Token: id, SessionId: uint64(id),
			Claims: []*v1.Claim{{Name: "a", Mode: v1.Mode_MODE_EXCLUSIVE}}, Stamp: &v1.Stamp{Index: index},
		})
	}
	grant(2, 10)
	h.missed, h.readAt = true, 10
	grant(1, 5)
	if broken := h.Broken(); len(broken) > 0 {
		t.Fatal(broken)
	}
	grant(3, 11)
	if broken := h.Broken(); len(broken) != 1 {
		t.Errorf("violations after a conflicting grant: %q, want one", broken)
	}
}
