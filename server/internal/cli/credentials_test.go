package cli

import (
	"encoding/base64"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// HF-14.9
func TestTokenDoesNotFollowRedirect(t *testing.T) {
	target := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the redirect was followed") }))
	defer target.Close()
	server := httptest.NewServer(http.RedirectHandler(target.URL, http.StatusFound))
	defer server.Close()
	args := []string{"auth", "whoami", "--endpoints", server.URL, "--auth-token-command", "echo secret"}
	if code := run(t.Context(), "", args, nil, io.Discard, io.Discard); code != exitFailed {
		t.Errorf("got exit code %d, want %d", code, exitFailed)
	}
}

func TestJWTExpiry(t *testing.T) {
	jwt := func(payload string) string {
		return "e30." + base64.RawURLEncoding.EncodeToString([]byte(payload)) + ".c2ln\n"
	}
	for token, want := range map[string]time.Time{jwt(`{"exp":1800000000}`): time.Unix(1800000000, 0), jwt(`{}`): {}, "a.b.c": {}, "opaque": {}} {
		if got := jwtExpiry(token); !got.Equal(want) {
			t.Errorf("jwtExpiry(%q) = %v, want %v", token, got, want)
		}
	}
}
