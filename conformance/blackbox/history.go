package blackbox

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/holdfast-dev/holdfast/conformance/check"
	"github.com/holdfast-dev/holdfast/conformance/model"
)

// Operations turns a history into operations, lock by lock. All attempts at one request are one
// operation, from the first call to the first answer: a retry is the same request. It refuses what the
// model of a lock does not know, so that nothing is judged by half.
func Operations(h check.History) (map[string][]porcupine.Operation, error) {
	b := builder{
		history: h, locks: map[string][]porcupine.Operation{}, clients: map[string]int{},
		grants: map[int64]string{}, sessions: map[uint64]*session{},
	}
	for _, a := range h.Attempts {
		b.over = max(b.over, a.Return)
	}
	for _, r := range b.requests() {
		if err := b.add(r); err != nil {
			return nil, err
		}
	}
	return b.locks, b.addEnds()
}

type builder struct {
	history  check.History
	locks    map[string][]porcupine.Operation
	clients  map[string]int
	grants   map[int64]string // lock of each grant
	sessions map[uint64]*session
	over     time.Duration // when the last answer had come
}

// session is what callers know of when a session has ended.
type session struct {
	client      string
	trusted     time.Duration // it cannot have ended before
	ended       time.Duration // a caller has heard that it had; 0 if nobody has
	closeCalled time.Duration
	locks       map[string]bool
}

// request is everything with one session and request id, in the order of calls.
type request struct {
	key      string
	attempts []check.Attempt
}

func (b *builder) requests() []request {
	all := map[string]*request{}
	for _, a := range b.history.Attempts {
		b.sees(a)
		c := a.Command
		if c.Kind != "Acquire" && c.Kind != "Release" {
			continue
		}
		key := fmt.Sprint(c.Session, "/", c.Request)
		r := all[key]
		if r == nil {
			r = &request{key: key}
			all[key] = r
		}
		r.attempts = append(r.attempts, a)
	}
	var list []request
	for _, key := range slices.Sorted(maps.Keys(all)) {
		slices.SortStableFunc(all[key].attempts, func(a, b check.Attempt) int { return cmp.Compare(a.Call, b.Call) })
		list = append(list, *all[key])
	}
	slices.SortStableFunc(list, func(a, b request) int { return cmp.Compare(a.attempts[0].Call, b.attempts[0].Call) })
	return list
}

func (b *builder) session(id uint64, client string) *session {
	s := b.sessions[id]
	if s == nil {
		s = &session{client: client, locks: map[string]bool{}}
		b.sessions[id] = s
	}
	return s
}

// sees notes what an attempt tells of its session.
func (b *builder) sees(a check.Attempt) {
	id := a.Command.Session
	if a.Command.Kind == "OpenSession" {
		id = a.Result.Session
	}
	if id == 0 {
		return
	}
	s := b.session(id, a.Client)
	if a.Command.Kind == "CloseSession" && (s.closeCalled == 0 || a.Call < s.closeCalled) {
		s.closeCalled = a.Call
	}
	if a.Fate != check.Answered {
		return
	}
	if a.Result.SessionDeadline > 0 {
		s.trusted = max(s.trusted, a.Call+time.Duration(a.Result.SessionDeadline-a.Time)*time.Millisecond*99/100)
	}
	closed := a.Command.Kind == "CloseSession" && a.Result.Outcome == "DONE"
	gone := a.Result.Refusal == "SESSION_EXPIRED" || a.Result.Refusal == "SESSION_NOT_FOUND" || closed
	if gone && (s.ended == 0 || a.Return < s.ended) {
		s.ended = a.Return
	}
}

func (b *builder) client(name string) int {
	id, ok := b.clients[name]
	if !ok {
		id = len(b.clients)
		b.clients[name] = id
	}
	return id
}

// answers of a request: those that say what came of it, not those that the session has ended.
func (r request) answers() (list []check.Attempt) {
	for _, a := range r.attempts {
		if a.Fate == check.Answered && a.Result.Refusal != "SESSION_EXPIRED" && a.Result.Refusal != "SESSION_NOT_FOUND" {
			list = append(list, a)
		}
	}
	slices.SortStableFunc(list, func(a, b check.Attempt) int { return cmp.Compare(a.Return, b.Return) })
	return list
}

// add adds the operations of a request.
func (b *builder) add(r request) error {
	c := r.attempts[0].Command
	answers := r.answers()
	if len(answers) == 0 && !r.unknown() {
		return nil // it surely was not done
	}
	if c.Kind == "Release" {
		return b.addRelease(r, answers)
	}
	if !plain(c) {
		return fmt.Errorf("request %s is not one that the model of a lock knows: %+v", r.key, c)
	}
	if err := agree(answers); err != nil {
		return fmt.Errorf("request %s: %w", r.key, err)
	}
	return b.addAcquire(r, answers)
}

// agree refuses answers to one acquire that tell different outcomes (HF-7.1).
func agree(answers []check.Attempt) error {
	var first Output
	for _, a := range answers {
		out := outputOf(a)
		out.Depth = 0 // a retry is told the present one
		switch {
		case a.Result.Outcome == "QUEUED", a.Result.Outcome == "REFUSED":
		case first.Outcome == "":
			first = out
		case out != first:
			return fmt.Errorf("it has two outcomes, %+v and %+v", first, out)
		}
	}
	return nil
}

// unknown tells whether it may have been carried out though nobody was told.
func (r request) unknown() bool {
	return slices.ContainsFunc(r.attempts, func(a check.Attempt) bool { return a.Fate == check.Unknown })
}

// plain is an acquire of one lock without ancestors, shared or exclusive, with no more to it.
func plain(c model.Command) bool {
	return len(c.Claims) == 1 && !strings.Contains(c.Claims[0].Name, "/") && c.Session != 0 && c.Request != 0 &&
		(c.Claims[0].Mode == model.X || c.Claims[0].Mode == model.S) &&
		c.Lease == 0 && c.MaxHold == 0 && c.LockDelay == 0 && c.Priority == 0 && !c.NoReentry
}

func (b *builder) addAcquire(r request, answers []check.Attempt) error {
	c, call := r.attempts[0].Command, r.attempts[0].Call
	lock := c.Claims[0].Name
	s := b.session(c.Session, r.attempts[0].Client)
	s.locks[lock] = true
	in := Input{Kind: Enqueue, Session: c.Session, Owner: fmt.Sprintf("s%d%s", c.Session, c.Owner), Request: c.Request,
		Shared: c.Claims[0].Mode == model.S, Try: c.Wait == 0}
	if len(answers) == 0 {
		b.put(lock, r.attempts[0].Client, in, Output{}, call, b.endOf(s))
		b.addLimit(lock, r, in)
		return nil
	}
	first := answers[0]
	at := slices.IndexFunc(answers, func(a check.Attempt) bool { return a.Result.Outcome != "QUEUED" })
	// With one call there is no doubt that the answer is what the service said at once. With several the
	// request may have been queued, or even granted, before the one that was answered. So it may if the
	// answer is a replay: nodes repeat calls of unknown fate, too (HF-7.3).
	once := first.Result.First == 0 && (len(r.attempts) == 1 || r.attempts[1].Call > first.Return)
	once = once || first.Result.Outcome == "HELD" // that is said at once or never
	out := Output{}
	if once || at != 0 {
		out = outputOf(first)
	}
	b.put(lock, first.Client, in, out, call, first.Return)
	for _, a := range answers {
		if id := a.Result.Grant.ID; id != 0 {
			b.grants[id] = lock
		}
	}
	switch {
	case at < 0:
		b.addLimit(lock, r, in)
	case at > 0 || !once:
		return b.addAwait(lock, r, in, answers[at])
	}
	return nil
}

// addAwait adds that a request which may have waited is told its outcome.
func (b *builder) addAwait(lock string, r request, in Input, told check.Attempt) error {
	from := r.attempts[0].Call
	if told.Result.Outcome == "WAIT_LIMIT_REACHED" {
		if from = b.limitOf(r); told.Return < from {
			return fmt.Errorf("request %s was to wait until %v, and had reached its limit at %v", r.key, from, told.Return)
		}
	}
	in.Kind = Await
	b.put(lock, told.Client, in, outputOf(told), from, told.Return)
	return nil
}

// limitOf is when a request can reach its wait limit at the earliest.
func (b *builder) limitOf(r request) time.Duration {
	first := r.attempts[0]
	if b.history.WildClocks {
		return first.Call
	}
	return first.Call + max(0, time.Duration(first.Command.Wait)*time.Millisecond*99/100-b.slack())
}

// addLimit adds that a request of which nothing final was heard may reach its wait limit: then it leaves
// the queue before its session ends.
func (b *builder) addLimit(lock string, r request, in Input) {
	if in.Try {
		return
	}
	in.Kind = Await
	b.put(lock, r.attempts[0].Client, in, Output{}, b.limitOf(r), b.endOf(b.session(in.Session, "")))
}

func (b *builder) addRelease(r request, answers []check.Attempt) error {
	c := r.attempts[0].Command
	lock, ok := b.grants[c.Grant]
	if !ok {
		return fmt.Errorf("request %s releases grant %d, of which nobody was told", r.key, c.Grant)
	}
	in := Input{Kind: Release, Session: c.Session, Request: c.Request, Grant: c.Grant}
	out, back := Output{}, b.endOf(b.sessions[c.Session])
	if len(answers) > 0 {
		out, back = outputOf(answers[0]), answers[0].Return
	}
	b.put(lock, r.attempts[0].Client, in, out, r.attempts[0].Call, back)
	return nil
}

func outputOf(a check.Attempt) Output {
	r := a.Result
	out := Output{Outcome: r.Outcome, Grant: r.Grant.ID, Token: r.Grant.Token, Depth: r.Grant.Depth}
	if r.Outcome == "REFUSED" {
		out.Outcome = r.Refusal
	}
	return out
}

// addEnds adds, for each lock that a session has asked for, that the session may end: not before it was
// closed or before its callers had to expect it, and at the latest when they were told.
func (b *builder) addEnds() error {
	for _, id := range slices.Sorted(maps.Keys(b.sessions)) {
		s := b.sessions[id]
		from, to := max(s.trusted-b.slack(), 0), s.ended
		if s.closeCalled != 0 {
			from = min(from, s.closeCalled)
		}
		if b.history.WildClocks {
			from = 0
		}
		if to == 0 {
			to = max(from, b.over) + 1
		}
		if to < from {
			return fmt.Errorf("session %d was to be relied on until %v, and had ended at %v", id, from, to)
		}
		for _, lock := range slices.Sorted(maps.Keys(s.locks)) {
			b.put(lock, s.client, Input{Kind: End, Session: id}, Output{}, from, to)
		}
	}
	return nil
}

// endOf is when a session had ended at the latest, as far as anybody can tell: one whose client is gone
// may end, and its requests may have effect, whenever.
func (b *builder) endOf(s *session) time.Duration {
	if s.ended == 0 {
		return b.over + 1
	}
	return s.ended
}

// slack is by how much T may have run ahead: it counts whole milliseconds, and each jump of a clock may
// raise it by 200 ms (HF-2.8).
func (b *builder) slack() time.Duration {
	return time.Millisecond + time.Duration(len(b.history.Jumps))*200*time.Millisecond
}

// put adds an operation, unless it was called when the session was known to have ended: then it had no
// effect.
func (b *builder) put(lock, client string, in Input, out Output, call, back time.Duration) {
	if back < call {
		return
	}
	b.locks[lock] = append(b.locks[lock], porcupine.Operation{
		ClientId: b.client(client), Input: in, Output: out, Call: int64(call), Return: int64(back)})
}
