package inspect

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/hang"
)

// HF-11.7: the first endpoint passes the liveness probe and no timeout ends the stream, so it is aborted
// only when the second endpoint reports a newer term.
func TestWatchLeavesNodeThatMissedElection(t *testing.T) {
	t.Parallel()
	stale := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodHead {
			_, _ = io.Copy(io.Discard, r.Body)
			<-r.Context().Done()
		}
	}))
	defer stale.Close()
	env := &cmdutil.Env{Endpoints: []string{stale.URL, holdfasttest.Start(t).URL()}, Timeout: time.Hour, Stdout: io.Discard, Stderr: io.Discard}
	defer env.Close()
	err := runWatch(hang.Context(t), env, &holdfastv1.WatchLocksRequest{Cursor: "nonsense"}, 0, time.Hour)
	if err == nil || !strings.Contains(err.Error(), "cursor") {
		t.Errorf("got %v, want the second node's rejection of the cursor", err)
	}
}
