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

var kinds = [...]string{"enqueue", "await", "release", "end"}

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
	holds  []hold
	queue  []wait
	untold []wait // granted requests whose response is outstanding
	dead   []uint64
	places int    // sequence number of the next grant
	told   []told // sorted by sequence number
}

type hold struct {
	owner   string
	session uint64
	shared  bool
	depth   uint32
	place   int
	grant   int64 // 0 until a response reveals it
}

type wait struct {
	session uint64
	request uint64
	owner   string
	shared  bool
	place   int
}

type told struct {
	place int
	token int64
}

func (s state) equal(o state) bool {
	return s.places == o.places && slices.Equal(s.holds, o.holds) && slices.Equal(s.queue, o.queue) &&
		slices.Equal(s.untold, o.untold) && slices.Equal(s.dead, o.dead) && slices.Equal(s.told, o.told)
}

func (s state) clone() state {
	return state{slices.Clone(s.holds), slices.Clone(s.queue), slices.Clone(s.untold), slices.Clone(s.dead), s.places,
		slices.Clone(s.told)}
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
	if slices.Contains(s.dead, in.Session) {
		return out.Outcome == ""
	}
	w := wait{in.Session, in.Request, in.Owner, in.Shared, s.places}
	for i := range s.holds {
		h := &s.holds[i]
		if h.owner != in.Owner || h.shared && !in.Shared {
			continue
		}
		// Re-entry increases the depth and keeps the grant and token (HF-5.1).
		h.depth++
		w.place = h.place
		return s.granted(w, i, out)
	}
	if s.grantable(in.Owner, in.Shared, len(s.queue)) {
		s.grant(w)
		return s.granted(w, len(s.holds)-1, out)
	}
	if !in.Try {
		s.queue = append(s.queue, w)
		return out.Outcome == "QUEUED" || out.Outcome == ""
	}
	return out.Outcome == "HELD" || out.Outcome == ""
}

// checkImmediateGrant reports whether out is valid for a request granted on arrival as holds[i].
func (s *state) granted(w wait, i int, out Output) bool {
	if out.Outcome == "" {
		s.untold = append(s.untold, w)
		return true
	}
	return out.Outcome == "GRANTED" && out.Depth == s.holds[i].depth && s.tells(i, out)
}

func (s *state) grant(w wait) {
	s.holds = append(s.holds, hold{owner: w.owner, session: w.session, shared: w.shared, depth: 1, place: s.places})
	s.places++
}

// observeGrant records the grant ID and token of holds[i], and reports whether they are consistent
// with earlier responses.
func (s *state) tells(i int, out Output) bool {
	h := &s.holds[i]
	if h.grant != 0 {
		return h.grant == out.Grant && s.tokenAt(h.place) == out.Token
	}
	h.grant = out.Grant
	return s.learn(h.place, out.Token)
}

func (s *state) tokenAt(place int) int64 {
	for _, t := range s.told {
		if t.place == place {
			return t.token
		}
	}
	return 0
}

// recordToken stores a token and reports whether tokens still increase in grant order.
func (s *state) learn(place int, token int64) bool {
	i, _ := slices.BinarySearchFunc(s.told, place, func(t told, place int) int { return t.place - place })
	if i > 0 && s.told[i-1].token >= token || i < len(s.told) && s.told[i].token <= token {
		return false
	}
	s.told = slices.Insert(s.told, i, told{place, token})
	s.forget()
	return true
}

// pruneTokens discards the tokens older than every open grant, except the highest of them.
func (s *state) forget() {
	oldest := s.places
	for _, h := range s.holds {
		oldest = min(oldest, h.place)
	}
	for _, w := range s.untold {
		oldest = min(oldest, w.place)
	}
	for len(s.told) > 1 && s.told[1].place < oldest {
		s.told = s.told[1:]
	}
}

// await checks the final outcome of a queued request. An empty outcome stands for an unobserved
// timeout, which removes the request if it is still queued.
func (s *state) await(in Input, out Output) bool {
	is := func(w wait) bool { return w.session == in.Session && w.request == in.Request }
	if out.Outcome == "GRANTED" {
		i := slices.IndexFunc(s.untold, is)
		if i < 0 {
			return false
		}
		place := s.untold[i].place
		s.untold = slices.Delete(s.untold, i, i+1)
		for j := range s.holds {
			if s.holds[j].place == place {
				return s.tells(j, out)
			}
		}
		return s.learn(place, out.Token) // the grant has already ended
	}
	i := slices.IndexFunc(s.queue, is)
	if i < 0 {
		return out.Outcome == ""
	}
	s.queue = slices.Delete(s.queue, i, i+1)
	s.serve()
	return true
}

// grantWaiters grants all grantable waiters in queue order.
func (s *state) serve() {
	for i := 0; i < len(s.queue); i++ {
		w := s.queue[i]
		if !s.grantable(w.owner, w.shared, i) {
			continue
		}
		s.queue = slices.Delete(s.queue, i, i+1)
		w.place = s.places
		s.untold = append(s.untold, w)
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
	left := s.holds[i].depth
	if left == 0 {
		s.holds = slices.Delete(s.holds, i, i+1)
		s.serve()
	}
	return out.Outcome == "DONE" && out.Depth == left || out.Outcome == ""
}

// end removes the holders and waiters of a session. Its unreported grants remain, because their
// responses may still be in flight.
func (s *state) end(session uint64) {
	s.dead = append(s.dead, session)
	s.queue = slices.DeleteFunc(s.queue, func(w wait) bool { return w.session == session })
	s.holds = slices.DeleteFunc(s.holds, func(h hold) bool { return h.session == session })
	s.serve()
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
