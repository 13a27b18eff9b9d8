package blobstore

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
)

func TestGCSResolvesAddress(t *testing.T) {
	const object = "/storage/v1/b/abc/o/p%2Fk?alt=media&prettyPrint=false&projection=full"
	for _, c := range []struct{ query, env, want string }{
		{"anonymous=true", "", "https://storage.googleapis.com" + object},
		{"anonymous=true&endpoint=http://gcs.test:4443", "", "http://gcs.test:4443" + object},
		{"endpoint=http://gcs.test", "", "access token in plain text"},
		{"endpoint=gcs.test", "", "must be an http:// or https:// URL"},
		{"", "STORAGE_EMULATOR_HOST=gcs.test", "would redirect the backups"},
		{"region=eu", "", `unknown query parameter "region"`},
	} {
		t.Run(c.query, func(t *testing.T) {
			isolate(t, c.env)
			wantAddress(t, "gs://abc/p?"+c.query, c.want)
		})
	}
}

// HF-24.5
func TestGCSFindsCredentialsOnFirstUse(t *testing.T) {
	var requests atomic.Int64
	tokens := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"access_token": "token", "token_type": "Bearer", "expires_in": 3600}`)
	}))
	defer tokens.Close()
	file := writeFile(t, "not mounted yet")
	isolate(t, "GOOGLE_APPLICATION_CREDENTIALS="+file+" GCE_METADATA_HOST="+tokens.Listener.Addr().String())
	s := openFake(t, "gs://abc", func(req *http.Request) (*http.Response, error) {
		return reply(req, http.StatusOK, req.Header.Get("Authorization")), nil
	})
	if got, err := read(t, s); err == nil || requests.Load() > 0 {
		t.Fatalf("got %q, %v and %d requests for tokens, want only an error", got, err, requests.Load())
	}
	t.Setenv("HOME", t.TempDir())
	check(t, os.Unsetenv("GOOGLE_APPLICATION_CREDENTIALS"))
	if got, err := read(t, s); err != nil || got != "Bearer token" {
		t.Errorf("got %q, %v, want the token of the metadata server", got, err)
	}
}

func TestGCSReadsCredentialsWithByteOrderMark(t *testing.T) {
	tokens := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"access_token": "token", "token_type": "Bearer", "expires_in": 3600}`)
	}))
	defer tokens.Close()
	isolate(t, "GOOGLE_APPLICATION_CREDENTIALS="+writeFile(t, fmt.Sprintf("\ufeff{\r\n"+
		`"type": "external_account_authorized_user", "client_id": "c", "client_secret": "s", "refresh_token": "r", "token_url": %q}`, tokens.URL)))
	got, err := read(t, openFake(t, "gs://abc", func(req *http.Request) (*http.Response, error) {
		return reply(req, http.StatusOK, req.Header.Get("Authorization")), nil
	}))
	if err != nil || got != "Bearer token" {
		t.Errorf("got %q, %v, want the token", got, err)
	}
}

func TestGCSNamesInvalidCredentialsWithoutQuotingThem(t *testing.T) {
	for value, want := range map[string]string{
		`{"private_key":"hunter2"}`: "GOOGLE_APPLICATION_CREDENTIALS must name a readable file: no such file",
		writeFile(t, "hunter2"):     "the file in GOOGLE_APPLICATION_CREDENTIALS is invalid",
	} {
		isolate(t, "GOOGLE_APPLICATION_CREDENTIALS="+value)
		_, err := read(t, openFake(t, "gs://abc", replying(http.StatusOK, "")))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("got %v, want %q without the secret", err, want)
		}
	}
}

func TestCredentialsDoNotFollowRedirects(t *testing.T) {
	isolate(t, staticKeys)
	for _, location := range []string{gcsURL, azureURL} {
		_, err := read(t, openFake(t, location, func(req *http.Request) (*http.Response, error) {
			if req.URL.Host == "elsewhere.test" {
				return reply(req, http.StatusOK, ""), nil
			}
			resp := reply(req, http.StatusTemporaryRedirect, "")
			resp.Header.Set("Location", "https://elsewhere.test/")
			return resp, nil
		}))
		wantError(t, err, "307")
	}
}
