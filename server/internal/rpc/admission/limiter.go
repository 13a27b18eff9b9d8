package admission

import (
	"context"
	"errors"
	"net/http"
	"runtime"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

// maxQueueTime is how long a request may wait for a permit.
const maxQueueTime = 2 * time.Second

var errQueueTimeout = errors.New("timed out waiting for a permit")

// Limiter is a semaphore for work that can cost a thousand times as much as an acquire, such as
// decoding a large request or listing many holders. It has one permit for every two CPUs, which
// leaves capacity for lock operations and Raft (HF-10.6).
type Limiter struct {
	budget  *Budget
	work    string
	permits chan struct{} // holds one element per permit in use
}

// NewLimiter returns a limiter whose queued requests are charged to budget. work is a plural noun
// that names the limited work in error messages, such as "list requests".
func NewLimiter(budget *Budget, work string) *Limiter {
	return &Limiter{budget: budget, work: work, permits: make(chan struct{}, max(runtime.GOMAXPROCS(0)/2, 1))}
}

// Capacity returns the total number of permits.
func (l *Limiter) Capacity() int { return cap(l.permits) }

// Acquire waits for a permit, which the caller must Release. While it waits, the request and its
// body of bodyBytes count as in flight. Acquire returns RATE_LIMITED if the request is evicted, ctx
// is done, or 2s have passed.
func (l *Limiter) Acquire(ctx context.Context, bodyBytes int) *v1.Error {
	select {
	case l.permits <- struct{}{}:
		return nil
	default:
	}
	ctx, cancel := context.WithTimeoutCause(ctx, maxQueueTime, errQueueTimeout)
	defer cancel()
	queued := &transfer{interrupt: cancel}
	l.budget.track(queued, requestMemoryFactor*bodyBytes)
	select {
	case l.permits <- struct{}{}:
		rejection := l.budget.untrack(queued)
		if rejection != nil {
			l.Release()
		}
		return rejection
	case <-ctx.Done():
		if rejection := l.budget.untrack(queued); rejection != nil {
			return rejection
		}
		if !errors.Is(context.Cause(ctx), errQueueTimeout) {
			return apierror.New(apierror.RateLimited, "request ended while queued behind other "+l.work)
		}
		return l.budget.overloaded("request was queued behind other %s for %s", l.work, maxQueueTime)
	}
}

// AcquireOrTick is Acquire for streams, which buffer nothing while they wait and so need no
// timeout. It returns without a permit if tick fires (ticked is true) or if ctx or stop is done
// (err is the cause).
func (l *Limiter) AcquireOrTick(ctx, stop context.Context, tick <-chan time.Time) (ticked bool, err error) {
	select {
	case l.permits <- struct{}{}:
		return false, nil
	case <-tick:
		return true, nil
	case <-ctx.Done():
		return false, context.Cause(ctx)
	case <-stop.Done():
		return false, context.Cause(stop)
	}
}

// Release returns a permit.
func (l *Limiter) Release() { <-l.permits }

// readPermit holds a permit from the table read until the response has been encoded. Connect
// encodes after the method and its interceptors have returned, so the permit is released by the
// first write. A client that does not read its response therefore holds no permit.
type readPermit struct {
	http.ResponseWriter
	limiter *Limiter
	held    bool
}

type readPermitKey struct{}

// LimitReads makes AcquireReadPermit use l for the requests that next handles.
func (l *Limiter) LimitReads(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		permit := &readPermit{ResponseWriter: w, limiter: l}
		defer permit.release()
		next.ServeHTTP(permit, r.WithContext(context.WithValue(r.Context(), readPermitKey{}, permit)))
	})
}

// AcquireReadPermit waits for a permit if the request came through LimitReads, and otherwise does
// nothing. Call it at most once per request. The permit is released automatically.
func AcquireReadPermit(ctx context.Context) *v1.Error {
	permit, ok := ctx.Value(readPermitKey{}).(*readPermit)
	if !ok {
		return nil
	}
	rejection := permit.limiter.Acquire(ctx, 0)
	permit.held = rejection == nil
	return rejection
}

func (p *readPermit) release() {
	if p.held {
		p.held = false
		p.limiter.Release()
	}
}

func (p *readPermit) Write(data []byte) (int, error) {
	p.release()
	return p.ResponseWriter.Write(data)
}

// Flush implements http.Flusher.
func (p *readPermit) Flush() {
	p.release()
	_ = http.NewResponseController(p.ResponseWriter).Flush() // fails only if the client disconnected
}

// Unwrap supports http.ResponseController.
func (p *readPermit) Unwrap() http.ResponseWriter { return p.ResponseWriter }
