package inspect

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
)

// stallingServer sends a cursor and then nothing, like a paused or partitioned node. It does so repeatedly, because a
// slow client may time out before it has read the cursor.
type stallingServer struct {
	holdfastv1connect.UnimplementedLockServiceHandler
	streams atomic.Int32
}

func (h *stallingServer) WatchLocks(ctx context.Context, r *holdfastv1.WatchLocksRequest,
	s holdfastv1connect.LockServiceWatchLocksServerStream,
) error {
	if r.GetCursor() == "" && h.streams.Add(1) <= 20 {
		err := s.Send(&holdfastv1.WatchLocksResponse{Kind: holdfastv1.LockEventKind_LOCK_EVENT_KIND_PROGRESS, Cursor: "c1"})
		<-ctx.Done()
		return err
	}
	return s.Send(&holdfastv1.WatchLocksResponse{
		Kind: holdfastv1.LockEventKind_LOCK_EVENT_KIND_GRANTED, Cursor: "c2", Detail: "after " + r.GetCursor(),
	})
}

func TestWatchResumesAfterIdleTimeout(t *testing.T) {
	services, handler := connect.NewServer(), http.NewServeMux()
	holdfastv1connect.RegisterLockServiceHandler(services, &stallingServer{})
	connecthttp.Mount(handler, services)
	server := httptest.NewServer(handler)
	defer server.Close()
	var out strings.Builder
	env := &cmdutil.Env{Endpoints: []string{server.URL}, Timeout: 30 * time.Second, Stdout: &out, Stderr: &out}
	defer env.Close()
	if err := runWatch(t.Context(), env, &holdfastv1.WatchLocksRequest{}, 1, 50*time.Millisecond); err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(out.String(), "detail=after c1") {
		t.Errorf("watch did not resume from the cursor; output: %q", out.String())
	}
}
