package locktable

import (
	"math/bits"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// The start of a term (HF-6.5), and sessions that prove a revert (HF-6.6).
//
// A leader cannot know whether its disk is current, so every term starts by raising the token counter and
// the session counter to the clock. Session IDs are a keyed permutation of the session counter. An ID whose number
// was skipped, or has not been reached, can therefore come only from a history that the table has lost:
//
//	term 1 starts at 1000 and opens 1001 and 1002    the disk is copied
//	term 1 opens 1003
//	term 2 starts at 5000 and opens 5001             the disk is reverted to the copy
//	term 2 starts at 9000, and skips 1003 to 9000    a client renews 1003 or 5001
//
// A guessed ID has a random number, which may also lie in a skipped range. Lost sessions are near the ends
// of the range, so only those numbers count, and the margin shrinks with every wrong guess.

// activateVersion lets the entry that begins a term activate its own version, so that no grant can come between
// the activation and the new floor.
func (t *engine) activateVersion(b *lockcmd.Batch) {
	if b.Version > t.state.Globals.Version && slices.ContainsFunc(b.Commands, isBeginTerm) {
		t.state.Globals.Version = b.Version
	}
}

func isBeginTerm(c lockcmd.Command) bool {
	_, ok := c.(*lockcmd.BeginTerm)
	return ok
}

// beginTerm runs before the timers and the backlog of its batch, because they can make grants.
func (t *engine) beginTerm(c *lockcmd.BeginTerm) {
	g := &t.state.Globals
	if c.TokenFloor <= maxTokenFloor {
		g.TokenCounter = max(g.TokenCounter, t.onTokenScale(c.TokenFloor))
		t.skipSessions(c.TokenFloor)
	}
	g.Term.GracePeriod, g.Term.Guesses = c.GracePeriod, 0
	if c.StartGrace != lockcmd.NoGrace {
		t.startGrace(c.StartGrace)
	}
}

// skipSessions raises the session counter to floor. Terms without a new session share one range.
func (t *engine) skipSessions(floor uint64) {
	g, skipped := &t.state.Globals, t.state.Globals.Term.Skipped[:]
	if floor <= g.SessionsOpened {
		return
	}
	if skipped[0].Last != g.SessionsOpened {
		copy(skipped[1:], skipped)
		skipped[0].After = g.SessionsOpened
	}
	skipped[0].Last, g.SessionsOpened = floor, floor
}

// examineUnknownSession starts a grace period if id proves that the table is behind its own past. The proof uses
// up the ranges, so that the client cannot prolong the grace period by repeating it.
func (t *engine) examineUnknownSession(id lockcmd.SessionID) {
	term := &t.state.Globals.Term
	if t.state.BatchVersion < lockcmd.Version2 || term.Guesses >= state.ProofMargin {
		return
	}
	t.state.Meter.Add(state.EntitySteps)
	switch distance := t.distanceIntoUnissued(id); {
	case distance == 0:
	case distance > state.ProofMargin>>bits.Len64(term.Guesses):
		term.Guesses++
	default:
		*term = state.TermState{GracePeriod: term.GracePeriod, Guesses: state.ProofMargin}
		t.provedRevert = true
		t.startGrace(lockcmd.GraceAfterRevert)
	}
}

// distanceIntoUnissued returns how far the number of a session is from the nearest end of a range that the table
// has skipped or not reached, counting from 1. It returns 0 if the table may have issued the ID.
func (t *engine) distanceIntoUnissued(id lockcmd.SessionID) uint64 {
	n := t.sessionNumber(id)
	if n > t.state.Globals.SessionsOpened {
		return n - t.state.Globals.SessionsOpened
	}
	for _, r := range t.state.Globals.Term.Skipped {
		if r.After < n && n <= r.Last {
			return min(n-r.After, r.Last-n+1)
		}
	}
	return 0
}

func (t *engine) MayProveRevert(id lockcmd.SessionID) bool {
	return t.state.Globals.Version >= lockcmd.Version2 && t.distanceIntoUnissued(id) != 0
}
