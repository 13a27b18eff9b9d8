package admission

import (
	"context"
	"net/http"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/security/auth"
)

const (
	// maxHeaderMemory bounds the parsed size of a header, which allows about 400 short fields.
	maxHeaderMemory = 48 << 10
	// maxDelayedPerConnection is the number of requests in Delay at which a client must reconnect.
	maxDelayedPerConnection = 64
)

// exchange accounts for a response that the client does not accept. An HTTP/2 client can block even
// the smallest response by withholding flow-control credit, usually after the handler has returned.
// The response therefore counts as in flight from the first operation that can block until its
// stream ends.
//
// Except for interrupt and finish, its methods run on the handler's goroutine.
type exchange struct {
	http.ResponseWriter
	conn        *conn
	request     *http.Request
	headerBytes int
	written     int
	longLived   bool   // Budget.Reserve accounts for the call, so its writes are not tracked here
	onEncoded   func() // see Budget.ReserveBatch; may be nil

	response   transfer
	tracked    bool
	closeTimer *time.Timer // started by interrupt
}

type exchangeKey struct{}

// exchangeFrom returns nil for a request that did not pass through withExchange.
func exchangeFrom(ctx context.Context) *exchange {
	e, _ := ctx.Value(exchangeKey{}).(*exchange)
	return e
}

// withExchange returns the outermost handler of a port. It also covers the requests that are rejected
// before they reach a Meter, for example because they are not authenticated.
func withExchange(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := r.Context().Value(connKey{}).(*conn)
		e := &exchange{ResponseWriter: w, conn: c, request: r, headerBytes: int(excessHeaderBytes(r))}
		if r.ProtoMajor == 1 {
			c.enterHandler()
		}
		defer e.handlerReturned(r)
		if e.headerBytes > maxHeaderMemory {
			r.Header, r.Trailer = nil, nil // net/http can retain r for a while after the connection is closed.
			w.Header().Set("Connection", "close")
			w.WriteHeader(http.StatusRequestHeaderFieldsTooLarge)
			return
		}
		inner := r.WithContext(auth.WithWaitLimiter(context.WithValue(r.Context(), exchangeKey{}, e), e))
		inner.TLS = c.tlsState
		next.ServeHTTP(e, inner)
	})
}

func (e *exchange) handlerReturned(r *http.Request) {
	e.encoded()
	if r.ProtoMajor == 1 {
		e.finish()
		e.conn.leaveHandler(e.headerBytes)
		return
	}
	_ = r.Body.Close() // frees the unread part
	e.track()
	//nolint:staticcheck // The request's context ends with the handler. Only this reports the end of the stream.
	streamEnded := e.ResponseWriter.(http.CloseNotifier).CloseNotify()
	go func() {
		<-streamEnded
		e.finish()
	}()
}

func (e *exchange) encoded() {
	if e.onEncoded != nil {
		e.onEncoded()
		e.onEncoded = nil
	}
}

func (e *exchange) track() {
	if !e.tracked && !e.longLived {
		e.tracked, e.response.interrupt = true, e.interrupt
		e.conn.budget.track(&e.response, e.headerBytes)
	}
}

// interrupt closes the connection unless the response completes soon. A stream cannot be reset once
// its handler has returned.
func (e *exchange) interrupt() {
	e.closeTimer = time.AfterFunc(interruptGracePeriod, func() { abort(e.conn) })
}

func (e *exchange) finish() {
	if e.tracked && e.conn.budget.remove(&e.response) && !e.closeTimer.Stop() {
		e.conn.budget.shed.Add(1)
	}
}

func (e *exchange) Write(p []byte) (int, error) {
	e.encoded()
	// A small write can block if it overflows net/http's buffer. Meter tracks the large ones.
	e.written += len(p)
	if e.written > maxUnmeteredWrite && len(p) <= maxUnmeteredWrite {
		e.track()
	}
	return e.ResponseWriter.Write(p)
}

// Flush implements http.Flusher. A failure is reported by the next Write.
func (e *exchange) Flush() {
	e.encoded()
	e.track()
	_ = http.NewResponseController(e.ResponseWriter).Flush()
}

// Unwrap supports http.ResponseController.
func (e *exchange) Unwrap() http.ResponseWriter { return e.ResponseWriter }

// BeginWait implements auth.WaitLimiter. On HTTP/2, the body is buffered during the wait. Excess
// requests are rejected, because a declared length must not be enough to evict other transfers.
func (e *exchange) BeginWait() (done func(), ok bool) {
	b, size := e.conn.budget, int64(CallBytes+e.headerBytes)
	if e.request.ProtoMajor > 1 {
		size += int64(min(uint64(e.request.ContentLength), receiveWindowBytes)) // -1 means unknown
	}
	if total := b.authenticating.Add(size); total > size && total > authenticationPercent*b.onePercent {
		b.authenticating.Add(-size)
		b.shed.Add(1)
		return nil, false
	}
	return func() { b.authenticating.Add(-size) }, true
}

// Delay holds back the rejection of a request for d, to slow down its sender. The request counts as
// in flight meanwhile, and Delay returns early if it is evicted. The body must not be read afterwards.
func (b *Budget) Delay(r *http.Request, d time.Duration) {
	if e := exchangeFrom(r.Context()); e != nil {
		defer e.conn.delayed.Add(-1)
		if e.conn.delayed.Add(1) > maxDelayedPerConnection {
			e.Header().Set("Connection", "close") // a GOAWAY frame, which lets other calls finish
			return
		}
	}
	b.hold(r, func(ctx context.Context) {
		select {
		case <-ctx.Done():
		case <-time.After(d):
		}
	})
}

// PaceRejection is like Delay, but waits for a token of the throttle. One socket read can start hundreds
// of HTTP/2 requests, which need no credential to be rejected.
func (b *Budget) PaceRejection(r *http.Request) {
	if r.ProtoMajor > 1 {
		b.hold(r, func(ctx context.Context) { b.Throttle.Take(ctx, Lane{kind: rejections}, 1) })
	}
}

// hold counts a rejected request as in flight during wait, whose context ends if the request is evicted.
func (b *Budget) hold(r *http.Request, wait func(context.Context)) {
	if r.ProtoMajor > 1 {
		_ = r.Body.Close() // frees the unread part
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	delayed := &transfer{interrupt: cancel}
	b.track(delayed, int(excessHeaderBytes(r)))
	wait(ctx)
	b.remove(delayed)
}
