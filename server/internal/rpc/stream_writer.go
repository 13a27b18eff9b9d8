package rpc

import (
	"bytes"
	"context"
	"net/http"
	"sync"
	"time"

	"connectrpc.com/connect/v2"
)

const (
	// sendTimeout is how long a client may block one write.
	sendTimeout = 30 * time.Second
	// deadlineGranularity is the minimum step by which the write deadline is extended. On HTTP/2,
	// setting a deadline sends a message to the connection's goroutine, which is too costly to do
	// for every event.
	deadlineGranularity = 5 * time.Second
)

var batchBuffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// streamWriter is the ResponseWriter underneath a Connect server stream. It coalesces a batch of
// messages into one write, where Connect would flush after each message. It also applies a rolling
// write deadline, since a deadline for the whole response would end healthy streams.
type streamWriter struct {
	http.ResponseWriter
	batch    *bytes.Buffer // nil outside a batch
	deadline time.Time
}

type streamWriterKey struct{}

// withStreamWriter runs a streaming handler with a streamWriter.
func withStreamWriter(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Accel-Buffering", "no") // By default, nginx would buffer the stream.
		writer := &streamWriter{ResponseWriter: w}
		next.ServeHTTP(writer, r.WithContext(context.WithValue(r.Context(), streamWriterKey{}, writer)))
	})
}

// streamWriterFrom returns the writer that withStreamWriter stored in ctx.
func streamWriterFrom(ctx context.Context) *streamWriter {
	return ctx.Value(streamWriterKey{}).(*streamWriter)
}

// startBatch buffers all writes until flushBatch.
func (w *streamWriter) startBatch() { w.batch = batchBuffers.Get().(*bytes.Buffer) }

func (w *streamWriter) flushBatch() error {
	batch := w.batch
	w.batch = nil
	if batch.Len() > 0 {
		w.extendDeadline()
		if _, err := batch.WriteTo(w.ResponseWriter); err != nil {
			return connect.NewError(connect.CodeCanceled, err.Error()).WithCause(err) // The client disconnected or stalled.
		}
		w.Flush()
	}
	batchBuffers.Put(batch)
	return nil
}

func (w *streamWriter) Write(p []byte) (int, error) {
	if w.batch != nil {
		return w.batch.Write(p)
	}
	return w.ResponseWriter.Write(p)
}

// Flush implements http.Flusher.
func (w *streamWriter) Flush() {
	if w.batch == nil {
		_ = http.NewResponseController(w.ResponseWriter).Flush() // The next Write reports a failure.
	}
}

// Unwrap supports http.ResponseController.
func (w *streamWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// extendDeadline allows between 25s and 30s for the next write.
func (w *streamWriter) extendDeadline() {
	if deadline := time.Now().Add(sendTimeout); deadline.Sub(w.deadline) >= deadlineGranularity {
		w.setDeadline(deadline)
	}
}

// reset discards any unfinished batch and clears the deadline. Connect can then write the end of
// the stream, even after a panic, and the connection can be reused.
func (w *streamWriter) reset() {
	w.batch = nil
	w.setDeadline(time.Time{})
}

func (w *streamWriter) setDeadline(deadline time.Time) {
	w.deadline = deadline
	_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(deadline) // fails if already closed
}
