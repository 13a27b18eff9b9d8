package blackbox

import (
	"fmt"
	"slices"
	"strings"
)

// Kind of an operation as the caller sees it.
type Kind uint8

// The kinds. An acquire that waits is two operations: Enqueue takes its place, Await learns what came of
// it. End is nobody's call: a session that ends takes its holds and waits along.
const (
	Enqueue Kind = iota
	Await
	Release
	End
)

var kinds = [...]string{"enqueue", "await", "release", "end"}

// Input of an operation on one lock.
type Input struct {
	Kind    Kind
	Session uint64
	Owner   string // with its session
	Request uint64
	Shared  bool
	Try     bool
	Grant   int64 // Release
}

// Output of an operation. Without an outcome it is one of which nobody has heard, if it was carried out at
// all.
type Output struct {
	Outcome string // GRANTED, QUEUED, HELD, WAIT_LIMIT_REACHED, CANCELLED, SESSION_ENDED, DONE, NOT_HOLDER
	Grant   int64
	Token   int64
	Depth   uint32
}

// state of one lock: who holds it, who waits, and which grants have not been told yet. States are values:
// step makes a new one.
type state struct {
	holds  []hold
	queue  []wait
	untold []wait // granted, and nobody has heard of it
	dead   []uint64
	places int    // grants so far: the place of the next one
	told   []told // tokens that are known, by place
}

type hold struct {
	owner   string
	session uint64
	shared  bool
	depth   uint32
	place   int
	grant   int64 // 0 until it is told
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

// step tells whether an operation can have this output in this state, and what follows.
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

// grantable tells whether a request conflicts neither with who holds nor with the first so many waiters.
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
		// It covers the request: the same grant again, one deeper, with the same token (HF-5.1).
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

// granted tells whether a request that was granted as it came has the right answer.
func (s *state) granted(w wait, i int, out Output) bool {
	if out.Outcome == "" {
		s.untold = append(s.untold, w)
		return true
	}
	return out.Outcome == "GRANTED" && out.Depth == s.holds[i].depth && s.tells(i, out)
}

// grant gives a request the lock.
func (s *state) grant(w wait) {
	s.holds = append(s.holds, hold{owner: w.owner, session: w.session, shared: w.shared, depth: 1, place: s.places})
	s.places++
}

// tells is called when a caller is told grant and token of a hold: tokens rise in the order of grants.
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

func (s *state) learn(place int, token int64) bool {
	i, _ := slices.BinarySearchFunc(s.told, place, func(t told, place int) int { return t.place - place })
	if i > 0 && s.told[i-1].token >= token || i < len(s.told) && s.told[i].token <= token {
		return false
	}
	s.told = slices.Insert(s.told, i, told{place, token})
	s.forget()
	return true
}

// forget drops tokens that nothing to come will be compared with, save the greatest of them.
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

// await is answered when the request has left the queue: by a grant, or without one. Without an answer
// it is the wait limit, which ends the wait if there still is one.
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
		return s.learn(place, out.Token) // it has ended since
	}
	i := slices.IndexFunc(s.queue, is)
	if i < 0 {
		return out.Outcome == ""
	}
	s.queue = slices.Delete(s.queue, i, i+1)
	s.serve()
	return true
}

// serve grants, in order, what can be granted.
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

// end takes a session's holds and waits away. What it was granted untold may still be told, by an answer
// that is on its way.
func (s *state) end(session uint64) {
	s.dead = append(s.dead, session)
	s.queue = slices.DeleteFunc(s.queue, func(w wait) bool { return w.session == session })
	s.holds = slices.DeleteFunc(s.holds, func(h hold) bool { return h.session == session })
	s.serve()
}

// String tells a state for people.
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
