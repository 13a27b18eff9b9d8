package blobstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
)

// cloud describes the responses of a provider.
type cloud struct {
	url            string
	created        int    // the status of an upload
	createdBody    string // and its body
	conflict       int    // the status for a concurrent write
	conflictBody   string
	startParameter string // of a listing
}

// forEachCloud runs test in virtual time.
func forEachCloud(t *testing.T, test func(*testing.T, cloud)) {
	isolate(t, staticKeys)
	for name, c := range map[string]cloud{
		"S3":    {s3URL, http.StatusOK, "", http.StatusConflict, s3Error("ConditionalRequestConflict"), "start-after"},
		"GCS":   {gcsURL, http.StatusOK, "{}", http.StatusConflict, "", "startOffset"},
		"Azure": {azureURL, http.StatusCreated, "", http.StatusTooManyRequests, "", "startFrom"},
	} {
		t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, c) }) })
	}
}

// allErrors returns the result of each kind of operation.
func allErrors(t *testing.T, s store.Store) map[string]error {
	_, getErr := read(t, s)
	_, listErr := list(t, s, "")
	return map[string]error{"Get": getErr, "List": listErr, "Put": s.Put(t.Context(), "k", zeros(1)), "Delete": s.Delete(t.Context(), "k")}
}

// HF-24.9
func TestPutRepeatsAfterConflict(t *testing.T) {
	forEachCloud(t, func(t *testing.T, c cloud) {
		for _, outcome := range []struct {
			status int
			body   string
			want   error
		}{{c.created, c.createdBody, nil}, {http.StatusPreconditionFailed, "", fs.ErrExist}, {c.conflict, c.conflictBody, store.ErrConflict}} {
			uploads := 0
			err := openFake(t, c.url, func(req *http.Request) (*http.Response, error) {
				if req.Method == http.MethodGet {
					return reply(req, http.StatusOK, "r"), nil // the rival's object has the same size
				}
				uploads++
				if uploads == 1 {
					return reply(req, c.conflict, c.conflictBody), nil
				}
				return reply(req, outcome.status, outcome.body), nil
			}).Put(t.Context(), "k", zeros(1))
			if !errors.Is(err, outcome.want) || uploads < 2 {
				t.Errorf("then %d: got %v after %d uploads, want %v after a retry", outcome.status, err, uploads, outcome.want)
			}
		}
	})
}

// HF-24.9
func TestPutReportsConflictWhenItTimesOut(t *testing.T) {
	forEachCloud(t, func(t *testing.T, c cloud) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Nanosecond)
		defer cancel()
		if err := openFake(t, c.url, replying(c.conflict, c.conflictBody)).Put(ctx, "k", zeros(1)); !errors.Is(err, store.ErrConflict) {
			t.Errorf("got %v, want %v", err, store.ErrConflict)
		}
	})
}

// slowReader takes pause for each chunk, unless ctx ends.
type slowReader struct {
	ctx   context.Context
	src   io.Reader
	chunk int
	pause time.Duration
}

func (r slowReader) Read(p []byte) (int, error) {
	select {
	case <-r.ctx.Done():
		return 0, r.ctx.Err()
	case <-time.After(r.pause):
		return r.src.Read(p[:min(len(p), r.chunk)])
	}
}

func TestOnlyTransfersWithoutProgressEnd(t *testing.T) {
	forEachCloud(t, func(t *testing.T, c cloud) {
		for pause, want := range map[time.Duration]error{stallTimeout / 3: nil, stallTimeout + time.Second: errStalled} {
			s := openFake(t, c.url, func(req *http.Request) (*http.Response, error) {
				resp := reply(req, http.StatusOK, "object")
				if req.Method != http.MethodGet {
					if _, err := io.Copy(io.Discard, slowReader{req.Context(), req.Body, 1000, pause}); err != nil {
						return nil, err
					}
					resp = reply(req, c.created, "     "+c.createdBody)
				}
				resp.Body = io.NopCloser(slowReader{req.Context(), resp.Body, 1, pause})
				return resp, nil
			})
			if err := s.Put(t.Context(), "k", zeros(10_000)); !errors.Is(err, want) {
				t.Errorf("Put with pauses of %v: got %v, want %v", pause, err, want)
			}
			if _, err := read(t, s); !errors.Is(err, want) {
				t.Errorf("Get with pauses of %v: got %v, want %v", pause, err, want)
			}
		}
	})
}

func TestRetriesEnd(t *testing.T) {
	forEachCloud(t, func(t *testing.T, c cloud) {
		for operation, err := range allErrors(t, openFake(t, c.url, replying(http.StatusServiceUnavailable, ""))) {
			if !strings.Contains(fmt.Sprint(err), "503") {
				t.Errorf("%s: got %v, want the status 503", operation, err)
			}
		}
	})
}

func TestErrorsOmitSecretsAndCauses(t *testing.T) {
	forEachCloud(t, func(t *testing.T, c cloud) {
		for _, cause := range []error{io.EOF, fs.ErrNotExist, errors.New(`Put "https://user:hunter2@host/?upload_id=hunter2": failed`)} {
			s := openFake(t, c.url, func(*http.Request) (*http.Response, error) { return nil, cause })
			for operation, err := range allErrors(t, s) {
				if err == nil || errors.Is(err, cause) || strings.Contains(err.Error(), "hunter2") {
					t.Errorf("%s: got %v, want an error that neither matches %v nor has the secret", operation, err, cause)
				}
			}
		}
	})
}

func TestOnlyStatus404MeansMissing(t *testing.T) {
	forEachCloud(t, func(t *testing.T, c cloud) {
		for status, missing := range map[int]bool{http.StatusNotFound: true, http.StatusForbidden: false} {
			got := allErrors(t, openFake(t, c.url, replying(status, "")))
			if (got["Delete"] == nil) != missing || errors.Is(got["Get"], fs.ErrNotExist) != missing || got["List"] == nil || got["Put"] == nil {
				t.Errorf("status %d: got %v, want a missing object: %v", status, got, missing)
			}
		}
	})
}

// HF-10.9: a bootstrap must not take a proxy's page for an empty store.
func TestListRejectsOtherDocuments(t *testing.T) {
	forEachCloud(t, func(t *testing.T, c cloud) {
		for _, body := range []string{"", "<html>a web page</html>"} {
			if got, err := list(t, openFake(t, c.url, replying(http.StatusOK, body)), ""); err == nil {
				t.Errorf("%q: got the list %q, want an error", body, got)
			}
		}
	})
}

// The archive has hundreds of thousands of objects, of which nodes keep listing the last.
func TestListStartsAtTheServer(t *testing.T) {
	forEachCloud(t, func(t *testing.T, c cloud) {
		var got string
		_, _ = list(t, openFake(t, strings.Replace(c.url, "abc", "abc/log", 1), func(req *http.Request) (*http.Response, error) {
			got = req.URL.Query().Get(c.startParameter)
			return reply(req, http.StatusForbidden, ""), nil
		}), "0042")
		if got != "log/0042" {
			t.Errorf("got %s=%q, want log/0042", c.startParameter, got)
		}
	})
}

func TestGetReportsBrokenConnection(t *testing.T) {
	forEachCloud(t, func(t *testing.T, c cloud) {
		requests := 0
		_, err := read(t, openFake(t, c.url, func(req *http.Request) (*http.Response, error) {
			requests++
			if requests > 1 { // Google's SDK tries to resume
				return nil, errReset
			}
			resp := reply(req, http.StatusOK, "the whole object")
			resp.Body = io.NopCloser(io.MultiReader(strings.NewReader("the"), iotest.ErrReader(errReset)))
			return resp, nil
		}))
		wantError(t, err, "connection reset")
	})
}

func TestAcceptEncodingIsNotSigned(t *testing.T) {
	forEachCloud(t, func(t *testing.T, c cloud) {
		allErrors(t, openFake(t, c.url, func(req *http.Request) (*http.Response, error) {
			if got := req.Header.Get("Authorization"); strings.Contains(got, "accept-encoding") {
				t.Errorf("%s: got %s, want no signed Accept-Encoding", req.Method, got)
			}
			return reply(req, http.StatusForbidden, ""), nil
		}))
	})
}
