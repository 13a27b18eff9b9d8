package blobstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"time"
)

// stallTimeout ends a transfer that has neither sent nor received a byte for so long.
const stallTimeout = time.Minute

var errStalled = fmt.Errorf("the transfer made no progress for %v", stallTimeout)

// transfer follows the HTTP requests of one operation, which carry it in their context. The drivers report neither
// progress nor earlier attempts, and their errors do not tell the bucket's status from that of a credential service.
type transfer struct {
	ctx       context.Context
	cancel    context.CancelCauseFunc
	timer     *time.Timer
	summarize func(error) string

	lastStatus atomic.Int64
	contended  atomic.Bool // a response has indicated another writer of the same key
}

type transferKey struct{}

func (p provider) start(ctx context.Context) *transfer {
	t := &transfer{summarize: p.summarize}
	t.ctx, t.cancel = context.WithCancelCause(context.WithValue(ctx, transferKey{}, t))
	t.timer = time.AfterFunc(stallTimeout, func() { t.cancel(errStalled) })
	return t
}

func (t *transfer) progress() { t.timer.Reset(stallTimeout) }

func (t *transfer) stop() {
	t.cancel(nil)
	t.timer.Stop()
}

// status returns the HTTP status of the latest request, or 0 if it had no response.
func (t *transfer) status() int { return int(t.lastStatus.Load()) }

// call runs a function of a driver. The drivers dereference the fields of a response without checking them, and a
// malformed response must not stop the node.
func (t *transfer) call(do func() error) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("the response is malformed: %v", cause)
		}
	}()
	if err := do(); err != nil {
		return t.failure(err)
	}
	return nil
}

// failure returns the error to report. It does not wrap err, which may match io.EOF or fs.ErrNotExist for reasons
// that have nothing to do with the object.
func (t *transfer) failure(err error) error {
	switch {
	case t.ctx.Err() != nil:
		return context.Cause(t.ctx)
	case t.summarize != nil:
		return errors.New(redact(t.summarize(err)))
	}
	return errors.New(redact(err.Error()))
}

var (
	driverPrefix = regexp.MustCompile(`^blob.*? \(code=\w+\): `)
	urlSecrets   = regexp.MustCompile(`(https?://)(?:[^\s"/@]*@)?([^\s"?]*)(?:\?(?:\\.|[^"])*)?`)
)

// redact makes a message fit for logs and the cluster's status: one line, in which URLs have no query. That may be
// Azure's shared access signature, or the ID with which anyone can complete an upload to Google.
func redact(message string) string {
	message = driverPrefix.ReplaceAllString(strings.Join(strings.Fields(message), " "), "")
	return urlSecrets.ReplaceAllString(message, "$1$2")
}

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(req *http.Request) (*http.Response, error) { return f(req) }

// observe reports requests to their transfer.
func observe(next http.RoundTripper) http.RoundTripper {
	return roundTripFunc(func(req *http.Request) (*http.Response, error) {
		t, ok := req.Context().Value(transferKey{}).(*transfer)
		if !ok {
			return next.RoundTrip(req)
		}
		if req.Body != nil && req.Body != http.NoBody {
			req = req.Clone(req.Context())
			req.Body = observedBody{req.Body, t}
		}
		t.lastStatus.Store(0)
		resp, err := next.RoundTrip(req)
		if err != nil {
			return nil, err
		}
		t.progress()
		t.lastStatus.Store(int64(resp.StatusCode))
		// Google responds with 429 to more than one write of a key per second.
		if resp.StatusCode == http.StatusConflict || resp.StatusCode == http.StatusTooManyRequests {
			t.contended.Store(true)
		}
		resp.Body = observedBody{resp.Body, t}
		return resp, nil
	})
}

type observedBody struct {
	io.ReadCloser
	transfer *transfer
}

func (b observedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if n > 0 {
		b.transfer.progress()
	}
	return n, err
}
