package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
	"github.com/holdfast-dev/holdfast/server/internal/hang"
)

// HF-11.7: the first endpoint passes the liveness probe, so the call is aborted only when the
// second endpoint reports a newer term.
func TestFailoverFromNodeThatMissedElection(t *testing.T) {
	t.Parallel()
	stale := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodHead {
			_, _ = io.Copy(io.Discard, r.Body)
			<-r.Context().Done()
		}
	}))
	defer stale.Close()
	endpoints := stale.URL + "," + holdfasttest.Start(t).URL()
	var output strings.Builder
	run(hang.Context(t), "test", []string{"acquire", "a", "--wait", "1h", "--endpoints", endpoints}, nil, &output, &output)
	if !strings.Contains(output.String(), "granted a") {
		t.Errorf("acquire printed %q, want a grant", output.String())
	}
}

// A leader that is being removed takes no part in the next term, but still responds to the request.
func TestRemovalOutlastsElection(t *testing.T) {
	t.Parallel()
	leaving := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		switch {
		case strings.HasSuffix(r.URL.Path, "/RemoveMember"):
			time.Sleep(3 * time.Second) // longer than failover detection takes
			w.Header().Set("Content-Type", "application/proto")
		case strings.HasSuffix(r.URL.Path, "/GetStatus"):
			status, _ := proto.Marshal(&holdfastv1.GetStatusResponse{
				Members: []*holdfastv1.Member{{NodeId: "n1"}, {NodeId: "n2", Reachable: true}},
			})
			w.Header().Set("Content-Type", "application/proto")
			_, _ = w.Write(status)
		case r.Method != http.MethodHead:
			<-r.Context().Done()
		}
	}))
	defer leaving.Close()
	var output strings.Builder
	args := []string{"cluster", "remove", "n1", "--yes", "--timeout", "1m", "--endpoints", leaving.URL + "," + holdfasttest.Start(t).URL()}
	if code := run(t.Context(), "test", args, nil, &output, &output); code != 0 {
		t.Errorf("exit code %d: %s", code, output.String())
	}
}
