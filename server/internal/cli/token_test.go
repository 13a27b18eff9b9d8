package cli

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/holdfast-dev/holdfast/server/holdfasttest"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth/authn"
)

// HF-15.11
func TestLostResponseLeavesOneToken(t *testing.T) {
	t.Parallel()
	node, err := url.Parse(holdfasttest.Start(t).URL())
	if err != nil {
		t.Fatal(err)
	}
	var lost atomic.Bool
	proxy := httputil.NewSingleHostReverseProxy(node)
	proxy.ModifyResponse = func(r *http.Response) error {
		if strings.HasSuffix(r.Request.URL.Path, "/CreateToken") && !lost.Swap(true) {
			return errors.New("lost")
		}
		return nil
	}
	proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	front := httptest.NewServer(proxy)
	defer front.Close()
	token := func(args ...string) string {
		var stdout, stderr strings.Builder
		if code := run(t.Context(), "test", append([]string{"--endpoints", front.URL, "auth", "token"}, args...), nil, &stdout, &stderr); code != 0 {
			t.Fatalf("%s: exit code %d: %s", args, code, stderr.String())
		}
		return strings.TrimSpace(stdout.String())
	}
	id, ok := authn.TokenID(token("create", "ci"))
	if list := token("list"); !ok || !lost.Load() || strings.Count(list, "token:ci") != 1 || !strings.Contains(list, id) {
		t.Errorf("want only token %s after a lost response, got:\n%s", id, list)
	}
}
