package blackbox

import (
	"fmt"
	"slices"
	"strings"
)

// Kind is the type of an operation.
type Kind uint8

// Operation kinds. A blocking acquire is split in two: Enqueue joins the queue, and Await receives
// the outcome. End is a synthetic operation that removes the holders and waiters of a session.
const (
	Enqueue Kind = iota
	Await
	Release
	End
)

var kindNames = [...]string{"enqueue", "await", "release", "end"}

// Input is the request of an operation on one lock.
type Input struct {
	Kind    Kind
	Session uint64
	Owner   string // includes the session ID
	Request uint64
	Shared  bool
	Try     bool
	Grant   int64 // set for Release
}

// Output is the response of an operation. Outcome is empty if the result is unknown.
type Output struct {
	Outcome string // GRANTED, QUEUED, HELD, WAIT_LIMIT_REACHED, CANCELLED, SESSION_ENDED, DONE, NOT_HOLDER
	Grant   int64
	Token   int64
	Depth   uint32
}

// state is the state of one lock. Porcupine backtracks, so step must modify a copy.
//
// A waiter is granted during another client's release, but its token is only revealed by its own
// Await. Grants therefore get sequence numbers, and each token is checked against its neighbors
// when it becomes known. For example, if grants 0 and 2 have tokens 5 and 9, grant 1 must have 6, 7
// or 8.
type state struct {
	holds         []hold
	queue         []waiter
	unreported    []waiter // granted requests whose response is outstanding
	endedSessions []uint64
	nextSeq       int          // sequence number of the next grant
	tokens        []knownToken // sorted by sequence number
}

type hold struct {
	owner   string
	session uint64
	shared  bool
	depth   uint32
	seq     int
	grant   int64 // 0 until a response reveals it
}

type waiter struct {
	session uint64
	request uint64
	owner   string
	shared  bool
	seq     int
}

type knownToken struct {
	seq   int
	token int64
}

func (s state) equal(o state) bool {
	return s.nextSeq == o.nextSeq && slices.Equal(s.holds, o.holds) && slices.Equal(s.queue, o.queue) &&
		slices.Equal(s.unreported, o.unreported) && slices.Equal(s.endedSessions, o.endedSessions) && slices.Equal(s.tokens, o.tokens)
}

func (s state) clone() state {
	return state{slices.Clone(s.holds), slices.Clone(s.queue), slices.Clone(s.unreported), slices.Clone(s.endedSessions), s.nextSeq,
		slices.Clone(s.tokens)}
}

// step reports whether the operation can produce out in this state, and returns the next state.
func (s state) step(in Input, out Output) (bool, state) {
	next := s.clone()
	ok := false
	switch in.Kind {
	case Enqueue:
		ok = next.enqueue(in, out)
	case Await:
		ok = next.await(in, out)
	case Release:
		ok = next.release(in, out)
	case End:
		next.end(in.Session)
		ok = true
	}
	return ok, next
}

// grantable reports whether a request is compatible with all holders and with queue[:ahead].
func (s *state) grantable(owner string, shared bool, ahead int) bool {
	for _, h := range s.holds {
		if h.owner != owner && !(h.shared && shared) {
			return false
		}
	}
	for _, w := range s.queue[:ahead] {
		if w.owner != owner && !(w.shared && shared) {
			return false
		}
	}
	return true
}

func (s *state) enqueue(in Input, out Output) bool {
	if slices.Contains(s.endedSessions, in.Session) {
		return out.Outcome == ""
	}
	w := waiter{in.Session, in.Request, in.Owner, in.Shared, s.nextSeq}
	for i := range s.holds {
		h := &s.holds[i]
		if h.owner != in.Owner || h.shared && !in.Shared {
			continue
		}
		// Re-entry increases the depth and keeps the grant and token (HF-5.1).
		h.depth++
		w.seq = h.seq
		return s.checkImmediateGrant(w, i, out)
	}
	if s.grantable(in.Owner, in.Shared, len(s.queue)) {
		s.grant(w)
		return s.checkImmediateGrant(w, len(s.holds)-1, out)
	}
	if !in.Try {
		s.queue = append(s.queue, w)
		return out.Outcome == "QUEUED" || out.Outcome == ""
	}
	return out.Outcome == "HELD" || out.Outcome == ""
}

// checkImmediateGrant reports whether out is valid for a request granted on arrival as holds[i].
func (s *state) checkImmediateGrant(w waiter, i int, out Output) bool {
	if out.Outcome == "" {
		s.unreported = append(s.unreported, w)
		return true
	}
	return out.Outcome == "GRANTED" && out.Depth == s.holds[i].depth && s.observeGrant(i, out)
}

func (s *state) grant(w waiter) {
	s.holds = append(s.holds, hold{owner: w.owner, session: w.session, shared: w.shared, depth: 1, seq: s.nextSeq})
	s.nextSeq++
}

// observeGrant records the grant ID and token of holds[i], and reports whether they are consistent
// with earlier responses.
func (s *state) observeGrant(i int, out Output) bool {
	h := &s.holds[i]
	if h.grant != 0 {
		return h.grant == out.Grant && s.tokenAt(h.seq) == out.Token
	}
	h.grant = out.Grant
	return s.recordToken(h.seq, out.Token)
}

func (s *state) tokenAt(seq int) int64 {
	for _, t := range s.tokens {
		if t.seq == seq {
			return t.token
		}
	}
	return 0
}

// recordToken stores a token and reports whether tokens still increase in grant order.
func (s *state) recordToken(seq int, token int64) bool {
	i, _ := slices.BinarySearchFunc(s.tokens, seq, func(t knownToken, seq int) int { return t.seq - seq })
	if i > 0 && s.tokens[i-1].token >= token || i < len(s.tokens) && s.tokens[i].token <= token {
		return false
	}
	s.tokens = slices.Insert(s.tokens, i, knownToken{seq, token})
	s.pruneTokens()
	return true
}

// pruneTokens discards the tokens older than every open grant, except the highest of them.
func (s *state) pruneTokens() {
	oldest := s.nextSeq
	for _, h := range s.holds {
		oldest = min(oldest, h.seq)
	}
	for _, w := range s.unreported {
		oldest = min(oldest, w.seq)
	}
	for len(s.tokens) > 1 && s.tokens[1].seq < oldest {
		s.tokens = s.tokens[1:]
	}
}

// await checks the final outcome of a queued request. An empty outcome stands for an unobserved
// timeout, which removes the request if it is still queued.
func (s *state) await(in Input, out Output) bool {
	matches := func(w waiter) bool { return w.session == in.Session && w.request == in.Request }
	if out.Outcome == "GRANTED" {
		i := slices.IndexFunc(s.unreported, matches)
		if i < 0 {
			return false
		}
		seq := s.unreported[i].seq
		s.unreported = slices.Delete(s.unreported, i, i+1)
		for j := range s.holds {
			if s.holds[j].seq == seq {
				return s.observeGrant(j, out)
			}
		}
		return s.recordToken(seq, out.Token) // the grant has already ended
	}
	i := slices.IndexFunc(s.queue, matches)
	if i < 0 {
		return out.Outcome == ""
	}
	s.queue = slices.Delete(s.queue, i, i+1)
	s.grantWaiters()
	return true
}

// grantWaiters grants all grantable waiters in queue order.
func (s *state) grantWaiters() {
	for i := 0; i < len(s.queue); i++ {
		w := s.queue[i]
		if !s.grantable(w.owner, w.shared, i) {
			continue
		}
		s.queue = slices.Delete(s.queue, i, i+1)
		w.seq = s.nextSeq
		s.unreported = append(s.unreported, w)
		s.grant(w)
		i = -1
	}
}

func (s *state) release(in Input, out Output) bool {
	i := slices.IndexFunc(s.holds, func(h hold) bool { return h.session == in.Session && h.grant == in.Grant })
	if i < 0 {
		return out.Outcome == "NOT_HOLDER" || out.Outcome == ""
	}
	s.holds[i].depth--
	depth := s.holds[i].depth
	if depth == 0 {
		s.holds = slices.Delete(s.holds, i, i+1)
		s.grantWaiters()
	}
	return out.Outcome == "DONE" && out.Depth == depth || out.Outcome == ""
}

// end removes the holders and waiters of a session. Its unreported grants remain, because their
// responses may still be in flight.
func (s *state) end(session uint64) {
	s.endedSessions = append(s.endedSessions, session)
	s.queue = slices.DeleteFunc(s.queue, func(w waiter) bool { return w.session == session })
	s.holds = slices.DeleteFunc(s.holds, func(h hold) bool { return h.session == session })
	s.grantWaiters()
}

// String formats the state for the visualization.
func (s state) String() string {
	var parts []string
	mode := func(shared bool) string {
		if shared {
			return "S"
		}
		return "X"
	}
	for _, h := range s.holds {
		parts = append(parts, fmt.Sprintf("%s holds %s x%d #%d", h.owner, mode(h.shared), h.depth, h.grant))
	}
	for _, w := range s.queue {
		parts = append(parts, fmt.Sprintf("%s waits %s", w.owner, mode(w.shared)))
	}
	if len(parts) == 0 {
		return "free"
	}
	return strings.Join(parts, ", ")
}
