package raftnode

import "sync"

// gate counts operations that were submitted to Raft and have not completed. A leadership transfer
// closes it to hold back new log entries. The zero value is an open gate.
type gate struct {
	mu       sync.Mutex
	inFlight int
	waiting  int
	opened   chan struct{} // nil while the gate is open; closed by open
}

// enter blocks while the gate is closed, and returns false if the node has stopped. After a true
// result the caller must call leave once Raft has completed the operation.
func (g *gate) enter(stopped <-chan struct{}) bool {
	g.mu.Lock()
	opened := g.opened
	if opened == nil {
		g.inFlight++
	} else {
		g.waiting++
	}
	g.mu.Unlock()
	if opened != nil {
		select {
		case <-opened:
		case <-stopped:
			g.open()
		}
	}
	select {
	// Checking after the increment ensures that nothing enters once shutdown has seen an empty
	// gate.
	case <-stopped:
		g.leave()
		return false
	default:
		return true
	}
}

func (g *gate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inFlight--
}

// empty reports whether no operation is in flight.
func (g *gate) empty() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.inFlight == 0
}

// close blocks new callers of enter until open is called. The gate must be open.
func (g *gate) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.opened = make(chan struct{})
}

// open admits all waiting callers, even if a retried transfer closes the gate again immediately.
func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.opened != nil {
		close(g.opened)
		g.opened = nil
		g.inFlight += g.waiting
		g.waiting = 0
	}
}
