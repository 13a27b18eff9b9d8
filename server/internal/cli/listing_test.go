package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/proto"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
)

// The namespaces a and b are in a cluster that fails, which is asked only once.
func TestListingOutlastsFailedCluster(t *testing.T) {
	t.Parallel()
	directory := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		request := &holdfastv1.ListLocksRequest{}
		_ = proto.Unmarshal(body, request)
		if request.GetNamespace() == "a" {
			w.WriteHeader(http.StatusTeapot)
			return
		}
		response, _ := proto.Marshal(map[string]proto.Message{
			"ListNamespaces": &holdfastv1.ListNamespacesResponse{Sharded: true, Namespaces: []*holdfastv1.NamespaceInfo{{Name: "c"}}},
			"GetDirectory": &holdfastv1.GetDirectoryResponse{Cluster: "east", Directory: "east", Namespaces: []*holdfastv1.DirectoryEntry{
				{Namespace: "a", Cluster: "west"}, {Namespace: "b", Cluster: "west"},
			}},
			"ListLocks": &holdfastv1.ListLocksResponse{Locks: []*holdfastv1.Lock{{Name: "in-" + request.GetNamespace()}}},
		}[path.Base(r.URL.Path)])
		w.Header().Set("Content-Type", "application/proto")
		_, _ = w.Write(response)
	}))
	defer directory.Close()
	out, code := runAt(t, directory.URL, "ls -A")
	if code == exit.OK || !strings.Contains(out, "in-c") || strings.Contains(out, "in-b") || !strings.Contains(out, "could not list 2 namespaces (a, b)") {
		t.Errorf("got exit code %d and %q, want the lock of c and an error that names a and b", code, out)
	}
}

// countingWriter counts the bytes written so far.
type countingWriter struct{ atomic.Int64 }

func (w *countingWriter) Write(b []byte) (int, error) {
	w.Add(int64(len(b)))
	return len(b), nil
}

func TestListingsPrintBeforeTheLastPage(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"ls", "ls -o json", "sessions -o json", "history a --limit 5000 -o json"} {
		var stdout countingWriter
		var pages atomic.Int64
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			next := "more"
			if pages.Add(1) == 3 {
				next = ""
				if stdout.Load() == 0 {
					t.Errorf("%s: nothing is printed after two pages", line)
				}
			}
			response, _ := proto.Marshal(map[string]proto.Message{
				"ListLocks":    &holdfastv1.ListLocksResponse{NextPageToken: next, Locks: slices.Repeat([]*holdfastv1.Lock{{}}, 1000)},
				"ListSessions": &holdfastv1.ListSessionsResponse{NextPageToken: next, Sessions: []*holdfastv1.SessionInfo{{}}},
				"GetHistory":   &holdfastv1.GetHistoryResponse{NextPageToken: next, Intervals: []*holdfastv1.HistoryInterval{{}}},
			}[path.Base(r.URL.Path)])
			w.Header().Set("Content-Type", "application/proto")
			_, _ = w.Write(response)
		}))
		code := run(t.Context(), "", append(strings.Fields(line), "--endpoints", node.URL), nil, &stdout, t.Output())
		node.Close()
		if code != exit.OK || pages.Load() != 3 {
			t.Errorf("%s: exit code %d after %d pages", line, code, pages.Load())
		}
	}
}
