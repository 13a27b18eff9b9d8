package blobstore

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
)

// The tests of this package cover the configuration, and failures that a real server cannot be made to produce.
// server/test/recovery/backup runs the store against a server of each kind.

const (
	s3URL    = "s3://abc?region=eu-west-1"
	gcsURL   = "gs://abc?anonymous=true"
	azureURL = "azblob://abc?storage_account=account"

	// staticKeys is an argument for isolate that sets static credentials.
	staticKeys = " AWS_ACCESS_KEY_ID=static AWS_SECRET_ACCESS_KEY=secret AZURE_STORAGE_SAS_TOKEN=?sv=1&sig=hunter2 "
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want %q", err, want)
	}
}

// isolate removes all cloud settings and credentials until the test ends, and keeps the SDKs from looking for a
// metadata service. It then applies env, a list of NAME=value pairs that are separated by spaces.
func isolate(t *testing.T, env string) {
	for _, pair := range os.Environ() {
		name, _, _ := strings.Cut(pair, "=")
		switch cloud, _, _ := strings.Cut(name, "_"); cloud {
		case "AWS", "AZURE", "GOOGLE", "GCE", "STORAGE":
			t.Setenv(name, "") // restores it later
			check(t, os.Unsetenv(name))
		}
	}
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_CONFIG_FILE", os.DevNull)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", os.DevNull)
	t.Setenv("AZURE_TOKEN_CREDENTIALS", "EnvironmentCredential")
	t.Setenv("GOOGLE_APPLICATION_CREDENTIALS", os.DevNull)
	for pair := range strings.FieldsSeq(env) {
		name, value, _ := strings.Cut(pair, "=")
		t.Setenv(name, value)
	}
}

func writeFile(t *testing.T, content string) string {
	file := filepath.Join(t.TempDir(), "file")
	check(t, os.WriteFile(file, []byte(content), 0o600))
	return file
}

// tryOpen returns a store whose requests go to server instead of the network.
func tryOpen(t *testing.T, location string, server roundTripFunc) (store.Store, error) {
	u, err := url.Parse(location)
	check(t, err)
	return open(t.Context(), u, func(http.RoundTripper) http.RoundTripper {
		return observe(roundTripFunc(func(req *http.Request) (*http.Response, error) {
			if req.Body != nil {
				defer req.Body.Close()
			}
			if err := req.Context().Err(); err != nil {
				return nil, err
			}
			return server(req)
		}))
	})
}

func openFake(t *testing.T, location string, server roundTripFunc) store.Store {
	s, err := tryOpen(t, location, server)
	check(t, err)
	return s
}

// openLocal opens a store whose endpoint is on loopback.
func openLocal(t *testing.T, location string) store.Store {
	u, err := url.Parse(location)
	check(t, err)
	s, err := Open(t.Context(), u)
	check(t, err)
	return s
}

// errReset is a failure that every SDK retries.
var errReset = &net.OpError{Op: "read", Err: errors.New("connection reset by peer")}

func reply(req *http.Request, status int, body string) *http.Response {
	return &http.Response{
		Request: req, StatusCode: status, Body: io.NopCloser(strings.NewReader(body)), ContentLength: int64(len(body)),
		Header: http.Header{"Content-Length": {fmt.Sprint(len(body))}, "Last-Modified": {"Sat, 01 Jan 2000 00:00:00 GMT"}},
	}
}

func replying(status int, body string) roundTripFunc {
	return func(req *http.Request) (*http.Response, error) { return reply(req, status, body), nil }
}

func s3Error(code string) string { return "<Error><Code>" + code + "</Code></Error>" }

// wantAddress checks the URL of the object k, or a part of the error with which the location is refused.
func wantAddress(t *testing.T, location, want string) {
	t.Helper()
	s, err := tryOpen(t, location, func(req *http.Request) (*http.Response, error) {
		return reply(req, http.StatusOK, req.URL.String()), nil
	})
	if err != nil {
		wantError(t, err, want)
	} else if got, err := read(t, s); err != nil || got != want {
		t.Errorf("got %s, %v, want %s", got, err, want)
	}
}

// read returns the object k.
func read(t *testing.T, s store.Store) (string, error) {
	r, _, err := s.Get(t.Context(), "k")
	if err != nil {
		return "", err
	}
	defer r.Close()
	data, err := io.ReadAll(r)
	return string(data), err
}

func list(t *testing.T, s store.Store, after string) (string, error) {
	var names []string
	for child, err := range s.List(t.Context(), "", after) {
		if err != nil {
			return "", err
		}
		names = append(names, child.Name)
	}
	return strings.Join(names, " "), nil
}

// zeros ignores write errors, which Put must report anyway.
func zeros(size int) func(io.Writer) error {
	return func(w io.Writer) error {
		_, _ = w.Write(make([]byte, size))
		return nil
	}
}
