package cli

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/cli/internal/exit"
)

// HF-14.9
func TestTokenDoesNotFollowRedirect(t *testing.T) {
	target := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the redirect was followed") }))
	defer target.Close()
	server := httptest.NewServer(http.RedirectHandler(target.URL, http.StatusFound))
	defer server.Close()
	args := []string{"auth", "whoami", "--endpoints", server.URL, "--auth-token-command", "echo secret"}
	if code := run(t.Context(), "", args, nil, io.Discard, io.Discard); code != exit.Failed {
		t.Errorf("got exit code %d, want %d", code, exit.Failed)
	}
}
