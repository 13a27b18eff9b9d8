package admission

import (
	"runtime"
	"sync"
)

// stepsPerRound is the number of steps that a Pacer allows per round of the Go scheduler.
const stepsPerRound = 32

// Pacer spreads work that does not start with a socket read over scheduler rounds. The zero value is ready to use, and is
// safe for concurrent use. The limits on streams and forwarded batches bound its queue.
//
// A goroutine that is new or that a timer wakes joins a processor's local run queue. Raft's goroutines wait in the global
// queue after network I/O, which a busy processor serves only once in 61 times. Thousands of such goroutines could
// therefore keep Raft from running for a second, especially when a garbage collection slows each of them down.
//
// Unlike a Throttle, a Pacer never makes its work wait behind requests. A late heartbeat causes a ping or a new connection.
type Pacer struct {
	mu    sync.Mutex
	steps int
}

// Step blocks until the current round has room for another step.
func (p *Pacer) Step() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.steps++
	if p.steps%stepsPerRound == 0 {
		runtime.Gosched() // joins the global queue, while the others wait for mu
	}
}
