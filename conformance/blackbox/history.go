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

// Operations converts a history to Porcupine operations, keyed by lock name. All attempts with the
// same request ID are merged into one operation that lasts from the first call to the first
// response. An acquire that the specification does not cover is an error rather than being skipped.
func Operations(h check.History) (map[string][]porcupine.Operation, error) {
	b := builder{
		history: h, locks: map[string][]porcupine.Operation{}, clients: map[string]int{},
		grants: map[int64]string{}, sessions: map[uint64]*session{},
	}
	for _, a := range h.Attempts {
		b.lastReturn = max(b.lastReturn, a.Return)
	}
	for _, r := range b.requests() {
		if err := b.add(r); err != nil {
			return nil, err
		}
	}
	return b.locks, b.addSessionEnds()
}

type builder struct {
	history    check.History
	locks      map[string][]porcupine.Operation
	clients    map[string]int
	grants     map[int64]string // lock name by grant ID
	sessions   map[uint64]*session
	lastReturn time.Duration // latest return time in the history
}

// session holds the bounds that clients observed on the end time of a session.
type session struct {
	client      string
	validUntil  time.Duration // the session cannot expire before this time
	endedBy     time.Duration // when a client first saw it ended, or 0
	closeCalled time.Duration
	locks       map[string]bool
}

// request groups the attempts with the same session and request ID, sorted by call time.
type request struct {
	key      string
	attempts []check.Attempt
}

func (b *builder) requests() []request {
	all := map[string]*request{}
	for _, a := range b.history.Attempts {
		b.observeSession(a)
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

// observeSession updates the bounds on the end time of the attempt's session.
func (b *builder) observeSession(a check.Attempt) {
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
	if a.Status != check.Completed {
		return
	}
	if a.Result.SessionDeadline > 0 {
		s.validUntil = max(s.validUntil, a.Call+time.Duration(a.Result.SessionDeadline-a.Time)*time.Millisecond*99/100)
	}
	closed := a.Command.Kind == "CloseSession" && a.Result.Outcome == "DONE"
	ended := a.Result.Rejection == "SESSION_EXPIRED" || a.Result.Rejection == "SESSION_NOT_FOUND" || closed
	if ended && (s.endedBy == 0 || a.Return < s.endedBy) {
		s.endedBy = a.Return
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

// responses returns the attempts that reveal the request's result, sorted by return time. A session
// error reveals nothing, because an earlier attempt may have executed.
func (r request) responses() (list []check.Attempt) {
	for _, a := range r.attempts {
		if a.Status == check.Completed && a.Result.Rejection != "SESSION_EXPIRED" && a.Result.Rejection != "SESSION_NOT_FOUND" {
			list = append(list, a)
		}
	}
	slices.SortStableFunc(list, func(a, b check.Attempt) int { return cmp.Compare(a.Return, b.Return) })
	return list
}

// add adds the operations of a request.
func (b *builder) add(r request) error {
	c := r.attempts[0].Command
	responses := r.responses()
	if len(responses) == 0 && !r.hasUnknownAttempt() {
		return nil // no attempt was executed
	}
	if c.Kind == "Release" {
		return b.addRelease(r, responses)
	}
	if !isSupported(c) {
		return fmt.Errorf("request %s uses unsupported options: %+v", r.key, c)
	}
	if err := checkSameOutcome(responses); err != nil {
		return fmt.Errorf("request %s: %w", r.key, err)
	}
	return b.addAcquire(r, responses)
}

// checkSameOutcome checks that all responses to one acquire have the same final outcome (HF-7.1).
func checkSameOutcome(responses []check.Attempt) error {
	var first Output
	for _, a := range responses {
		out := outputOf(a)
		out.Depth = 0 // a replay reports the current depth
		switch {
		case a.Result.Outcome == "QUEUED", a.Result.Outcome == "REJECTED":
		case first.Outcome == "":
			first = out
		case out != first:
			return fmt.Errorf("received two outcomes: %+v and %+v", first, out)
		}
	}
	return nil
}

// hasUnknownAttempt reports whether the request may have executed without a response.
func (r request) hasUnknownAttempt() bool {
	return slices.ContainsFunc(r.attempts, func(a check.Attempt) bool { return a.Status == check.Unknown })
}

// isSupported reports whether c acquires one top-level name in mode S or X with default options.
func isSupported(c model.Command) bool {
	return len(c.Claims) == 1 && !strings.Contains(c.Claims[0].Name, "/") && c.Session != 0 && c.Request != 0 &&
		(c.Claims[0].Mode == model.X || c.Claims[0].Mode == model.S) &&
		c.Lease == 0 && c.MinHold == 0 && c.MaxHold == 0 && c.LockDelay == 0 && c.Priority == 0 && !c.NoReentry
}

func (b *builder) addAcquire(r request, responses []check.Attempt) error {
	c, call := r.attempts[0].Command, r.attempts[0].Call
	lock := c.Claims[0].Name
	s := b.session(c.Session, r.attempts[0].Client)
	s.locks[lock] = true
	in := Input{Kind: Enqueue, Session: c.Session, Owner: fmt.Sprintf("s%d%s", c.Session, c.Owner), Request: c.Request,
		Shared: c.Claims[0].Mode == model.S, Try: c.Wait == 0}
	if len(responses) == 0 {
		b.addOperation(lock, r.attempts[0].Client, in, Output{}, call, b.latestEnd(s))
		b.addPossibleTimeout(lock, r, in)
		return nil
	}
	first := responses[0]
	final := slices.IndexFunc(responses, func(a check.Attempt) bool { return a.Result.Outcome != "QUEUED" })
	// The first response describes the request's arrival only if it belongs to the first execution.
	// After a retry by the client or by a node (HF-7.3), the request may have been queued and then
	// granted in between.
	fromArrival := first.Result.First == 0 && (len(r.attempts) == 1 || r.attempts[1].Call > first.Return)
	fromArrival = fromArrival || first.Result.Outcome == "HELD" // HELD is only decided on arrival
	out := Output{}
	if fromArrival || final != 0 {
		out = outputOf(first)
	}
	b.addOperation(lock, first.Client, in, out, call, first.Return)
	for _, a := range responses {
		if id := a.Result.Grant.ID; id != 0 {
			b.grants[id] = lock
		}
	}
	switch {
	case final < 0:
		b.addPossibleTimeout(lock, r, in)
	case final > 0 || !fromArrival:
		return b.addAwait(lock, r, in, responses[final])
	}
	return nil
}

// addAwait adds the operation that delivers the outcome of a request that may have been queued.
func (b *builder) addAwait(lock string, r request, in Input, response check.Attempt) error {
	from := r.attempts[0].Call
	if response.Result.Outcome == "WAIT_LIMIT_REACHED" {
		from = b.earliestTimeout(r)
		if response.Return < from {
			return fmt.Errorf("request %s should have waited until %v but timed out at %v", r.key, from, response.Return)
		}
	}
	in.Kind = Await
	b.addOperation(lock, response.Client, in, outputOf(response), from, response.Return)
	return nil
}

// earliestTimeout returns the earliest time at which a request can reach its wait limit.
func (b *builder) earliestTimeout(r request) time.Duration {
	first := r.attempts[0]
	if b.history.UnboundedDrift {
		return first.Call
	}
	return first.Call + max(0, time.Duration(first.Command.Wait)*time.Millisecond*99/100-b.slack())
}

// addPossibleTimeout allows a request with no observed final outcome to leave the queue at any time
// between its wait limit and the end of its session.
func (b *builder) addPossibleTimeout(lock string, r request, in Input) {
	if in.Try {
		return
	}
	in.Kind = Await
	b.addOperation(lock, r.attempts[0].Client, in, Output{}, b.earliestTimeout(r), b.latestEnd(b.session(in.Session, "")))
}

func (b *builder) addRelease(r request, responses []check.Attempt) error {
	c := r.attempts[0].Command
	lock, ok := b.grants[c.Grant]
	if !ok {
		return fmt.Errorf("request %s releases unknown grant %d", r.key, c.Grant)
	}
	in := Input{Kind: Release, Session: c.Session, Request: c.Request, Grant: c.Grant}
	out, returned := Output{}, b.latestEnd(b.sessions[c.Session])
	if len(responses) > 0 {
		out, returned = outputOf(responses[0]), responses[0].Return
	}
	b.addOperation(lock, r.attempts[0].Client, in, out, r.attempts[0].Call, returned)
	return nil
}

func outputOf(a check.Attempt) Output {
	r := a.Result
	out := Output{Outcome: r.Outcome, Grant: r.Grant.ID, Token: r.Grant.Token, Depth: r.Grant.Depth}
	if r.Outcome == "REJECTED" {
		out.Outcome = r.Rejection
	}
	return out
}

// addSessionEnds adds an End operation to every lock that a session requested. The operation starts
// at the session's guaranteed deadline or its CloseSession call, whichever is earlier, and returns
// when a client first saw that the session had ended.
func (b *builder) addSessionEnds() error {
	for _, id := range slices.Sorted(maps.Keys(b.sessions)) {
		s := b.sessions[id]
		from, to := max(s.validUntil-b.slack(), 0), s.endedBy
		if s.closeCalled != 0 {
			from = min(from, s.closeCalled)
		}
		if b.history.UnboundedDrift {
			from = 0
		}
		if to == 0 {
			to = max(from, b.lastReturn) + 1
		}
		if to < from {
			return fmt.Errorf("session %d was guaranteed until %v but had ended by %v", id, from, to)
		}
		for _, lock := range slices.Sorted(maps.Keys(s.locks)) {
			b.addOperation(lock, s.client, Input{Kind: End, Session: id}, Output{}, from, to)
		}
	}
	return nil
}

// latestEnd returns the time by which a session had ended. If no client observed the end, it
// returns a time after the whole history.
func (b *builder) latestEnd(s *session) time.Duration {
	if s.endedBy == 0 {
		return b.lastReturn + 1
	}
	return s.endedBy
}

// slack returns how far cluster time may be ahead: 1 ms of rounding plus 200 ms per clock jump
// (HF-2.8).
func (b *builder) slack() time.Duration {
	return time.Millisecond + time.Duration(len(b.history.ClockJumps))*200*time.Millisecond
}

// addOperation appends an operation, unless it started after its session was known to have ended
// and so had no effect.
func (b *builder) addOperation(lock, client string, in Input, out Output, call, returned time.Duration) {
	if returned < call {
		return
	}
	b.locks[lock] = append(b.locks[lock], porcupine.Operation{
		ClientId: b.client(client), Input: in, Output: out, Call: int64(call), Return: int64(returned)})
}
