package sim

import (
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/blackbox"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// simpleWorker uses only the operations that the Porcupine model supports. It holds one lock at a
// time and retries every request until it has a result.
type simpleWorker struct{ worker }

func (w *simpleWorker) run() {
	for w.thinkTime() {
		if session := w.ensureSession(); session != 0 {
			w.step(session)
		}
	}
}

// step acquires a lock, sometimes reenters it, and releases it after up to 100ms.
func (w *simpleWorker) step(session lockcmd.SessionID) {
	claim := lockcmd.Claim{Name: pick(w.rng, []string{"p", "q"}),
		Mode: pick(w.rng, []lockcmd.Mode{lockcmd.X, lockcmd.X, lockcmd.S})}
	depth := 1 + w.rng.intN(10)/8
	var grant lockcmd.GrantID
	held := 0
	for range depth {
		caller := w.callerFor(session)
		a := &lockcmd.Acquire{Caller: caller, Claims: []lockcmd.Claim{claim}, WaitLimit: pick(w.rng, []lockcmd.Millis{0, 1000, 10000})}
		r, ok := w.await(a, caller)
		if !ok || r.Outcome != lockcmd.Granted {
			break
		}
		grant = r.Grant.ID
		held++
	}
	w.sim.sleep(w.rng.between(0, 100*time.Millisecond))
	for range held {
		if r, ok := w.call(&lockcmd.Release{Caller: w.callerFor(session), Grant: grant}); !ok || r.Outcome != lockcmd.Done {
			return
		}
	}
}

// callerFor allocates a request ID for the given session, even if that session has ended.
func (w *simpleWorker) callerFor(session lockcmd.SessionID) lockcmd.Caller {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.next++
	return lockcmd.Caller{Principal: w.name, Groups: clientGroups, Session: session, Request: w.next}
}

// Porcupine checks the client history without relying on the log positions reported by the server.
func TestSimpleLocksAreLinearizable(t *testing.T) {
	runs, operations := 0, 0
	for seed := range seeds(t, 4) {
		p := planOf(seed)
		p.simpleLocks, p.duration, p.clients = true, 15*time.Second, 4
		p.maxEntryCommands = 0 // A crowd would add only uncontended locks.
		r := simulate(t, seed, p)
		n, err := blackbox.Check(r.history, t.ArtifactDir())
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		operations += n
		runs++
	}
	t.Logf("%d runs, %d operations", runs, operations)
	if operations == 0 {
		t.Error("no operations were checked")
	}
}
