package locktable

import (
	"math/bits"
	"slices"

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

const (
	// maxSkippedRanges is the number of skipped ranges that the table remembers.
	maxSkippedRanges = 4
	// proofMargin is the margin before any wrong guess: 50 days in microseconds, or 2^-20 of all IDs. With
	// two ends for each range, 10 billion guesses in one term succeed with a probability of 0.02%.
	proofMargin = 1 << 42
)

// termState is the part of globals that lockcmd.BeginTerm maintains. It is zero before semantics version 2.
type termState struct {
	gracePeriod lockcmd.Millis // the leader's setting
	guesses     uint64         // unknown session IDs in this term that proved nothing; proofMargin after a proof
	// skipped has the latest range first. Unused elements are zero.
	skipped [maxSkippedRanges]skippedRange
}

// skippedRange stands for the session numbers n with after < n <= last.
type skippedRange struct{ after, last uint64 }

// activateVersion lets the entry that begins a term activate its own version, so that no grant can come between
// the activation and the new floor.
func (t *Table) activateVersion(b *lockcmd.Batch) {
	if b.Version > t.globals.version && slices.ContainsFunc(b.Commands, isBeginTerm) {
		t.globals.version = b.Version
	}
}

func isBeginTerm(c lockcmd.Command) bool {
	_, ok := c.(*lockcmd.BeginTerm)
	return ok
}

// beginTerm runs before the timers and the backlog of its batch, because they can make grants.
func (t *Table) beginTerm(c *lockcmd.BeginTerm) {
	g := &t.globals
	if c.TokenFloor <= maxTokenFloor {
		g.tokenCounter = max(g.tokenCounter, t.onTokenScale(c.TokenFloor))
		t.skipSessions(c.TokenFloor)
	}
	g.term.gracePeriod, g.term.guesses = c.GracePeriod, 0
	if c.StartGrace != lockcmd.NoGrace {
		t.startGrace(c.StartGrace)
	}
}

// skipSessions raises the session counter to floor. Terms without a new session share one range.
func (t *Table) skipSessions(floor uint64) {
	g, skipped := &t.globals, t.globals.term.skipped[:]
	if floor <= g.sessionsOpened {
		return
	}
	if skipped[0].last != g.sessionsOpened {
		copy(skipped[1:], skipped)
		skipped[0].after = g.sessionsOpened
	}
	skipped[0].last, g.sessionsOpened = floor, floor
}

// examineUnknownSession starts a grace period if id proves that the table is behind its own past. The proof uses
// up the ranges, so that the client cannot prolong the grace period by repeating it.
func (t *Table) examineUnknownSession(id lockcmd.SessionID) {
	term := &t.globals.term
	if t.batchVersion < lockcmd.Version2 || term.guesses >= proofMargin {
		return
	}
	t.meter.add(entitySteps)
	switch distance := t.distanceIntoUnissued(id); {
	case distance == 0:
	case distance > proofMargin>>bits.Len64(term.guesses):
		term.guesses++
	default:
		*term = termState{gracePeriod: term.gracePeriod, guesses: proofMargin}
		t.provedRevert = true
		t.startGrace(lockcmd.GraceAfterRevert)
	}
}

// distanceIntoUnissued returns how far the number of a session is from the nearest end of a range that the table
// has skipped or not reached, counting from 1. It returns 0 if the table may have issued the ID.
func (t *Table) distanceIntoUnissued(id lockcmd.SessionID) uint64 {
	n := t.sessionNumber(id)
	if n > t.globals.sessionsOpened {
		return n - t.globals.sessionsOpened
	}
	for _, r := range t.globals.term.skipped {
		if r.after < n && n <= r.last {
			return min(n-r.after, r.last-n+1)
		}
	}
	return 0
}

// MayProveRevert reports whether a command in this unknown session could prove a revert.
func (t *Table) MayProveRevert(id lockcmd.SessionID) bool {
	return t.globals.version >= lockcmd.Version2 && t.distanceIntoUnissued(id) != 0
}

func (s *termState) encode(e *encoder) {
	if !e.extension(extTerm, *s != termState{}) {
		return
	}
	e.Int(s.gracePeriod)
	e.Uint(s.guesses)
	for _, r := range s.skipped {
		e.Uint(r.after)
		e.Uint(r.last)
	}
}

func (s *termState) decode(d *decoder) {
	if !d.extension(extTerm) {
		return
	}
	s.gracePeriod, s.guesses = d.Int(), d.Uint()
	for i := range s.skipped {
		s.skipped[i] = skippedRange{d.Uint(), d.Uint()}
	}
}
