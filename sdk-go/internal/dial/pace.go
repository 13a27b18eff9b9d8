package dial

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"time"
)

// processPacer is shared by all clients, because they share the process's CPUs.
var processPacer pacer

// pacer starts one dial per round of the Go scheduler, which has no priorities. In a process with thousands of
// clients, TLS handshakes would otherwise delay renewals until these time out and dial too (ADR 66).
//
// Urgent dials go first, in the order of their deadlines. Of the others, the latest goes first, because the
// caller of an old one has probably given up. The dial timeout bounds the queue. The zero value is ready to use,
// and is safe for concurrent use.
type pacer struct {
	mu      sync.Mutex
	waiters []*waiter // the next one is last
	running bool
}

type waiter struct {
	urgency
	turn chan struct{}
}

type urgency struct {
	deadline  time.Time // zero unless the dial is urgent
	abandoned <-chan struct{}
}

type urgencyKey struct{}

// Urgent returns a context for a request that has to succeed by the deadline, possibly after retries. Its dial
// takes precedence, but is dropped if ctx is done before it starts.
func Urgent(ctx context.Context, deadline time.Time) context.Context {
	return context.WithValue(ctx, urgencyKey{}, urgency{deadline, ctx.Done()}) // net/http passes on only the values
}

// wait blocks until it is the caller's turn or ctx is done.
func (p *pacer) wait(ctx context.Context) error {
	w := &waiter{turn: make(chan struct{})}
	w.urgency, _ = ctx.Value(urgencyKey{}).(urgency)
	p.mu.Lock()
	i, _ := slices.BinarySearchFunc(p.waiters, w, func(queued, w *waiter) int {
		if !queued.deadline.IsZero() && (w.deadline.IsZero() || queued.deadline.Before(w.deadline)) {
			return 1
		}
		return -1
	})
	p.waiters = slices.Insert(p.waiters, i, w)
	if !p.running {
		p.running = true
		go p.run()
	}
	p.mu.Unlock()

	err := context.Canceled
	select {
	case <-w.turn:
		return nil
	case <-w.abandoned:
	case <-ctx.Done():
		err = ctx.Err()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiters = slices.DeleteFunc(p.waiters, func(queued *waiter) bool { return queued == w })
	return err
}

func (p *pacer) run() {
	for p.next() {
		runtime.Gosched()
	}
}

// next starts a dial, and reports whether one was waiting.
func (p *pacer) next() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := len(p.waiters)
	p.running = n > 0
	if p.running {
		close(p.waiters[n-1].turn)
		p.waiters = slices.Delete(p.waiters, n-1, n)
	}
	return p.running
}
