package authn

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/security/auth"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func start(t testing.TB, config Config) *Authenticator {
	t.Helper()
	a, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(a.Close)
	return a
}

func bearer(token string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, "/", nil)
	r.Header.Set("Authorization", "Bearer "+token)
	return r
}

func accepts(t *testing.T, a *Authenticator, r *http.Request, principal string) *auth.Identity {
	t.Helper()
	id, err := a.Authenticate(r)
	if err != nil || id.Principal != principal {
		t.Fatalf("got identity %+v and error %v, want principal %s", id, err, principal)
	}
	return id
}

// rejects also checks that the error does not reveal the token.
func rejects(t *testing.T, a *Authenticator, r *http.Request, want error) {
	t.Helper()
	id, err := a.Authenticate(r)
	if id != nil || !errors.Is(err, want) {
		t.Errorf("got identity %+v and error %v, want %q", id, err, want)
	} else if header := r.Header.Get("Authorization"); len(header) > 16 && strings.Contains(err.Error(), header[len(header)-16:]) {
		t.Errorf("error contains the token: %v", err)
	}
}

func writeFile(t testing.TB, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

func tempFile(t testing.TB, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	writeFile(t, path, content)
	return path
}
