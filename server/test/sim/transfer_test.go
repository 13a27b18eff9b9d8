package sim

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/proposer"
)

// load has commands carried out by whoever leads, until it is stopped.
type load struct {
	w       *world
	over    chan struct{}
	callers sync.WaitGroup
	done    atomic.Int64
	unknown atomic.Int64 // commands of which nobody knows what became
}

func newLoad(w *world, callers int) *load {
	l := &load{w: w, over: make(chan struct{})}
	for i := range callers {
		l.callers.Go(func() { l.call(i) })
	}
	return l
}

func (l *load) call(caller int) {
	for n := 0; ; n++ {
		select {
		case <-l.over:
			return
		case <-time.After(time.Millisecond):
		}
		leader := l.w.leader()
		if leader == nil {
			continue
		}
		_, err := leader.process().submit(openSession(fmt.Sprintf("%d-%d", caller, n)), 2*time.Second)
		switch {
		case err == nil:
			l.done.Add(1)
		case errors.Is(err, proposer.ErrOutcomeUnknown):
			l.unknown.Add(1)
		}
	}
}

func (l *load) stop() {
	close(l.over)
	l.callers.Wait()
}

// next waits for the next command that is carried out, and tells how long that took.
func (l *load) next() time.Duration {
	began, before := time.Now(), l.done.Load()
	for l.done.Load() == before {
		time.Sleep(time.Millisecond)
	}
	return time.Since(began)
}

// An entry that the leader wrote after it had called a follower to lead was one that the voters had and the
// follower lacked: they refused it, and nobody led until an election had timed out.
func TestLeadershipMovesUnderLoadInOneElection(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		l := newLoad(w, 8)
		defer l.stop()
		for i := range 20 {
			l.next()
			from := w.leader()
			node := from.process().node
			term := node.Term()
			if err := node.TransferLeadership(context.Background(), ""); err != nil {
				t.Fatal(err)
			}
			if got := node.Term(); got != term+1 {
				t.Errorf("transfer %d took %d elections", i, got-term)
			}
			if took := l.next(); took > 30*time.Millisecond {
				t.Errorf("transfer %d: served again after %v", i, took)
			}
			if w.leader() == from {
				t.Error("nothing was handed over")
			}
		}
		if n := l.unknown.Load(); n > 0 {
			t.Errorf("%d commands have an unknown outcome", n)
		}
	})
}

// What comes while leadership is handed over waits, and is carried out if nobody takes it.
func TestTransferThatFailsRefusesNobody(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		leader := w.leader()
		p := leader.process()
		deaf := w.all()[1]
		if deaf == leader {
			deaf = w.all()[2]
		}
		if _, err := p.submit(openSession("before"), time.Second); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second) // everybody has everything
		resume := w.net.stills(deaf.name)
		failed := make(chan error, 1)
		go func() { failed <- p.node.TransferLeadership(context.Background(), deaf.id()) }()
		time.Sleep(10 * time.Millisecond)
		if _, err := p.submit(openSession("meanwhile"), 2*time.Second); err != nil {
			t.Errorf("during a transfer: %v", err)
		}
		if err := <-failed; err == nil {
			t.Error("a node that does not answer leads")
		}
		if w.leader() != leader {
			t.Error("another node leads")
		}
		resume()
	})
}

// Two who hand over at the same time would call two followers, which take each other's votes.
func TestTransfersTakeTurns(t *testing.T) {
	bubble(t, nil, func(t *testing.T, w *world) {
		leader := w.leader()
		node, term := leader.process().node, leader.process().node.Term()
		errs := make(chan error, 2)
		for _, h := range w.all() {
			if h != leader {
				go func() { errs <- node.TransferLeadership(context.Background(), h.id()) }()
			}
		}
		one, two := <-errs, <-errs
		if (one == nil) == (two == nil) {
			t.Errorf("%v, and %v", one, two)
		}
		if got := node.Term(); got != term+1 {
			t.Errorf("%d elections", got-term)
		}
	})
}
