package dial

import (
	"container/list"
	"context"
	"runtime"
	"sync"
)

// processPacer is shared by all clients, because they share the process's CPUs.
var processPacer pacer

// pacer starts one dial per round of the Go scheduler, which has no priorities. In a process with thousands of
// clients, TLS handshakes would otherwise delay renewals until these time out and dial too (ADR 66).
//
// The latest dial goes first, because the caller of an old one has probably given up. The dial timeout bounds
// the queue. The zero value is ready to use, and is safe for concurrent use.
type pacer struct {
	mu      sync.Mutex
	waiters list.List // of chan struct{}; empty unless running
	running bool
}

// wait blocks until it is the caller's turn or ctx is done.
func (p *pacer) wait(ctx context.Context) error {
	turn := make(chan struct{})
	p.mu.Lock()
	waiter := p.waiters.PushFront(turn)
	if !p.running {
		p.running = true
		go p.run()
	}
	p.mu.Unlock()
	select {
	case <-turn:
		return nil
	case <-ctx.Done():
		p.mu.Lock()
		defer p.mu.Unlock()
		p.waiters.Remove(waiter)
		return ctx.Err()
	}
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
	p.running = p.waiters.Len() > 0
	if p.running {
		close(p.waiters.Remove(p.waiters.Front()).(chan struct{}))
	}
	return p.running
}
