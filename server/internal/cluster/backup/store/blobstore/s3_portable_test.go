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
	"testing/synctest"
	"time"
)

// fakeS3 records the steps of uploads, and lets fail answer the first request of one step. It has no objects.
type fakeS3 struct {
	failStep string
	fail     roundTripFunc

	steps   []string
	headers map[string]http.Header // by step
}

func (f *fakeS3) RoundTrip(req *http.Request) (*http.Response, error) {
	var size int64
	if req.Body != nil {
		size, _ = io.Copy(io.Discard, req.Body)
	}
	step, body := fmt.Sprint("put:", size), ""
	switch query := req.URL.Query(); {
	case req.Method == http.MethodGet:
		return reply(req, http.StatusNotFound, s3Error("NoSuchKey")), nil
	case query.Has("uploads"):
		step, body = "create", "<InitiateMultipartUploadResult><UploadId>id</UploadId></InitiateMultipartUploadResult>"
	case query.Has("partNumber"):
		step = fmt.Sprintf("part%s:%d", query.Get("partNumber"), size)
	case req.Method == http.MethodPost:
		step, body = "complete", "<CompleteMultipartUploadResult/>"
	case req.Method == http.MethodDelete:
		step = "abort"
	}
	f.steps = append(f.steps, step)
	_, repeated := f.headers[step]
	f.headers[step] = req.Header
	if step == f.failStep && !repeated {
		return f.fail(req)
	}
	return reply(req, http.StatusOK, body), nil
}

func (f *fakeS3) put(ctx context.Context, t *testing.T, query string, write func(io.Writer) error) error {
	if f.headers == nil {
		f.headers = map[string]http.Header{}
	}
	return openFake(t, s3URL+query, f.RoundTrip).Put(ctx, "k", write)
}

func (f *fakeS3) wantSteps(t *testing.T, want string) {
	t.Helper()
	if got := strings.Join(f.steps, " "); got != want {
		t.Errorf("got the requests %q, want %q", got, want)
	}
}

// completeSlowly sends white space for ten minutes, as S3 does while it assembles a large object.
func completeSlowly(req *http.Request) (*http.Response, error) {
	resp := reply(req, http.StatusOK, strings.Repeat(" ", 60)+"<CompleteMultipartUploadResult/>")
	resp.Body = io.NopCloser(slowReader{req.Context(), resp.Body, 1, 10 * time.Second})
	return resp, nil
}

//nolint:dupword // a repeated step is a retry
func TestS3PutHandlesFailures(t *testing.T) {
	isolate(t, staticKeys)
	const large, start = partBytes + 1, "create part1:8388608 "
	for _, c := range []struct {
		name, query    string
		size           int
		failStep       string
		fail           roundTripFunc
		steps, wantErr string
	}{
		{"one request", "", partBytes - 1, "", nil, "put:8388607", ""},
		{"one full part", "", partBytes, "", nil, start + "complete", ""},
		{"server error", "", 1, "put:1", replying(500, s3Error("InternalError")), "put:1 put:1", ""},
		{"no retry quota", "&rate_limiter_capacity=1", 1, "put:1", replying(500, s3Error("InternalError")), "put:1", "quota"},
		{"broken connection", "", large, "part2:1", func(*http.Request) (*http.Response, error) { return nil, errReset }, start + "part2:1 part2:1 complete", ""},
		{"rejected part", "", large, "part1:8388608", replying(403, s3Error("AccessDenied")), start + "abort", "AccessDenied"},
		{"error with status 200", "", large, "complete", replying(200, s3Error("InternalError")), start + "part2:1 complete complete", ""},
		{"slow completion", "", large, "complete", completeSlowly, start + "part2:1 complete", ""},
		{"no result", "", large, "complete", replying(200, ""), start + "part2:1 complete abort", "malformed"},
		{"no upload ID", "", large, "create", replying(200, "<InitiateMultipartUploadResult/>"), "create", "no upload ID"},
		{"upload lost", "", large, "complete", replying(404, s3Error("NoSuchUpload")), start + "part2:1 complete abort", "NoSuchUpload"},
		{"key taken, no body", "", 1, "put:1", replying(412, ""), "put:1", fs.ErrExist.Error()},
		{"key taken", "", large, "complete", replying(412, s3Error("PreconditionFailed")), start + "part2:1 complete abort", fs.ErrExist.Error()},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &fakeS3{failStep: c.failStep, fail: c.fail}
				err := f.put(t.Context(), t, c.query, zeros(c.size))
				if (err == nil) != (c.wantErr == "") || !strings.Contains(fmt.Sprint(err), c.wantErr) {
					t.Errorf("got %v, want %q", err, c.wantErr)
				}
				f.wantSteps(t, c.steps)
			})
		})
	}
}

func TestS3CanceledPutAbortsUpload(t *testing.T) {
	isolate(t, staticKeys)
	synctest.Test(t, func(t *testing.T) {
		f := &fakeS3{}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		err := f.put(ctx, t, "", func(w io.Writer) error {
			defer cancel()
			defer synctest.Wait()
			return zeros(partBytes + 1)(w)
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want %v", err, context.Canceled)
		}
		f.wantSteps(t, "create part1:8388608 abort")
	})
}

func TestS3PutSendsOptions(t *testing.T) {
	isolate(t, staticKeys)
	for checksum, wantMD5 := range map[string]string{"when_supported": "k7iFrf4NoInN9jSQT9WfcQ==", "when_required": ""} {
		f := &fakeS3{}
		query := "&ssetype=aws:kms&kmskeyid=key&response_checksum_validation=when_required&request_checksum_calculation=" + checksum
		check(t, errors.Join(f.put(t.Context(), t, query, zeros(1)), f.put(t.Context(), t, query, zeros(partBytes+1))))
		const sse, keyID = "X-Amz-Server-Side-Encryption", "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id"
		for step, headers := range map[string]map[string]string{
			"put:1":    {sse: "aws:kms", keyID: "key", "If-None-Match": "*", "Content-MD5": wantMD5, "X-Amz-Trailer": "", "Content-Encoding": ""},
			"create":   {sse: "aws:kms", keyID: "key", "If-None-Match": "", "X-Amz-Checksum-Algorithm": ""},
			"part2:1":  {sse: "", "Content-MD5": wantMD5, "X-Amz-Trailer": "", "Accept-Encoding": "identity"},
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
