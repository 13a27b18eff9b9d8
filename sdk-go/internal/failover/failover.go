// Package failover detects that a node has missed a leader election, so that a client can abandon
// its calls there without waiting for their timeouts (HF-11.7).
//
// While a call is outstanding at a node, its Monitor long-polls another endpoint, the witness, for a
// leader in a later Raft term than the node has reported. If there is one and the node does not
// confirm that term, the monitor aborts the node's calls. A slow cluster stays in its term, so
// nothing is aborted there.
//
// The node has 500ms to confirm. For a deposed leader, they count from the start of the oldest call
// that it should have answered promptly, so they overlap with the election:
//
//	  0ms  the leader freezes, and a batch is sent to it
//	250ms  the monitor polls a witness
//	850ms  the witness reports a new leader. The batch is older than 500ms, so it is aborted at once
//
// A follower stalls the same batch while it forwards it to the frozen leader, but is healthy. Its 500ms
// start at 850ms, and so do those of any node in a slow cluster.
package failover

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/jitter"
)

const (
	stallThreshold = 250 * time.Millisecond // age of a call at which polling starts
	confirmTimeout = 500 * time.Millisecond // for the node to report a new term
	busyInterval   = 2 * time.Second        // between scans under load: thousands of clients may share a process
	pollTimeout    = 15 * time.Second       // the server responds within 10s
	witnessBackoff = 5 * time.Second        // after every witness has failed in turn
)

// Monitor tracks the calls in flight at one node. Set all exported fields before the first use.
// Its methods are safe for concurrent use.
type Monitor struct {
	// IsAt reports whether a leader with this URL is certainly the node.
	IsAt func(leader string) bool
	// AwaitLeader calls ClusterService.AwaitLeader on the node.
	AwaitLeader func(ctx context.Context, afterTerm uint64) (*v1.ClusterRef, error)
	// Endpoints returns the monitors of the configured endpoints, which may include this one.
	Endpoints func() []*Monitor
	// Busy reports whether a stalled call is more likely due to load, to which polls would add. term is 0 if
	// the node has not responded yet.
	Busy func(term uint64) bool
	// Slow reports whether the cluster has recently been slow or throttled the client.
	Slow func() bool
	// Leave is like Redirect for a deposed leader that may still confirm the term. It must abort nothing.
	Leave func(witness *Monitor, leader string)
	// Redirect is called before calls are aborted, with the witness and the URL of the leader
	// that it named. The latter is empty if the witness is the leader.
	Redirect func(witness *Monitor, leader string)
	// Go runs a function in the background, with a context that ends when the client closes.
	Go func(func(context.Context))

	mu      sync.Mutex
	term    uint64 // the highest that the node is known to have reached
	led     bool   // the node was the leader of term, and no witness has reported a successor yet
	calls   map[*Call]struct{}
	running bool
	woken   bool // since run last listed the calls
}

// Call is an attempt or a stream in flight.
type Call struct {
	started time.Time
	cancel  func()
	awaited func() bool
	prompt  bool
	aborted atomic.Bool
}

// Aborted reports whether the monitor cancelled the call. It is false for a nil Call.
func (c *Call) Aborted() bool { return c != nil && c.aborted.Load() }

// Track registers a call until Untrack. If awaited is not nil, the call causes polling only while
// awaited returns true; call Wake when it starts to. prompt is false for a call that a healthy node
// may keep open for long.
func (m *Monitor) Track(cancel func(), awaited func() bool, prompt bool) *Call {
	c := &Call{started: time.Now(), cancel: cancel, awaited: awaited, prompt: prompt}
	m.mu.Lock()
	if m.calls == nil {
		m.calls = make(map[*Call]struct{})
	}
	m.calls[c] = struct{}{}
	m.mu.Unlock()
	m.Wake()
	return c
}

// Untrack removes a call that has ended.
func (m *Monitor) Untrack(c *Call) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.calls, c)
}

// Wake starts the monitor unless it is running. It stops by itself when no call is awaited.
func (m *Monitor) Wake() {
	m.mu.Lock()
	running := m.running
	m.running, m.woken = true, true
	m.mu.Unlock()
	if !running {
		m.Go(m.run)
	}
}

// Observe records the term and leader in a response from the node. A leader names no URL.
func (m *Monitor) Observe(ref *v1.ClusterRef) { m.observe(ref.GetTerm(), ref.GetLeader() == "") }

func (m *Monitor) observe(term uint64, leads bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if term > 0 && term >= m.term {
		m.term, m.led = term, leads
	}
}

// ResetTerm forgets the node's term. Terms of different epochs are not comparable.
func (m *Monitor) ResetTerm() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.term, m.led = 0, false
}

func (m *Monitor) knownTerm() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.term
}

func (m *Monitor) run(ctx context.Context) {
	next, failures := jitter.Below(1<<16), 0
	for sleep(ctx, stallThreshold) {
		stalled, running := m.scan()
		if !running {
			return
		}
		if !stalled {
			continue
		}
		if m.Busy(m.knownTerm()) {
			if m.Slow() {
				sleep(ctx, busyInterval)
			}
			continue
		}
		witnesses := slices.DeleteFunc(slices.Clone(m.Endpoints()), func(w *Monitor) bool { return w == m })
		switch {
		case len(witnesses) == 0:
		case m.consult(ctx, witnesses[next%len(witnesses)]):
			failures = 0
		default:
			next++
			failures++
			if failures%len(witnesses) == 0 {
				sleep(ctx, witnessBackoff)
			}
		}
	}
}

// scan reports whether an awaited call has stalled, and marks the monitor as stopped if none is awaited.
func (m *Monitor) scan() (stalled, running bool) {
	for _, c := range m.listCalls() {
		if c.awaited == nil || c.awaited() { // without mu: awaited may take a lock that callers of Wake hold
			running = true
			stalled = stalled || time.Since(c.started) >= stallThreshold
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.running = running || m.woken
	return stalled, m.running
}

func (m *Monitor) listCalls() []*Call {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.woken = false
	return slices.Collect(maps.Keys(m.calls))
}

// consult polls a witness once and acts on the response. It reports whether to keep that witness.
func (m *Monitor) consult(ctx context.Context, witness *Monitor) bool {
	pollCtx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	after := m.knownTerm()
	ref, err := witness.AwaitLeader(pollCtx, after)
	if err != nil {
		return false
	}
	witness.Observe(ref)
	if m.IsAt(ref.GetLeader()) {
		m.observe(ref.GetTerm(), true)
	}
	if m.knownTerm() < ref.GetTerm() && !m.confirm(ctx, witness, ref) && ctx.Err() == nil {
		m.Redirect(witness, ref.GetLeader())
		for _, c := range m.listCalls() {
			c.aborted.Store(true)
			c.cancel()
			m.Untrack(c) // a stream whose consumer is busy may take long to end
		}
	}
	// A leader responds immediately: it may be this very node under another name.
	return ref.GetTerm() > after || ref.GetLeader() != ""
}

// confirm reports whether the node reaches the term of an election in time.
func (m *Monitor) confirm(ctx context.Context, witness *Monitor, election *v1.ClusterRef) bool {
	term, grace := election.GetTerm(), confirmTimeout
	if led, silence := m.depose(); led && !m.Slow() {
		grace -= silence
		if grace <= 0 {
			return false
		}
		m.Leave(witness, election.GetLeader())
	}
	ctx, cancel := context.WithTimeout(ctx, grace)
	defer cancel()
	if ref, err := m.AwaitLeader(ctx, term-1); err == nil {
		m.Observe(ref)
	}
	if m.knownTerm() < term {
		<-ctx.Done() // a node that refuses new calls may still complete those in flight
	}
	return m.knownTerm() >= term
}

// depose reports whether the node was the leader, and the age of its oldest prompt call. It reports a leader
// only once, because the node may return as a healthy follower.
func (m *Monitor) depose() (led bool, silence time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	led, m.led = m.led, false
	for c := range m.calls {
		if c.prompt {
			silence = max(silence, time.Since(c.started))
		}
	}
	return led, silence
}

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
