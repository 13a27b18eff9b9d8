package checker

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// restartedServer is a fake server that has lost all events up to index.
type restartedServer struct {
	holdfastv1connect.UnimplementedLockServiceHandler
	index uint64
}

func (restartedServer) WatchLocks(_ context.Context, r *v1.WatchLocksRequest, s holdfastv1connect.LockServiceWatchLocksServerStream) error {
	if r.GetCursor() != "" {
		return connect.NewError(connect.CodeOutOfRange, "too old")
	}
	return s.Send(&v1.WatchLocksResponse{Kind: v1.LockEventKind_LOCK_EVENT_KIND_PROGRESS, Cursor: "now"})
}

func (r restartedServer) ListLocks(context.Context, *v1.ListLocksRequest) (*v1.ListLocksResponse, error) {
	return &v1.ListLocksResponse{Stamp: &v1.Stamp{Index: r.index}}, nil
}

// WaitForGrant must not block on a grant whose event was lost in a server restart.
func TestWaitForGrantAfterGap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		services, handler := connect.NewServer(), http.NewServeMux()
		holdfastv1connect.RegisterLockServiceHandler(services, restartedServer{index: 10})
		connecthttp.Mount(handler, services)
		server := httptest.NewTestServer(t, handler)
		client := server.Client() // sets server.URL
		h, err := Follow(t.Context(), client, []string{server.URL}, "n")
		if err != nil {
			t.Fatal(err)
		}
		defer h.Stop()
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		if err := h.WaitForGrant(ctx, 3, 10); err != nil {
			t.Error(err)
		}
		cancel()
		if h.WaitForGrant(ctx, 4, 11) == nil {
			t.Error("WaitForGrant returned without an event for a grant issued after the gap")
		}
	})
}

// A restarted node replays its log to a new watch, so events can be older than the resynced state.
func TestEventsBeforeResyncAreIgnored(t *testing.T) {
	h := newHistory()
	grant := func(id int64, index uint64) {
		h.record(&v1.WatchLocksResponse{
			Kind: v1.LockEventKind_LOCK_EVENT_KIND_GRANTED, GrantId: id, Token: id, SessionId: uint64(id),
			Claims: []*v1.Claim{{Name: "a", Mode: v1.Mode_MODE_EXCLUSIVE}}, Stamp: &v1.Stamp{Index: index},
		})
	}
	grant(2, 10)
	h.hasGap, h.resyncIndex = true, 10
	grant(1, 5)
	if violations := h.Violations(); len(violations) > 0 {
		t.Fatal(violations)
	}
	grant(3, 11)
	if violations := h.Violations(); len(violations) != 1 {
		t.Errorf("violations after a conflicting grant: %q, want one", violations)
	}
}
