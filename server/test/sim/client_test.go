package sim

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/check"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/test/modelcheck"
)

const (
	maxTTL  = 10 * time.Second
	maxWait = 5 * time.Second
)

// client simulates an application with one session and two concurrent workers. It retries like an
// SDK, and occasionally stalls, duplicates a request or replays an old one.
type client struct {
	sim         *simulation
	name        string
	stream      uint64 // random stream number
	rng         *lockedRand
	simpleLocks bool
	refusals    atomic.Int64

	mu           sync.Mutex
	target       *host // presumed leader
	session      lockcmd.SessionID
	opened       int
	next         uint64
	pending      []uint64 // request IDs without a final result
	sent         []lockcmd.Command
	stalledUntil time.Time
}

func newClient(sim *simulation, number int) *client {
	stream := uint64(100 + number)
	return &client{sim: sim, name: fmt.Sprint("c", number), stream: stream, rng: newRand(sim.seed, stream)}
}

// run generates load until the simulation stops its clients. The session is left to expire.
func (c *client) run() {
	if c.simpleLocks {
		(&simpleWorker{worker{client: c, rng: c.rng}}).run()
		return
	}
	var workers sync.WaitGroup
	for i := range 2 {
		workers.Go(func() {
			w := &worker{client: c, owner: []string{"", "k"}[i], rng: newRand(c.sim.seed, c.stream*10+uint64(i))}
			for c.thinkTime() {
				w.step()
			}
		})
	}
	workers.Wait()
}

// thinkTime sleeps between steps and reports whether to continue. Once in 400 calls it stalls the
// whole client for about one TTL, so that the next request races with session expiry.
func (c *client) thinkTime() bool {
	delay := c.rng.between(5*time.Millisecond, 150*time.Millisecond)
	c.mu.Lock()
	if c.rng.intN(400) == 0 {
		ttl := time.Duration(pick(c.rng, ttls)) * time.Millisecond
		c.stalledUntil = time.Now().Add(c.rng.between(ttl-100*time.Millisecond, ttl+100*time.Millisecond))
	}
	delay = max(delay, time.Until(c.stalledUntil))
	c.mu.Unlock()
	select {
	case <-time.After(delay):
		return true
	case <-c.sim.stopClients:
	case <-c.sim.recorder.failed:
	}
	return false
}

// worker issues the requests of one lock owner.
type worker struct {
	*client
	rng         *lockedRand
	owner       string
	heldSession lockcmd.SessionID // the session that the grants in held belong to
	held        []lockcmd.GrantID
}

var (
	lockNames = []string{"a", "a", "a", "a/b", "a/b", "a/b/d", "a/c", "a/bc", "b", "b", "c"}
	lockModes = []lockcmd.Mode{lockcmd.X, lockcmd.X, lockcmd.X, lockcmd.X, lockcmd.S, lockcmd.S,
		lockcmd.IX, lockcmd.IS, lockcmd.SIX}
	ttls   = []lockcmd.Millis{1000, 2000, 5000, 5000, 10000, 10000}
	waits  = []lockcmd.Millis{0, 0, 200, 1000, 5000, 5000, 5000}
	leases = []lockcmd.Millis{0, 0, 0, 0, 300, 1000, 3000}
)

// step performs one random operation.
func (w *worker) step() {
	session := w.ensureSession()
	if session == 0 {
		return
	}
	if session != w.heldSession {
		w.heldSession, w.held = session, nil
	}
	switch n := w.rng.intN(100); {
	case n < 40 || len(w.held) == 0 && n < 78:
		w.acquire()
	case n < 65:
		w.release()
	case n < 72:
		w.convert()
	case n < 78:
		w.execute(&lockcmd.Renew{Caller: w.caller(), Grant: pick(w.rng, w.held)})
	case n < 86:
		w.call(&lockcmd.RenewSession{Principal: w.name, Session: session})
	case n < 90:
		w.replayOld()
	case n < 92:
		w.drain()
	case n < 98:
		w.read()
	default:
		w.call(&lockcmd.CloseSession{Principal: w.name, Session: session, Abandon: w.rng.percent(30)})
	}
}

// ensureSession returns the current session, opening one if needed. It returns 0 on failure.
func (w *worker) ensureSession() lockcmd.SessionID {
	w.mu.Lock()
	session := w.session
	if session == 0 {
		w.opened++
	}
	nonce := fmt.Sprint(w.name, "-", w.opened)
	w.mu.Unlock()
	if session != 0 {
		return session
	}
	r, ok := w.call(&lockcmd.OpenSession{Principal: w.name, Groups: clientGroups, Namespace: "default", TTL: pick(w.rng, ttls), Nonce: nonce})
	if !ok || r.Outcome != lockcmd.Done {
		return 0
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.session == 0 {
		w.session, w.next, w.pending = r.Session, 0, nil
	}
	return w.session
}

// caller allocates the next request ID. One request in five also acknowledges completed requests.
func (c *client) caller() lockcmd.Caller {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.next++
	caller := lockcmd.Caller{Principal: c.name, Groups: clientGroups, Session: c.session, Request: c.next}
	if c.rng.percent(20) {
		caller.Acked = c.next - 1
		for _, id := range c.pending {
			caller.Acked = min(caller.Acked, id-1)
		}
	}
	c.pending = append(c.pending, c.next)
	return caller
}

func (w *worker) acquire() {
	a := &lockcmd.Acquire{Caller: w.caller(), Owner: w.owner, WaitLimit: pick(w.rng, waits), GrantOptions: lockcmd.GrantOptions{Lease: pick(w.rng, leases)}}
	for range 1 + w.rng.intN(2) {
		name := pick(w.rng, lockNames)
		if !slices.ContainsFunc(a.Claims, func(c lockcmd.Claim) bool { return c.Name == name }) {
			a.Claims = append(a.Claims, lockcmd.Claim{Name: name, Mode: pick(w.rng, lockModes)})
		}
	}
	if w.rng.percent(20) {
		a.Claims[0] = lockcmd.Claim{Name: "pool", Mode: lockcmd.IX, Permits: 3, Take: uint32(1 + w.rng.intN(2))}
	}
	if w.rng.percent(10) {
		a.Priority = int32(w.rng.intN(3)) - 1
	}
	if w.rng.percent(10) {
		a.MaxHold = 2000
	}
	if w.rng.percent(5) {
		a.LockDelay = 500
	}
	if w.rng.percent(5) {
		a.MinHold = 300
	}
	a.NotifyContention = w.rng.percent(20)
	if w.rng.percent(10) {
		a.OnDeadlock = lockcmd.ReleaseOwner
	}
	if w.rng.percent(15) { // HF-29.5
		a.Declaration = &lockcmd.Declaration{ID: fmt.Sprint(a.Session, "/", w.owner), Claims: []lockcmd.Claim{
			{Name: "a/b", Mode: lockcmd.X}, {Name: "b", Mode: lockcmd.X}, {Name: "c", Mode: lockcmd.S},
		}}
		a.Claims = []lockcmd.Claim{pick(w.rng, a.Declaration.Claims)}
	}
	if r, ok := w.await(a, a.Caller); ok && r.Outcome == lockcmd.Granted && !slices.Contains(w.held, r.Grant.ID) {
		w.held = append(w.held, r.Grant.ID)
	}
}

// drain acts as an operator who briefly freezes a name and asks for a release (HF-28.7, HF-28.10).
func (w *worker) drain() {
	prefix := pick(w.rng, lockNames)
	w.call(&lockcmd.Freeze{Namespace: "default", Prefix: prefix, Reason: "drain"})
	if len(w.held) > 0 {
		w.call(&lockcmd.RequestRelease{Grant: pick(w.rng, w.held), Session: w.heldSession, Reason: "drain"})
	}
	w.call(&lockcmd.Thaw{Namespace: "default", Prefix: prefix})
}

func (w *worker) release() {
	i := w.rng.intN(len(w.held))
	r, ok := w.execute(&lockcmd.Release{Caller: w.caller(), Grant: w.held[i]})
	if ok && (r.Outcome == lockcmd.Rejected || r.Grant.Depth == 0) {
		w.held = slices.Delete(w.held, i, i+1)
	}
}

func (w *worker) convert() {
	c := &lockcmd.Convert{Caller: w.caller(), Grant: pick(w.rng, w.held), Mode: pick(w.rng, lockModes),
		WaitLimit: pick(w.rng, waits)}
	if w.rng.percent(30) {
		c.Name = pick(w.rng, lockNames)
	}
	w.await(c, c.Caller)
}

// await polls a queued request by resending it until it has a final outcome. It may cancel instead.
func (w *worker) await(command lockcmd.Command, caller lockcmd.Caller) (lockcmd.Result, bool) {
	defer w.complete(caller.Request)
	for {
		r, ok := w.call(command)
		if !ok || r.Outcome != lockcmd.Queued {
			return r, ok
		}
		if !w.simpleLocks && w.rng.percent(5) {
			return w.call(&lockcmd.Cancel{Caller: lockcmd.Caller{Principal: caller.Principal, Session: caller.Session,
				Request: caller.Request}})
		}
		if !w.sim.sleep(w.rng.between(20*time.Millisecond, 500*time.Millisecond)) {
			return r, false
		}
	}
}

// execute sends a command that cannot queue and marks its request as complete.
func (w *worker) execute(command lockcmd.Command) (lockcmd.Result, bool) {
	r, ok := w.call(command)
	if caller := callerOf(command); caller != nil {
		w.complete(caller.Request)
	}
	return r, ok
}

func (c *client) complete(request uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending = slices.DeleteFunc(c.pending, func(id uint64) bool { return id == request })
}

// replayOld resends one of the last 30 commands, to simulate a delayed duplicate.
func (c *client) replayOld() {
	c.mu.Lock()
	sent := slices.Clone(c.sent)
	c.mu.Unlock()
	if len(sent) > 0 {
		c.attempt(pick(c.rng, sent), c.pickHost())
	}
}

// call retries a command with the same request ID until it gets a result. It gives up after 20s,
// except in the simple-lock workload.
func (c *client) call(command lockcmd.Command) (r lockcmd.Result, ok bool) {
	c.mu.Lock()
	c.sent = append(c.sent, command)
	if len(c.sent) > 30 {
		c.sent = c.sent[1:]
	}
	c.mu.Unlock()
	for start := time.Now(); c.simpleLocks || time.Since(start) < 20*time.Second; {
		if c.rng.percent(2) { // duplicate the request
			target := c.pickHost()
			c.sim.background.Go(func() { c.attempt(command, target) })
		}
		target := c.pickHost()
		r, ok = c.attempt(command, target)
		if ok {
			c.observe(target, r)
			return r, true
		}
		c.observe(nil, r)
		if !c.sim.sleep(c.rng.between(10*time.Millisecond, 300*time.Millisecond)) {
			break
		}
	}
	return r, false
}

// observe caches the responding host as the leader, and drops the session if it has ended.
func (c *client) observe(responder *host, r lockcmd.Result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.target = responder
	ended := r.Rejection == lockcmd.SessionExpired || r.Rejection == lockcmd.SessionNotFound
	if responder != nil && (ended || r.SessionDeadline == 0 && r.Session == c.session) {
		c.session = 0
	}
}

func (c *client) pickHost() *host {
	c.mu.Lock()
	target := c.target
	c.mu.Unlock()
	if target != nil {
		return target
	}
	if leader := c.sim.leader(); leader != nil && c.rng.percent(70) {
		return leader
	}
	return pick(c.rng, c.sim.allHosts())
}

type response struct {
	result proposer.Response
	err    error
}

// attempt sends a command to a host once and records the attempt in the history.
func (c *client) attempt(command lockcmd.Command, h *host) (lockcmd.Result, bool) {
	a := check.Attempt{Client: c.name, Call: c.sim.recorder.now(), Command: modelcheck.ToModel(command)}
	responses := c.send(command, h)
	var resp *response
	select {
	case r := <-responses:
		resp = &r
	case <-time.After(c.rng.between(time.Second, 3*time.Second)): // request timeout
	}
	a.Return = c.sim.recorder.now()
	result := lockcmd.Result{}
	switch {
	case resp == nil, errors.Is(resp.err, proposer.ErrOutcomeUnknown):
	case resp.err != nil:
		a.Status = check.NotDone
	default:
		result = resp.result.Results[0]
		a.Status, a.Time, a.Result = check.Completed, resp.result.Time, modelcheck.FromResult(result)
	}
	c.sim.recorder.recordAttempt(a)
	return result, a.Status == check.Completed
}

// send delivers a command and its response over the simulated network. The command may arrive after
// the client has timed out.
func (c *client) send(command lockcmd.Command, h *host) <-chan response {
	responses := make(chan response, 1)
	net := c.sim.net
	c.sim.background.Go(func() {
		if !net.transmit(c.name, h.name, nil) {
			return
		}
		p := h.process()
		if p == nil {
			return
		}
		resp, err := p.serve(command, 2*time.Second)
		if errors.Is(err, errRefused) {
			c.refusals.Add(1)
			c.sim.refusals.Add(1)
		}
		if p.hasExited() || !net.transmit(h.name, c.name, nil) || p.hasExited() || c.rng.percent(1) {
			return // drop the response
		}
		responses <- response{resp, err}
	})
	return responses
}

// read performs a linearizable read: it commits a read barrier on the leader, waits for a random
// node to apply it, and records the index that the node serves.
func (c *client) read() {
	r := check.Read{Client: c.name, Call: c.sim.recorder.now()}
	leader, h := c.pickHost(), pick(c.rng, c.sim.allHosts())
	done := make(chan uint64, 1)
	c.sim.background.Go(func() {
		p, q := leader.process(), h.process()
		if p == nil || q == nil || !c.sim.net.transmit(c.name, leader.name, nil) {
			return
		}
		barrier, err := p.submit(nil, time.Second)
		if err != nil || p.hasExited() {
			return
		}
		if index, err := q.readAfter(barrier.Index); err == nil && !q.hasExited() {
			done <- index
		}
	})
	select {
	case r.Index = <-done:
		r.Return = c.sim.recorder.now()
		c.sim.recorder.recordRead(r)
	case <-time.After(2 * time.Second):
	}
}

// callerOf returns a command's Caller, or nil if it has none.
func callerOf(command lockcmd.Command) *lockcmd.Caller {
	switch c := command.(type) { //nolint:gochecksumtype // lock operations only
	case *lockcmd.Acquire:
		return &c.Caller
	case *lockcmd.Release:
		return &c.Caller
	case *lockcmd.Convert:
		return &c.Caller
	case *lockcmd.Renew:
		return &c.Caller
	case *lockcmd.Cancel:
		return &c.Caller
	}
	return nil
}

func sessionOf(command lockcmd.Command) lockcmd.SessionID {
	if caller := callerOf(command); caller != nil {
		return caller.Session
	}
	switch c := command.(type) { //nolint:gochecksumtype // session commands only
	case *lockcmd.RenewSession:
		return c.Session
	case *lockcmd.CloseSession:
		return c.Session
	}
	return 0
}

// clientGroups gives the simulated clients access to every lock.
var clientGroups = []string{policy.AdminGroup}
