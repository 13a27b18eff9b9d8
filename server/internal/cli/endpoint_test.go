package cli

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect/v2/connecthttp"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/cmdutil"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
)

// HF-11.34
func TestEndpointVectors(t *testing.T) {
	t.Parallel()
	data, err := os.ReadFile("../../../conformance/vectors/endpoints.json")
	if err != nil {
		t.Fatal(err)
	}
	var vectors struct {
		Endpoints []struct {
			Text, Scheme, Host, Prefix string
			Valid                      bool
		}
	}
	if err := json.Unmarshal(data, &vectors); err != nil || len(vectors.Endpoints) == 0 {
		t.Fatalf("no vectors: %v", err)
	}
	for _, v := range vectors.Endpoints {
		if !v.Valid {
			if output, code := runAt(t, v.Text, "ls"); code != exit.Usage || strings.Contains(output, "secret") {
				t.Errorf("%q: exit code %d: %s", v.Text, code, output)
			}
			continue
		}
		conn, err := (&cmdutil.Env{Endpoints: []string{v.Text}}).Connection()
		if err != nil {
			t.Errorf("%q: %v", v.Text, err)
		} else if u, err := url.Parse(conn.Endpoints[0]); err != nil || u.Scheme != v.Scheme || u.Hostname() != v.Host || u.Path != v.Prefix {
			t.Errorf("got %s, want %+v", conn.Endpoints[0], v)
		}
	}
}

// HF-11.34: the proxy serves nothing outside its prefix.
func TestCommandsUseThePathPrefix(t *testing.T) {
	t.Parallel()
	target, err := url.Parse(holdfasttest.Start(t).URL())
	if err != nil {
		t.Fatal(err)
	}
	proxy := httptest.NewServer(http.StripPrefix("/team/locks", httputil.NewSingleHostReverseProxy(target)))
	defer proxy.Close()
	for _, line := range []string{"acquire orders", "ls"} {
		if output, code := runAt(t, proxy.URL+"/team/locks/", line); code != 0 || !strings.Contains(output, "orders") {
			t.Errorf("%s: exit code %d: %s", line, code, output)
		}
	}
}

// HF-11.7: the leader executes a command and dies, and the survivors have no quorum.
func TestLostResponseIsAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{"revoke grant 7-1": "OUTCOME_UNKNOWN", "get orders": "NO_QUORUM"} {
		var died atomic.Bool
		cluster := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			if strings.HasSuffix(r.URL.Path, "/PreviewRevoke") {
				http.NotFound(w, r)
				return
			}
			if r.Method == http.MethodPost && !died.Swap(true) {
				panic(http.ErrAbortHandler)
			}
			_ = connecthttp.NewErrorWriter().Write(w, r, rpcError(t, &holdfastv1.Error{Reason: holdfastv1.ErrorReason_ERROR_REASON_NO_QUORUM}))
		}))
		output, code := runAt(t, cluster.URL, line+" --timeout 1s")
		cluster.Close()
		if code != exit.Unavailable || !strings.Contains(output, want) {
			t.Errorf("%s: exit code %d, want %s: %s", line, code, want, output)
		}
	}
}
