package dial

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// dialInterval is several times the CPU time of a TLS handshake, so that most of a long round is left for other work.
	dialInterval = 10 * time.Millisecond
	// maxDialsPerRound limits the burst after a pause of the process.
	maxDialsPerRound = 32
)

// processPacer is shared by all clients, because they share the process's CPUs.
var processPacer pacer

// pacer starts one dial per round of the Go scheduler, which has no priorities. In a process with thousands of
// clients, TLS handshakes would otherwise delay renewals until these time out and dial too. A long round allows one more
// dial for each dialInterval, because hundreds of busy clients would otherwise keep the rest from ever connecting.
//
// Urgent dials go first, in the order of their deadlines. Of the others, the latest goes first, because an
// old one may not complete before its request times out. The dial timeout bounds the queue. The zero value is
// ready to use, and is safe for concurrent use.
type pacer struct {
	mu      sync.Mutex
	waiters []*waiter // the next one is last
	running bool
	started chan struct{} // closed once no urgent dial is waiting; nil if none is
}

type waiter struct {
	deadline time.Time // zero unless the dial is urgent
	turn     chan struct{}
}

type (
	deadlineKey struct{}
	requestKey  struct{}
)

// Urgent returns a context for a request that has to succeed by the deadline, possibly after retries. Its dial
// takes precedence.
func Urgent(ctx context.Context, deadline time.Time) context.Context {
	return context.WithValue(ctx, deadlineKey{}, deadline)
}

// Request links a request to the dial that it may cause. It is safe for concurrent use.
type Request struct {
	abandoned <-chan struct{}
	queued    atomic.Bool
}

// Track returns a context for a request whose dial is dropped if ctx is done before it starts.
func Track(ctx context.Context) (context.Context, *Request) {
	r := &Request{abandoned: ctx.Done()} // net/http passes on only the values of a context
	return context.WithValue(ctx, requestKey{}, r), r
}

// Queued reports whether the request has asked for a dial that has not started.
func (r *Request) Queued() bool { return r.queued.Load() }

// Yield blocks until no urgent dial of the process is waiting, ctx is done, or the limit has passed. Dials start
// sooner if scheduler rounds are short, which they are only if other work stays out of them.
func Yield(ctx context.Context, limit time.Duration) {
	processPacer.mu.Lock()
	started := processPacer.started
	processPacer.mu.Unlock()
	if started == nil {
		return
	}
	select {
	case <-started:
	case <-ctx.Done():
	case <-time.After(limit):
	}
}

// wait blocks until it is the caller's turn or ctx is done.
func (p *pacer) wait(ctx context.Context) error {
	w := &waiter{turn: make(chan struct{})}
	w.deadline, _ = ctx.Value(deadlineKey{}).(time.Time)
	request, tracked := ctx.Value(requestKey{}).(*Request)
	if !tracked {
		request = &Request{}
	}
	request.queued.Store(true)
	p.mu.Lock()
	i, _ := slices.BinarySearchFunc(p.waiters, w, func(queued, w *waiter) int {
		if !queued.deadline.IsZero() && (w.deadline.IsZero() || queued.deadline.Before(w.deadline)) {
			return 1
		}
		return -1
	})
	p.waiters = slices.Insert(p.waiters, i, w)
	if !w.deadline.IsZero() && p.started == nil {
		p.started = make(chan struct{})
	}
	if !p.running {
		p.running = true
		go p.run(runtime.Gosched)
	}
	p.mu.Unlock()

	err := context.Canceled
	select {
	case <-w.turn:
		request.queued.Store(false)
		return nil
	case <-request.abandoned:
	case <-ctx.Done():
		err = ctx.Err()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiters = slices.DeleteFunc(p.waiters, func(queued *waiter) bool { return queued == w })
	return err
}

// run starts dials until none is waiting. endRound yields to the other goroutines.
func (p *pacer) run(endRound func()) {
	for dials := 1; ; {
		for range dials {
			if !p.next() {
				return
			}
		}
		start := time.Now()
		endRound()
		dials = min(1+int(time.Since(start)/dialInterval), maxDialsPerRound)
	}
}

// next starts a dial, and reports whether one was waiting.
func (p *pacer) next() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := len(p.waiters)
	p.running = n > 0
	if p.started != nil && (n == 0 || p.waiters[n-1].deadline.IsZero()) {
		close(p.started)
		p.started = nil
	}
	if p.running {
		close(p.waiters[n-1].turn)
		p.waiters = slices.Delete(p.waiters, n-1, n)
	}
	return p.running
}
