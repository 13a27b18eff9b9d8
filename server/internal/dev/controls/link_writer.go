package controls

import (
	"bytes"
	"context"
	"net/http"
	"sync"
)

type linkWriterKey struct{}

// linkWriterFrom returns the writer of the request, or nil if it did not arrive over a link.
func linkWriterFrom(ctx context.Context) *linkWriter {
	w, _ := ctx.Value(linkWriterKey{}).(*linkWriter)
	return w
}

// linkWriter buffers a response while its link is cut. Writes never block, so a stream continues to produce events.
//
// Lock order: mu, then link.mu.
type linkWriter struct {
	http.ResponseWriter
	link *link
	ctx  context.Context // ends when the response is no longer wanted

	wroteHeader bool // used only by the handler's goroutine

	mu       sync.Mutex // guards the fields below, and the body of ResponseWriter
	buffer   bytes.Buffer
	bypass   bool // the next flush ignores the link
	exempt   bool // the rest of the response ignores the link
	awaiting bool // a goroutine flushes when the link is restored
	closed   bool // the handler has returned
}

func newLinkWriter(ctx context.Context, w http.ResponseWriter, l *link) *linkWriter {
	return &linkWriter{ResponseWriter: w, link: l, ctx: ctx}
}

// Unwrap supports http.ResponseController.
func (w *linkWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// WriteHeader sends nothing yet, because net/http buffers the header until the first flush.
func (w *linkWriter) WriteHeader(status int) {
	if !w.wroteHeader {
		w.wroteHeader = true
		w.ResponseWriter.WriteHeader(status)
	}
}

func (w *linkWriter) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK) // a flush from another goroutine must not read the header map
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.buffer.Len() == 0 && !w.link.isCut() {
		return w.ResponseWriter.Write(p)
	}
	return w.buffer.Write(p)
}

func (w *linkWriter) Flush() {
	w.WriteHeader(http.StatusOK)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.flushLocked()
}

func (w *linkWriter) flushLocked() {
	restored := w.link.whenRestored()
	if restored == nil || w.bypass || w.exempt {
		w.bypass = false
		_, _ = w.buffer.WriteTo(w.ResponseWriter) // a failure ends the request's context
		_ = http.NewResponseController(w.ResponseWriter).Flush()
	} else if !w.awaiting {
		w.awaiting = true
		go w.flushWhen(restored)
	}
}

func (w *linkWriter) flushWhen(restored <-chan struct{}) {
	select {
	case <-restored:
	case <-w.ctx.Done():
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.awaiting = false
	if !w.closed {
		w.flushLocked()
	}
}

// deliverNext lets the next flush through, including what has been buffered.
func (w *linkWriter) deliverNext() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.bypass = true
}

// deliverNextIfFirst lets the next flush through unless something has been buffered.
func (w *linkWriter) deliverNextIfFirst() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.bypass = w.bypass || w.buffer.Len() == 0
}

// deliverOnlyRest discards what has been buffered, and lets the rest of the response through.
func (w *linkWriter) deliverOnlyRest() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.buffer.Reset()
	w.exempt = true
}

// finish delays the end of the response, and delivers what has been buffered.
func (w *linkWriter) finish() {
	w.mu.Lock()
	exempt := w.exempt
	w.mu.Unlock()
	if restored := w.link.whenRestored(); restored != nil && !exempt {
		awaitOrAbort(w.ctx, restored)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	_, _ = w.buffer.WriteTo(w.ResponseWriter) // fails only if the client disconnected
}

// close must be called before the handler returns, after which net/http forbids the use of its writer.
func (w *linkWriter) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
}
