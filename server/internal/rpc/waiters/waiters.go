// Package waiters parks blocking Acquire and Convert calls until the log delivers their outcome.
// Calls do not poll, and an outcome wakes only the calls for that request (HF-4.7).
//
// The waiting request is replicated state, whereas a parked call is local to this node. Ending a
// call does not cancel its request, and retries can park several calls on the same request.
package waiters

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
)

// Submitter is implemented by *proposer.Proposer.
type Submitter interface {
	Submit(context.Context, proposer.Batch) (proposer.Response, error)
}

// Config configures Waiters. Zero values select the defaults.
type Config struct {
	// RetryWindow is how long a call with AwaitRetry stays parked after its context ends (default:
	// 2s).
	RetryWindow time.Duration
	// IdleTimeout fails all parked calls if no entry is applied for this long (default: 2s). A
	// healthy leader proposes every 100ms while any session exists, so a node that applies no
	// entries is partitioned or stalled.
	IdleTimeout time.Duration
}

// Call is an acquire or a conversion that may wait.
type Call struct {
	Command lockcmd.Command // Acquire or Convert
	// AwaitRetry keeps the call parked for RetryWindow after its context ends, so that the caller
	// can reconnect. If the request is then still waiting and has no other parked call, Await
	// returns ErrAbandoned. It does not if this node lost leadership during the call, because the
	// retry may have gone to another node.
	AwaitRetry bool
}

// ErrAbandoned means that a request is still waiting but its caller has disconnected. It wraps
// proposer.ErrOutcomeUnknown.
var ErrAbandoned = fmt.Errorf("%w: caller disconnected and did not retry", proposer.ErrOutcomeUnknown)

// Response is the final outcome of a call.
type Response struct {
	Result lockcmd.Result
	Index  uint64         // Raft index of the entry that decided the outcome
	Time   lockcmd.Millis // cluster time of that entry
}

// Waiters holds the parked calls of a node. It is safe for concurrent use.
//
// It must observe each entry after the proposer does. One entry can both queue and grant a request,
// so the proposer has to park the call before Applied scans the entry's events.
type Waiters struct {
	journal.NopConsumer

	cfg       Config
	submitter Submitter

	mu          sync.Mutex                                 // guards the fields below and every parkedCall
	parked      map[lockcmd.Index]map[*parkedCall]struct{} // by the request's arrival index; no set is empty
	count       int                                        // total size of the sets in parked
	stepDowns   int                                        // number of times this node lost leadership
	closed      bool
	closing     chan struct{}  // closed by Close
	calls       sync.WaitGroup // running Await calls
	lastApplied time.Time      // maintained only while count > 0
	idleTimer   *time.Timer    // runs checkIdle
}

// parkedCall is the state of one Await.
type parkedCall struct {
	arrival   lockcmd.Index
	stepDowns int // Waiters.stepDowns at the start of the call
	done      chan struct{}
	completed bool // response and err are final, and done is closed
	response  Response
	err       error
}

// New returns a Waiters that proposes commands through submitter.
func New(submitter Submitter, cfg Config) *Waiters {
	cfg.RetryWindow = cmp.Or(cfg.RetryWindow, 2*time.Second)
	cfg.IdleTimeout = cmp.Or(cfg.IdleTimeout, 2*time.Second)
	return &Waiters{
		cfg: cfg, submitter: submitter, parked: make(map[lockcmd.Index]map[*parkedCall]struct{}), closing: make(chan struct{}),
	}
}

// Await submits the command and blocks until it has a final outcome, which may be a rejection.
//
// It returns the errors of Proposer.Submit. It also returns proposer.ErrOutcomeUnknown if the call
// ends while the request may still be waiting: when ctx ends, on Close or Restored, or after
// IdleTimeout. A retry with the same request ID or nonce resumes the wait on any node.
func (w *Waiters) Await(ctx context.Context, call Call) (Response, error) {
	w.mu.Lock()
	if w.closed {
		w.mu.Unlock()
		return Response{}, proposer.ErrShuttingDown
	}
	w.calls.Add(1)
	pc := &parkedCall{stepDowns: w.stepDowns, done: make(chan struct{})}
	w.mu.Unlock()
	defer w.calls.Done()

	session := call.Command.Subject().Session
	_, err := w.submitter.Submit(ctx, proposer.Batch{
		Session:   session,
		Commands:  []lockcmd.Command{call.Command},
		OnApplied: func(a proposer.Response) { w.park(pc, a) },
	})
	if err == nil {
		select {
		case <-pc.done:
		case <-ctx.Done():
			err = fmt.Errorf("%w: %w", proposer.ErrOutcomeUnknown, context.Cause(ctx))
		}
	}
	if err != nil {
		awaitRetry := call.AwaitRetry && ctx.Err() != nil
		if awaitRetry {
			w.waitForRetry(pc)
		}
		if w.cancel(pc, err) && awaitRetry {
			return Response{}, ErrAbandoned
		}
	}
	return pc.response, pc.err
}

// waitForRetry blocks for RetryWindow, or until the call completes or w is closed.
func (w *Waiters) waitForRetry(pc *parkedCall) {
	select {
	case <-pc.done:
	case <-w.closing:
	case <-time.After(w.cfg.RetryWindow):
	}
}

// park parks the call if its request was queued, and completes it otherwise. It runs on the apply
// goroutine before Applied sees the same entry.
func (w *Waiters) park(pc *parkedCall, response proposer.Response) {
	w.mu.Lock()
	defer w.mu.Unlock()
	result := response.Results[0]
	if pc.completed {
		return
	}
	if result.Outcome != lockcmd.Queued {
		pc.complete(Response{Result: result, Index: response.Index, Time: response.Time}, nil)
		return
	}
	if w.closed {
		pc.complete(Response{}, errClosed)
		return
	}
	pc.arrival = result.Arrival
	set := w.parked[pc.arrival]
	if set == nil {
		set = make(map[*parkedCall]struct{}, 1)
		w.parked[pc.arrival] = set
	}
	set[pc] = struct{}{}
	w.count++
	w.armIdleTimer()
}

// Applied completes the calls whose requests reached a final outcome in this entry.
func (w *Waiters) Applied(a *journal.Entry) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.count == 0 {
		return
	}
	w.lastApplied = time.Now()
	for i := range a.Effects.Events {
		event := &a.Effects.Events[i]
		if event.Kind != lockcmd.EventOutcome {
			continue
		}
		set, ok := w.parked[event.Arrival]
		if !ok {
			continue
		}
		response := Response{Result: resultOf(event), Index: a.Effects.Index, Time: a.Effects.Time}
		for pc := range set {
			pc.complete(response, nil)
		}
		w.count -= len(set)
		delete(w.parked, event.Arrival)
	}
}

// Following records the loss of leadership. Calls stay parked, because a follower applies the same
// entries. If the node is partitioned, IdleTimeout ends them.
func (w *Waiters) Following() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stepDowns++
}

// Restored fails all parked calls after a snapshot restore, which may have skipped their outcome
// events. Callers retry to learn the current state.
func (w *Waiters) Restored(journal.Snapshot) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failAll(fmt.Errorf("%w: node restored a snapshot", proposer.ErrOutcomeUnknown))
}

// resultOf converts an outcome event to a result. It copies the claims and the cycle, because the
// event is valid only until the next entry is applied.
func resultOf(e *lockcmd.Event) lockcmd.Result {
	grant := e.Grant
	grant.Claims = slices.Clone(grant.Claims)
	return lockcmd.Result{
		At: e.At, Outcome: e.Outcome, Session: e.Session, Namespace: e.Namespace, Arrival: e.Arrival,
		SessionDeadline: grant.Deadlines.Session,
		Grant:           grant, Ended: e.Ended, Detail: e.Detail, Cause: e.Cause, Cycle: slices.Clone(e.Cycle),
	}
}

// complete wakes the caller, unless the call is already complete. It requires Waiters.mu.
func (pc *parkedCall) complete(response Response, err error) {
	if !pc.completed {
		pc.completed, pc.response, pc.err = true, response, err
		close(pc.done)
	}
}

// cancel fails the call with err unless it is already complete. It reports whether the request is
// now certain to have no parked call on any node.
func (w *Waiters) cancel(pc *parkedCall, err error) (abandoned bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if pc.completed {
		return false
	}
	pc.complete(Response{}, err)
	set := w.parked[pc.arrival]
	if _, ok := set[pc]; !ok {
		return false
	}
	delete(set, pc)
	w.count--
	if len(set) == 0 {
		delete(w.parked, pc.arrival)
	}
	return len(set) == 0 && pc.stepDowns == w.stepDowns
}

// armIdleTimer starts the idle timer when the first call is parked. It requires w.mu.
func (w *Waiters) armIdleTimer() {
	w.lastApplied = time.Now()
	if w.count > 1 {
		return
	}
	if w.idleTimer == nil {
		w.idleTimer = time.AfterFunc(w.cfg.IdleTimeout, w.checkIdle)
		return
	}
	w.idleTimer.Reset(w.cfg.IdleTimeout)
}

// checkIdle fails all parked calls if IdleTimeout has expired, and reschedules itself otherwise.
func (w *Waiters) checkIdle() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.count == 0 {
		return
	}
	if remaining := w.cfg.IdleTimeout - time.Since(w.lastApplied); remaining > 0 {
		w.idleTimer.Reset(remaining)
		return
	}
	w.failAll(fmt.Errorf("%w: no log entry applied for %v", proposer.ErrOutcomeUnknown, w.cfg.IdleTimeout))
}

func (w *Waiters) failAll(err error) {
	for _, set := range w.parked {
		for pc := range set {
			pc.complete(Response{}, err)
		}
	}
	clear(w.parked)
	w.count = 0
}

var errClosed = fmt.Errorf("%w: %w", proposer.ErrOutcomeUnknown, proposer.ErrShuttingDown)

// Close fails all parked calls and blocks until they have returned or ctx ends. Their requests stay
// queued, so the error matches both proposer.ErrOutcomeUnknown and proposer.ErrShuttingDown.
func (w *Waiters) Close(ctx context.Context) {
	w.mu.Lock()
	if !w.closed {
		w.closed = true
		close(w.closing)
	}
	w.failAll(errClosed)
	if w.idleTimer != nil {
		w.idleTimer.Stop()
	}
	w.mu.Unlock()
	returned := make(chan struct{})
	go func() {
		w.calls.Wait()
		close(returned)
	}()
	select {
	case <-returned:
	case <-ctx.Done():
	}
}

// Parked returns the number of parked calls.
func (w *Waiters) Parked() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.count
}
