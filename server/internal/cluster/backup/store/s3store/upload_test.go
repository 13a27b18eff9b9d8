package s3store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"strings"
	"sync"
	"testing"
)

// These tests cover failures that a real server cannot be made to produce. server/test/recovery/backup
// tests the store against SeaweedFS.

// fakeS3 records the steps of uploads, and lets the first request of one step fail.
type fakeS3 struct {
	failStep string
	fail     func(http.ResponseWriter)

	mu      sync.Mutex
	steps   []string
	headers map[string]http.Header // by step
}

func (f *fakeS3) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	size, _ := io.Copy(io.Discard, r.Body)
	step, reply := fmt.Sprint("put:", size), ""
	switch query := r.URL.Query(); {
	case query.Has("uploads"):
		step, reply = "create", "<InitiateMultipartUploadResult><UploadId>id</UploadId></InitiateMultipartUploadResult>"
	case query.Has("partNumber"):
		step = fmt.Sprintf("part%s:%d", query.Get("partNumber"), size)
	case r.Method == http.MethodPost:
		step, reply = "complete", "<CompleteMultipartUploadResult/>"
	case r.Method == http.MethodDelete:
		step = "abort"
	}
	f.steps = append(f.steps, step)
	_, repeated := f.headers[step]
	f.headers[step] = r.Header
	if step == f.failStep && !repeated {
		f.fail(w)
		return
	}
	fmt.Fprint(w, reply)
}

func (f *fakeS3) open(t *testing.T, query string) *bucket {
	f.headers = map[string]http.Header{}
	return openHandler(t, f, query)
}

func (f *fakeS3) wantSteps(t *testing.T, want string) {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if got := strings.Join(f.steps, " "); got != want {
		t.Errorf("got the requests %q, want %q", got, want)
	}
}

func respond(status int, code string) func(http.ResponseWriter) {
	return func(w http.ResponseWriter) {
		w.WriteHeader(status)
		fmt.Fprintf(w, "<Error><Code>%s</Code></Error>", code)
	}
}

// zeros ignores write errors, which Put must report anyway.
func zeros(size int) func(io.Writer) error {
	return func(w io.Writer) error {
		_, _ = w.Write(make([]byte, size))
		return nil
	}
}

//nolint:dupword // a repeated step is a retry
func TestPutHandlesFailures(t *testing.T) {
	const large, start = partBytes + 1, "create part1:8388608 "
	for _, c := range []struct {
		name, query    string
		size           int
		failStep       string
		fail           func(http.ResponseWriter)
		steps, wantErr string
	}{
		{"one full part", "", partBytes, "", nil, "put:8388608", ""},
		{"server error", "", 1, "put:1", respond(500, "InternalError"), "put:1 put:1", ""},
		{"no retry quota", "&rate_limiter_capacity=1", 1, "put:1", respond(500, "InternalError"), "put:1", "InternalError"},
		{"broken connection", "", large, "part2:1", func(http.ResponseWriter) { panic(http.ErrAbortHandler) }, start + "part2:1 part2:1 complete", ""},
		{"rejected part", "", large, "part1:8388608", respond(403, "AccessDenied"), start + "abort", "AccessDenied"},
		{"error with status 200", "", large, "complete", respond(200, "InternalError"), start + "part2:1 complete complete", ""},
		{"no result", "", large, "complete", func(http.ResponseWriter) {}, start + "part2:1 complete abort", "unexpected EOF"},
		{"no upload ID", "", large, "create", func(w http.ResponseWriter) { fmt.Fprint(w, "<InitiateMultipartUploadResult/>") }, "create", "no upload ID"},
		{"key taken, no body", "", 1, "put:1", func(w http.ResponseWriter) { w.WriteHeader(http.StatusPreconditionFailed) }, "put:1", fs.ErrExist.Error()},
		{"key taken", "", large, "complete", respond(412, "PreconditionFailed"), start + "part2:1 complete abort", fs.ErrExist.Error()},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := &fakeS3{failStep: c.failStep, fail: c.fail}
			err := f.open(t, c.query).Put(t.Context(), "k", zeros(c.size))
			if (err == nil) != (c.wantErr == "") || !strings.Contains(fmt.Sprint(err), c.wantErr) {
				t.Errorf("got %v, want %q", err, c.wantErr)
			}
			f.wantSteps(t, c.steps)
		})
	}
}

func TestCanceledPutAbortsUpload(t *testing.T) {
	f := &fakeS3{}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	err := f.open(t, "").Put(ctx, "k", func(w io.Writer) error {
		defer cancel()
		return zeros(partBytes + 1)(w)
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want %v", err, context.Canceled)
	}
	f.wantSteps(t, "create part1:8388608 abort")
}

func TestPutSendsOptions(t *testing.T) {
	for checksum, wantMD5 := range map[string]string{"when_supported": "k7iFrf4NoInN9jSQT9WfcQ==", "when_required": ""} {
		f := &fakeS3{}
		b := f.open(t, "&ssetype=aws:kms&kmskeyid=key&response_checksum_validation=when_required&request_checksum_calculation="+checksum)
		check(t, errors.Join(b.Put(t.Context(), "k", zeros(1)), b.Put(t.Context(), "k", zeros(partBytes+1))))
		const sse, keyID = "X-Amz-Server-Side-Encryption", "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"
		for step, headers := range map[string]map[string]string{
			"put:1":    {sse: "aws:kms", keyID: "key", "If-None-Match": "*", "Content-MD5": wantMD5},
			"create":   {sse: "aws:kms", keyID: "key", "If-None-Match": ""},
			"part2:1":  {sse: "", "Content-MD5": wantMD5},
			"complete": {"If-None-Match": "*"},
		} {
			for name, want := range headers {
				if got := f.headers[step].Get(name); got != want {
					t.Errorf("%s, %s: got %s %q, want %q", checksum, step, name, got, want)
				}
			}
		}
	}
}
