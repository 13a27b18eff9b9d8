package check

import (
	"fmt"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/model"
)

// tokens sees every grant in the order of the log, and does not ask the model.
type tokens struct {
	greatest int64
	known    map[int64]bool
}

// saw refuses a token that is new, or ought to be, and is not greater than all before it (HF-6.1).
func (t *tokens) saw(e model.Event) error {
	g := e.Result.Grant
	if !takesAToken(e) && (g.Token == 0 || t.known[g.Token]) {
		return nil
	}
	if g.Token <= t.greatest {
		return fmt.Errorf("token %d is given after token %d", g.Token, t.greatest)
	}
	if t.known == nil {
		t.known = map[int64]bool{}
	}
	t.greatest, t.known[g.Token] = g.Token, true
	return nil
}

// takesAToken tells a new grant from a re-entry. A conversion that had to wait has made its grant stronger.
func takesAToken(e model.Event) bool {
	granted := e.Kind == "granted" || e.Kind == "outcome" && e.Result.Outcome == "GRANTED"
	g := e.Result.Grant
	inherited := len(g.Parents) > 0 && g.Token < g.ID // HF-5.4
	return granted && (g.Depth == 1 && !inherited || e.Converts != 0)
}

// trust is for how long callers may rely on what they hold (HF-2.6, HF-2.9): each answer that names a
// deadline D, in an entry of time T, to a call made at s, is a promise until s + (D - T) * 0.99.
type trust struct {
	history  History
	sessions map[uint64]promise
	leases   map[int64]promise
	holds    map[int64]promise
	anchors  map[uint64]*Attempt // the last answer of each session
	expired  int
	slimmest time.Duration // between a promise and the end of what it was about
}

type promise struct{ made, until time.Duration }

func newTrust(h History) *trust {
	return &trust{history: h, sessions: map[uint64]promise{}, leases: map[int64]promise{}, holds: map[int64]promise{},
		anchors: map[uint64]*Attempt{}}
}

func (t *trust) answered(a *Attempt) {
	note(t.sessions, a.Result.Session, a, a.Result.SessionDeadline)
	g := a.Result.Grant
	note(t.sessions, a.Result.Session, a, g.SessionAt)
	note(t.leases, g.ID, a, g.LeaseAt)
	note(t.holds, g.ID, a, g.MaxAt)
	t.anchors[a.Result.Session] = a
}

// granted notes the deadlines that a waiter is told by an event: it counts them from an earlier answer.
func (t *trust) granted(e model.Event) {
	if a, g := t.anchors[e.Owner.Session], e.Result.Grant; a != nil {
		note(t.leases, g.ID, a, g.LeaseAt)
		note(t.holds, g.ID, a, g.MaxAt)
	}
}

func note[K comparable](promises map[K]promise, of K, a *Attempt, deadline model.Millis) {
	if deadline == 0 {
		return
	}
	p := promise{a.Call, a.Call + time.Duration(deadline-a.Time)*time.Millisecond*99/100}
	if p.until > promises[of].until {
		promises[of] = p
	}
}

// ended refuses the end of a lease that came too early. The entry took effect at the latest when a
// replica had applied it, and T counts whole milliseconds.
func (t *trust) ended(event model.Event, e Entry) error {
	var p promise
	switch {
	case event.Kind == "session ended" && event.Result.Ended == "SESSION_EXPIRED":
		p = t.sessions[event.Owner.Session]
	case event.Kind == "grant ended" && event.Result.Ended == "LEASE_EXPIRED":
		p = t.leases[event.Result.Grant.ID]
	case event.Kind == "grant ended" && event.Result.Ended == "MAX_HOLD_REACHED":
		p = t.holds[event.Result.Grant.ID]
	default:
		return nil
	}
	t.expired++
	if p.until == 0 || t.history.WildClocks {
		return nil
	}
	slack := time.Millisecond
	for _, jump := range t.history.Jumps {
		if p.made < jump && jump <= e.Applied {
			slack += 200 * time.Millisecond
		}
	}
	left := e.Applied - p.until
	if t.expired == 1 || left < t.slimmest {
		t.slimmest = left
	}
	if left < -slack {
		return fmt.Errorf("%s of %+v (grant %d) ended at %v, though by an answer to a call at %v it was to be relied on until %v",
			event.Result.Ended, event.Owner, event.Result.Grant.ID, e.Applied, p.made, p.until)
	}
	return nil
}
