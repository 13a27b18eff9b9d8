package rpc

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/watch"
)

const (
	// aliveEvery is how often a stream says that it lives, with a cursor that has moved on.
	aliveEvery = 10 * time.Second
	// sendTimeout is how long a reader may keep a message from being sent, and extendEvery how much
	// less it may be: to set a deadline takes a word with the goroutine of the connection.
	sendTimeout = 30 * time.Second
	extendEvery = 5 * time.Second
)

// streamOf is how one stream sends.
type streamOf interface {
	open(context.Context) error // the first message
	alive() error               // a message that says that nothing happened
	item(*watch.Item) error     // errLast if nothing is to follow
	turns() *turns              // in which items are read and encoded; nil: at once
}

var errLast = errors.New("the last message of the stream")

// stream sends events until the caller goes, the subscription ends, or the node shuts down or is cut off from
// the others: whoever reads then goes on at a node that hears what happens. It takes so many bytes of the budget.
func (s *Services) stream(ctx context.Context, from *watch.Subscription, to streamOf, bytes int64) error {
	if s.Node.Leaderless() >= patience {
		return s.streamError(ctx, errCutOff)
	}
	if refusal := s.Budget.stay(bytes); refusal != nil {
		return connectError(refusal)
	}
	defer s.Budget.leave(bytes)
	s.Observer.Streams(1)
	defer s.Observer.Streams(-1)
	w := writerOf(ctx)
	defer w.reset()
	end := s.streamsEnd()
	w.extendDeadline(time.Now())
	if err := to.open(ctx); err != nil {
		return s.streamError(ctx, err)
	}
	tick := time.NewTicker(aliveEvery)
	defer tick.Stop()
	for more, turns := true, to.turns(); ; {
		var ticked bool
		var err error
		if !more {
			ticked, err = from.Wait(ctx, end, tick.C)
			more = err == nil && !ticked
		}
		if more && turns != nil {
			ticked, err = turns.await(ctx, end, tick.C)
		}
		if ticked {
			w.extendDeadline(time.Now())
			err = to.alive()
		} else if err == nil {
			w.gather()
			more, err = encodeSome(from, to)
			err = cmp.Or(w.sendGathered(), err)
		}
		if err != nil {
			return s.streamError(ctx, err)
		}
	}
}

// encodeSome makes messages of some of the events that there are, and ends the turn.
func encodeSome(from *watch.Subscription, to streamOf) (more bool, err error) {
	if turns := to.turns(); turns != nil {
		defer turns.giveBack()
	}
	return from.Read(to.item)
}

// errCutOff ends the streams of a node that has known no leader for as long as calls are held (HF-10.2).
var errCutOff = errors.New("no leader is known")

// streamsEnd gives a context that all streams share. It ends when the node shuts down or is cut off.
func (s *Services) streamsEnd() context.Context {
	s.streams.Lock()
	defer s.streams.Unlock()
	return s.streams.end
}

// WatchQuorum ends all streams whenever the node is cut off from the others, until ctx ends.
func (s *Services) WatchQuorum(ctx context.Context) {
	for {
		left := patience - s.Node.Leaderless()
		if left <= 0 {
			s.endStreams()
			left = patience
		}
		select {
		case <-time.After(left):
		case <-ctx.Done():
			return
		}
	}
}

// endStreams ends those that there are.
func (s *Services) endStreams() {
	s.streams.Lock()
	defer s.streams.Unlock()
	s.streams.cutOff(errCutOff)
	s.streams.end, s.streams.cutOff = context.WithCancelCause(s.stopping) //nolint:fatcontext // none is made of the one before
}

// streamError gives the error by which a stream ends; none if its caller has gone.
func (s *Services) streamError(ctx context.Context, err error) error {
	switch {
	case errors.Is(err, errLast):
		return nil
	case errors.Is(err, watch.ErrCursor):
		return connectError(place{}.invalid("cursor", "not a cursor", "give back one that this cluster gave"))
	case errors.Is(err, watch.ErrCompacted):
		return connectError(fail(v1.ErrorReason_ERROR_REASON_COMPACTED))
	case errors.Is(err, errCutOff):
		return connectError(noQuorum())
	case errors.Is(err, watch.ErrClosed), errors.Is(err, errStopping):
		return connectError(fail(v1.ErrorReason_ERROR_REASON_SHUTTING_DOWN, s.NodeID))
	case ctx.Err() != nil:
		return ctx.Err()
	}
	var failed *connect.Error
	if errors.As(err, &failed) {
		return failed // from sending
	}
	return toConnect(err)
}

// writerKey is the key of a stream's writer in its context.
type writerKey struct{}

// withWriter keeps the writer of a stream in the context of its call.
func withWriter(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		unbuffered(w.Header())
		writer := &streamWriter{ResponseWriter: w}
		next.ServeHTTP(writer, r.WithContext(context.WithValue(r.Context(), writerKey{}, writer)))
	})
}

// unbuffered asks nginx and its like to pass a stream on as it comes, instead of collecting it.
func unbuffered(h http.Header) { h.Set("X-Accel-Buffering", "no") }

// writerOf gives the writer of a stream; where there is no connection below, as in tests, one that
// writes nothing.
func writerOf(ctx context.Context) *streamWriter {
	if w, ok := ctx.Value(writerKey{}).(*streamWriter); ok {
		return w
	}
	return &streamWriter{}
}

// streamWriter writes a stream. connect flushes after each message; messages that come together are gathered, which
// waits for no reader, and written together. Each message has its time to be sent: a deadline for all of a response would end
// streams that are healthy.
type streamWriter struct {
	http.ResponseWriter
	gathered *bytes.Buffer // nil: messages go at once
	deadline time.Time
}

var gatherings = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// gather keeps what is written until sendGathered.
func (w *streamWriter) gather() { w.gathered = gatherings.Get().(*bytes.Buffer) }

func (w *streamWriter) sendGathered() error {
	gathered := w.gathered
	w.gathered = nil
	if gathered.Len() > 0 {
		w.extendDeadline(time.Now())
		if _, err := gathered.WriteTo(w.ResponseWriter); err != nil {
			return connect.NewError(connect.CodeCanceled, err) // its reader has gone, or does not read
		}
		w.Flush()
	}
	gatherings.Put(gathered)
	return nil
}

func (w *streamWriter) Write(p []byte) (int, error) {
	if w.gathered != nil {
		return w.gathered.Write(p)
	}
	return w.ResponseWriter.Write(p)
}

// Flush implements http.Flusher.
func (w *streamWriter) Flush() {
	if w.gathered == nil {
		_ = http.NewResponseController(w.ResponseWriter).Flush() // an error shows at the next write
	}
}

// Unwrap is for http.ResponseController.
func (w *streamWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// extendDeadline gives the next messages their time.
func (w *streamWriter) extendDeadline(now time.Time) {
	if at := now.Add(sendTimeout); at.Sub(w.deadline) >= extendEvery {
		w.setDeadline(at)
	}
}

// reset leaves the connection as it was, for the last words of a stream, even after a panic, and for the calls that come after it.
func (w *streamWriter) reset() {
	w.gathered = nil
	w.setDeadline(time.Time{})
}

func (w *streamWriter) setDeadline(at time.Time) {
	w.deadline = at
	if w.ResponseWriter != nil {
		_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(at) // the connection has gone
	}
}
