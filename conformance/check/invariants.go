package check

import (
	"fmt"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/model"
)

// tokenChecker checks that fencing tokens increase, without using the model's token counter.
type tokenChecker struct {
	highest int64
	known   map[int64]bool
}

// observe returns an error if an event that has or requires a new token does not exceed all earlier
// tokens (HF-6.1). Events must be passed in log order.
func (c *tokenChecker) observe(e model.Event) error {
	g := e.Result.Grant
	if !requiresNewToken(e) && (g.Token == 0 || c.known[g.Token]) {
		return nil
	}
	if g.Token <= c.highest {
		return fmt.Errorf("token %d was issued after token %d", g.Token, c.highest)
	}
	if c.known == nil {
		c.known = map[int64]bool{}
	}
	c.highest, c.known[g.Token] = g.Token, true
	return nil
}

// requiresNewToken reports whether e is a new grant or a queued conversion, which is always an
// upgrade. Re-entry keeps its token.
func requiresNewToken(e model.Event) bool {
	granted := e.Kind == "granted" || e.Kind == "outcome" && e.Result.Outcome == "GRANTED"
	g := e.Result.Grant
	inherited := len(g.Parents) > 0 && g.Token < g.ID // HF-5.4
	return granted && (g.Depth == 1 && !inherited || e.Converts != 0)
}

// permitChecker checks that no semaphore is exceeded, without using the model's grant rule (HF-27.3).
type permitChecker struct {
	grants map[int64][]model.Claim
	held   map[[2]string]uint32 // by namespace and name
}

// observe must be passed all events in log order.
func (c *permitChecker) observe(e model.Event) error {
	if c.grants == nil {
		c.grants, c.held = map[int64][]model.Claim{}, map[[2]string]uint32{}
	}
	g := e.Result.Grant
	for _, claim := range c.grants[g.ID] {
		c.held[[2]string{e.Namespace, claim.Name}] -= claim.Take
	}
	delete(c.grants, g.ID)
	if e.Kind == "grant ended" {
		return nil
	}
	c.grants[g.ID] = g.Claims
	for _, claim := range g.Claims {
		key := [2]string{e.Namespace, claim.Name}
		c.held[key] += claim.Take
		if claim.Take > 0 && c.held[key] > claim.Permits {
			return fmt.Errorf("with grant %d, %d of the %d permits of %s are held", g.ID, c.held[key], claim.Permits, claim.Name)
		}
	}
	return nil
}

// expiryChecker checks that nothing expires early (HF-2.6, HF-2.9). If a call sent at local time s
// returns deadline D at cluster time T, the client may rely on it until s + (D - T) * 0.99.
type expiryChecker struct {
	history   History
	sessions  map[uint64]guarantee
	leases    map[int64]guarantee
	maxHolds  map[int64]guarantee
	anchors   map[uint64]*Attempt // latest response for each session
	expired   int
	minMargin time.Duration // see Summary.MinExpiryMargin
}

type guarantee struct{ from, until time.Duration }

func newExpiryChecker(h History) *expiryChecker {
	return &expiryChecker{history: h, sessions: map[uint64]guarantee{}, leases: map[int64]guarantee{}, maxHolds: map[int64]guarantee{},
		anchors: map[uint64]*Attempt{}}
}

func (c *expiryChecker) observeResponse(a *Attempt) {
	extendGuarantee(c.sessions, a.Result.Session, a, a.Result.SessionDeadline)
	g := a.Result.Grant
	extendGuarantee(c.sessions, a.Result.Session, a, g.SessionDeadline)
	extendGuarantee(c.leases, g.ID, a, g.LeaseDeadline)
	extendGuarantee(c.maxHolds, g.ID, a, g.MaxHoldDeadline)
	c.anchors[a.Result.Session] = a
}

// observeGrant records deadlines delivered by an event. Like a client, it converts them using the
// session's latest response as the anchor.
func (c *expiryChecker) observeGrant(e model.Event) {
	if a, g := c.anchors[e.Owner.Session], e.Result.Grant; a != nil {
		extendGuarantee(c.leases, g.ID, a, g.LeaseDeadline)
		extendGuarantee(c.maxHolds, g.ID, a, g.MaxHoldDeadline)
	}
}

func extendGuarantee[K comparable](guarantees map[K]guarantee, id K, a *Attempt, deadline model.Millis) {
	if deadline == 0 {
		return
	}
	valid := guarantee{a.Call, a.Call + time.Duration(deadline-a.Time)*time.Millisecond*99/100}
	if valid.until > guarantees[id].until {
		guarantees[id] = valid
	}
}

// checkExpiry returns an error if event is an expiry that was applied before the client's deadline.
// It tolerates 1 ms for the resolution of cluster time and 200 ms per clock jump.
func (c *expiryChecker) checkExpiry(event model.Event, e Entry) error {
	var valid guarantee
	switch {
	case event.Kind == "session ended" && event.Result.Ended == "SESSION_EXPIRED":
		valid = c.sessions[event.Owner.Session]
	case event.Kind == "grant ended" && event.Result.Ended == "LEASE_EXPIRED":
		valid = c.leases[event.Result.Grant.ID]
	case event.Kind == "grant ended" && event.Result.Ended == "MAX_HOLD_REACHED":
		valid = c.maxHolds[event.Result.Grant.ID]
	default:
		return nil
	}
	c.expired++
	if valid.until == 0 || c.history.UnboundedDrift {
		return nil
	}
	slack := time.Millisecond
	for _, jump := range c.history.ClockJumps {
		if valid.from < jump && jump <= e.Applied {
			slack += 200 * time.Millisecond
		}
	}
	margin := e.Applied - valid.until
	if c.expired == 1 || margin < c.minMargin {
		c.minMargin = margin
	}
	if margin < -slack {
		return fmt.Errorf("%s of %+v (grant %d) at %v is early: the call at %v guaranteed validity until %v",
			event.Result.Ended, event.Owner, event.Result.Grant.ID, e.Applied, valid.from, valid.until)
	}
	return nil
}
