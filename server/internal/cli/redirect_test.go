package cli

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"connectrpc.com/connect/v2/connectproto"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
)

// redirectingServer returns the URL of a server that redirects each call to the result of home.
func redirectingServer(t *testing.T, home func() string) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = connecthttp.NewErrorWriter().Write(w, r, rpcError(t, &holdfastv1.Error{Reason: holdfastv1.ErrorReason_ERROR_REASON_WRONG_CLUSTER,
			Home: &holdfastv1.NamespaceHome{Namespace: "default", Cluster: "west", Endpoints: []string{home()}}}))
	}))
	t.Cleanup(server.Close)
	return server.URL
}

func runAt(t *testing.T, endpoint, line string) (output string, code int) {
	t.Helper()
	var out bytes.Buffer
	code = run(t.Context(), "test", append(strings.Fields(line), "--endpoints", endpoint), nil, &out, &out)
	return out.String(), code
}

// HF-11.30, HF-11.33: every other redirect names a home that is gone.
func TestCommandsFollowRedirects(t *testing.T) {
	homes := []string{holdfasttest.Start(t).URL(), "http://127.0.0.1:1"}
	var calls atomic.Int32
	endpoint := redirectingServer(t, func() string { return homes[calls.Add(1)%2] })
	for _, line := range []string{"acquire orders", "get orders", "ls", "freeze orders --reason test", "thaw orders"} {
		if out, code := runAt(t, endpoint, line); code != exit.OK || !strings.Contains(out, "orders") {
			t.Errorf("%s: exit code %d, output %q", line, code, out)
		}
	}
}

func TestUnreachableHomeIsNamed(t *testing.T) {
	const home = "http://127.0.0.1:1"
	endpoint := redirectingServer(t, func() string { return home })
	for _, line := range []string{"get orders --timeout 2s", "bench --timeout 2s"} {
		out, code := runAt(t, endpoint, line)
		if code != exit.Unavailable || !strings.Contains(out, "redirected to "+home) || strings.Contains(out, "--endpoints") {
			t.Errorf("%s: exit code %d, output %q; want an error that names the redirect", line, code, out)
		}
	}
}

// HF-11.32
func TestTokenReachesOnlyTrustedHosts(t *testing.T) {
	t.Setenv("HOLDFAST_AUTH_TOKEN", "secret")
	var calls atomic.Int32
	stranger := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		calls.Add(1)
		http.NotFound(w, r)
	}))
	defer stranger.Close()
	home := strings.Replace(stranger.URL, "127.0.0.1", "localhost", 1)
	endpoint := redirectingServer(t, func() string { return home })
	for _, line := range []string{"acquire orders", "watch", "bench"} {
		out, code := runAt(t, endpoint, line)
		if code != exit.Failed || !strings.Contains(out, home) || !strings.Contains(out, "--trusted-hosts") || calls.Load() > 0 {
			t.Errorf("%s: exit code %d, %d calls, output %q; want a refusal", line, code, calls.Load(), out)
		}
	}
	if out, _ := runAt(t, endpoint, "ls --trusted-hosts localhost"); calls.Load() == 0 {
		t.Errorf("the trusted host was not called: %s", out)
	}
}

// rpcError returns a Connect error that carries the given Holdfast error detail.
func rpcError(t *testing.T, want *holdfastv1.Error) error {
	t.Helper()
	err := connect.NewError(connect.CodeUnavailable, "rejected")
	detail, detailErr := connectproto.NewErrorDetail(want)
	if detailErr != nil {
		t.Fatal(detailErr)
	}
	err = err.WithDetail(detail)
	return err
}
