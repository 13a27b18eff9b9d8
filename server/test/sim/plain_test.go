package sim

import (
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/blackbox"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// plainLine asks for one lock at a time, as the black box understands it, and never gives up on a
// request, so that each has an answer.
type plainLine struct{ line }

func (l *plainLine) run() {
	for l.pause() {
		if session := l.ensureSession(); session != 0 {
			l.step(session)
		}
	}
}

// step acquires a lock, perhaps again while it has it, holds it for a while, and releases it.
func (l *plainLine) step(session locktable.SessionID) {
	claim := locktable.Claim{Name: pick(l.chance, []string{"p", "q"}),
		Mode: pick(l.chance, []locktable.Mode{locktable.X, locktable.X, locktable.S})}
	depth := 1 + l.chance.of(10)/8
	var grant locktable.GrantID
	held := 0
	for range depth {
		who := l.plainCaller(session)
		a := &locktable.Acquire{Caller: who, Claims: []locktable.Claim{claim}, WaitLimit: pick(l.chance, []locktable.Millis{0, 1000, 10000})}
		r, ok := l.await(a, who)
		if !ok || r.Outcome != locktable.Granted {
			break
		}
		grant = r.Grant.ID
		held++
	}
	l.world.sleep(l.chance.between(0, 100*time.Millisecond))
	for range held {
		if r, ok := l.call(&locktable.Release{Caller: l.plainCaller(session), Grant: grant}); !ok || r.Outcome != locktable.Done {
			return
		}
	}
}

// plainCaller takes the next request id in a session that may have ended meanwhile.
func (l *plainLine) plainCaller(session locktable.SessionID) locktable.Caller {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.next++
	return locktable.Caller{Principal: l.name, Session: session, Request: l.next}
}

// Porcupine, which knows nothing of the log, agrees that plain locks are what they seem.
func TestPlainLocksAreLinearizable(t *testing.T) {
	worlds, operations := 0, 0
	for seed := range seeds(t, *budgetFlag/3) {
		p := planOf(seed)
		p.plain, p.length, p.clients = true, 15*time.Second, 4
		r := live(t, seed, p)
		n, err := blackbox.Check(r.history, t.ArtifactDir())
		if err != nil {
			t.Fatalf("world %d: %v", seed, err)
		}
		operations += n
		worlds++
	}
	if t.Logf("%d worlds, %d operations", worlds, operations); operations == 0 {
		t.Error("nothing was judged")
	}
}
