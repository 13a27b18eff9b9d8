package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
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
