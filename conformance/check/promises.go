package check

import (
	"fmt"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/model"
)

// tokenChecker checks that fencing tokens increase, without using the model's token counter.
type tokens struct {
	greatest int64
	known    map[int64]bool
}

// observe returns an error if an event that has or requires a new token does not exceed all earlier
// tokens (HF-6.1). Events must be passed in log order.
func (t *tokens) saw(e model.Event) error {
	g := e.Result.Grant
	if !takesAToken(e) && (g.Token == 0 || t.known[g.Token]) {
		return nil
	}
	if g.Token <= t.greatest {
		return fmt.Errorf("token %d was issued after token %d", g.Token, t.greatest)
	}
	if t.known == nil {
		t.known = map[int64]bool{}
	}
	t.greatest, t.known[g.Token] = g.Token, true
	return nil
}

// requiresNewToken reports whether e is a new grant or a queued conversion, which is always an
// upgrade. Re-entry keeps its token.
func takesAToken(e model.Event) bool {
	granted := e.Kind == "granted" || e.Kind == "outcome" && e.Result.Outcome == "GRANTED"
	g := e.Result.Grant
	inherited := len(g.Parents) > 0 && g.Token < g.ID // HF-5.4
	return granted && (g.Depth == 1 && !inherited || e.Converts != 0)
}

// expiryChecker checks that nothing expires early (HF-2.6, HF-2.9). If a call sent at local time s
// returns deadline D at cluster time T, the client may rely on it until s + (D - T) * 0.99.
type trust struct {
	history  History
	sessions map[uint64]promise
	leases   map[int64]promise
	holds    map[int64]promise
	anchors  map[uint64]*Attempt // latest response for each session
	expired  int
	slimmest time.Duration // see Summary.MinExpiryMargin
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

// observeGrant records deadlines delivered by an event. Like a client, it converts them using the
// session's latest response as the anchor.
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

// checkExpiry returns an error if event is an expiry that was applied before the client's deadline.
// It tolerates 1 ms for the resolution of cluster time and 200 ms per clock jump.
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
		return fmt.Errorf("%s of %+v (grant %d) at %v is early: the call at %v guaranteed validity until %v",
			event.Result.Ended, event.Owner, event.Result.Grant.ID, e.Applied, p.made, p.until)
	}
	return nil
}
