// Package waiters parks the calls that wait on this node for a lock, and ends each when the log
// says what came of its request (HF-4.7: nobody polls, and nobody else is woken).
//
// A wait belongs to the state, not to its call. A call is only a place where somebody listens, so
// ending a call changes nothing.
package waiters

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/proposer"
)

// Submitter is what proposes commands.
type Submitter interface {
	Submit(context.Context, proposer.Batch) (proposer.Response, error)
}

// Config sets up parked calls. Zero values stand for the defaults.
type Config struct {
	// RetryWindow is for how long a call that lingers stays when its caller has gone; 2 s.
	RetryWindow time.Duration
	// IdleTimeout is how long a call stays parked on a node that applies nothing; 2 s. A parked call
	// has a session, a session has a deadline, and while there is one a leader that has a quorum
	// proposes ten times a second: a silent node is cut off or stuck.
	IdleTimeout time.Duration
}

// Call is an acquire or a conversion that may wait.
type Call struct {
	Command locktable.Command // Acquire or Convert
	// AwaitRetry is for a call whose caller may come back at once, over another connection. If nobody
	// has when the call ends, and the request still waits, the error is ErrAbandoned; unless the
	// leader has changed meanwhile, so that the caller may have come back at another node.
	AwaitRetry bool
}

// ErrAbandoned says that a request waits for somebody who has gone.
var ErrAbandoned = fmt.Errorf("%w: nobody asks for it any more", proposer.ErrOutcomeUnknown)

// Response is the final outcome of a call.
type Response struct {
	Result locktable.Result
	Index  uint64           // Raft index of the entry that brought it
	Time   locktable.Millis // its cluster time T
}

// Waiters are the parked calls of this node. It is an observer of the log, after the proposer:
// the proposer parks a call whose command was queued by a batch, and then the events of that very
// batch are looked at for its outcome.
type Waiters struct {
	cfg    Config
	submit Submitter

	mu     sync.Mutex
	parked map[locktable.Index]map[*wait]struct{} // by arrival of the request
	count  int
	reigns int // of this node, that have ended
	closed bool
	closes chan struct{}  // closed then
	calls  sync.WaitGroup // that have not returned
	last   time.Time      // when something was applied
	silent *time.Timer    // looks whether that is long ago, while something is parked
}

// wait is one parked call.
type wait struct {
	arrival locktable.Index
	reigns  int // that had ended when it began
	done    chan struct{}
	over    bool // it has its answer, or its caller has gone
	answer  Response
	err     error
}

// New makes an empty set of parked calls.
func New(submit Submitter, cfg Config) *Waiters {
	cfg.RetryWindow = cmp.Or(cfg.RetryWindow, 2*time.Second)
	cfg.IdleTimeout = cmp.Or(cfg.IdleTimeout, 2*time.Second)
	return &Waiters{
		cfg: cfg, submit: submit, parked: make(map[locktable.Index]map[*wait]struct{}), closes: make(chan struct{}),
	}
}

// Await submits an acquire or a conversion and waits for its final outcome, which a refusal is
// too. Its errors are those of proposer.Submit. proposer.ErrOutcomeUnknown also means that the
// request waits, or did when it was last heard of, and that the call ended first: ctx ended, the
// node stops, or the node has heard nothing for too long. A retry with the same request id or
// nonce finds it, on any node.
func (w *Waiters) Await(ctx context.Context, call Call) (Response, error) {
	w.mu.Lock()
	if w.closed {
		w.mu.Unlock()
		return Response{}, proposer.ErrShuttingDown
	}
	w.calls.Add(1)
	mine := &wait{reigns: w.reigns, done: make(chan struct{})}
	w.mu.Unlock()
	defer w.calls.Done()

	session := sessionOf(call.Command)
	_, err := w.submit.Submit(ctx, proposer.Batch{
		Session:   session,
		Commands:  []locktable.Command{call.Command},
		OnApplied: func(a proposer.Response) { w.park(mine, a) },
	})
	if err == nil {
		select {
		case <-mine.done:
		case <-ctx.Done():
			err = fmt.Errorf("%w: %w", proposer.ErrOutcomeUnknown, context.Cause(ctx))
		}
	}
	if err != nil {
		lingers := call.AwaitRetry && ctx.Err() != nil
		if lingers {
			w.linger(mine)
		}
		if w.leave(mine, err) && lingers {
			return Response{}, ErrAbandoned
		}
	}
	return mine.answer, mine.err
}

// linger waits for the outcome of a request for somebody else.
func (w *Waiters) linger(mine *wait) {
	select {
	case <-mine.done:
	case <-w.closes:
	case <-time.After(w.cfg.RetryWindow):
	}
}

func sessionOf(command locktable.Command) locktable.SessionID {
	switch c := command.(type) {
	case *locktable.Acquire:
		return c.Session
	case *locktable.Convert:
		return c.Session
	}
	return 0
}

// park takes the first answer to a call: it is final, or the call is parked. It runs on the
// goroutine that applies the log, before anything later is looked at.
func (w *Waiters) park(mine *wait, a proposer.Response) {
	w.mu.Lock()
	defer w.mu.Unlock()
	result := a.Results[0]
	if mine.over {
		return
	}
	if result.Outcome != locktable.Queued {
		mine.end(Response{Result: result, Index: a.Index, Time: a.Time}, nil)
		return
	}
	if w.closed {
		mine.end(Response{}, errStopped)
		return
	}
	mine.arrival = result.Arrival
	set := w.parked[mine.arrival]
	if set == nil {
		set = make(map[*wait]struct{}, 1)
		w.parked[mine.arrival] = set
	}
	set[mine] = struct{}{}
	w.count++
	w.listen()
}

// Applied ends the calls whose requests got their final outcome.
func (w *Waiters) Applied(a proposer.Applied) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.count == 0 {
		return
	}
	w.last = time.Now()
	for i := range a.Effects.Events {
		event := &a.Effects.Events[i]
		if event.Kind != locktable.EventOutcome {
			continue
		}
		set, ok := w.parked[event.Arrival]
		if !ok {
			continue
		}
		answer := Response{Result: resultOf(event), Index: a.Effects.Index, Time: a.Effects.Time}
		for mine := range set {
			mine.end(answer, nil)
		}
		w.count -= len(set)
		delete(w.parked, event.Arrival)
	}
}

// Leading changes nothing for calls that are parked.
func (w *Waiters) Leading(uint64) {}

// Following leaves them parked too: a follower applies the same log a little later. If it is cut
// off, the silence ends the calls.
func (w *Waiters) Following() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reigns++
}

// Restored tells that the table was replaced by a snapshot. The outcomes of parked calls may have
// come in between, untold, so all of them end; their retries find what there is.
func (w *Waiters) Restored() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.endAll(fmt.Errorf("%w: the node was given a snapshot", proposer.ErrOutcomeUnknown))
}

// resultOf is the final answer that an event stands for. It shares nothing with the event, which is
// good only until the next entry is applied.
func resultOf(e *locktable.Event) locktable.Result {
	grant := e.Grant
	grant.Claims = slices.Clone(grant.Claims)
	return locktable.Result{
		At: e.At, Outcome: e.Outcome, Session: e.Session, Arrival: e.Arrival,
		SessionDeadline: grant.Deadlines.Session,
		Grant:           grant, Ended: e.Ended, Detail: e.Detail, Cycle: slices.Clone(e.Cycle),
	}
}

// end answers a call, once.
func (m *wait) end(a Response, err error) {
	if !m.over {
		m.over, m.answer, m.err = true, a, err
		close(m.done)
	}
}

// leave ends a call whose caller waits no longer, unless it has its answer. It tells whether it was surely
// the last one that listened to a request.
func (w *Waiters) leave(mine *wait, err error) (last bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if mine.over {
		return false
	}
	mine.end(Response{}, err)
	set := w.parked[mine.arrival]
	if _, ok := set[mine]; !ok {
		return false
	}
	delete(set, mine)
	w.count--
	if len(set) == 0 {
		delete(w.parked, mine.arrival)
	}
	return len(set) == 0 && mine.reigns == w.reigns
}

// listen begins to look out for silence.
func (w *Waiters) listen() {
	w.last = time.Now()
	if w.count > 1 {
		return
	}
	if w.silent == nil {
		w.silent = time.AfterFunc(w.cfg.IdleTimeout, w.checkSilence)
		return
	}
	w.silent.Reset(w.cfg.IdleTimeout)
}

// checkSilence ends all calls if nothing has been applied for too long.
func (w *Waiters) checkSilence() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.count == 0 {
		return
	}
	if left := w.cfg.IdleTimeout - time.Since(w.last); left > 0 {
		w.silent.Reset(left)
		return
	}
	w.endAll(fmt.Errorf("%w: nothing was applied for %v", proposer.ErrOutcomeUnknown, w.cfg.IdleTimeout))
}

func (w *Waiters) endAll(err error) {
	for _, set := range w.parked {
		for mine := range set {
			mine.end(Response{}, err)
		}
	}
	clear(w.parked)
	w.count = 0
}

// errStopped is the answer to the calls that Close ends.
var errStopped = fmt.Errorf("%w: %w", proposer.ErrOutcomeUnknown, proposer.ErrShuttingDown)

// Close answers all parked calls with proposer.ErrOutcomeUnknown, since their requests still wait
// and a retry elsewhere finds them (the error is a proposer.ErrShuttingDown too, to say why). Then
// it waits until all calls have returned or ctx ends.
func (w *Waiters) Close(ctx context.Context) {
	w.mu.Lock()
	if !w.closed {
		w.closed = true
		close(w.closes)
	}
	w.endAll(errStopped)
	if w.silent != nil {
		w.silent.Stop()
	}
	w.mu.Unlock()
	gone := make(chan struct{})
	go func() {
		w.calls.Wait()
		close(gone)
	}()
	select {
	case <-gone:
	case <-ctx.Done():
	}
}

// Parked tells how many calls are parked.
func (w *Waiters) Parked() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.count
}
