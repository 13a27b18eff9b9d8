package sim

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/check"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/proposer"
	"github.com/holdfast-dev/holdfast/server/test/modelcheck"
)

const (
	ttlMax  = 10 * time.Second
	waitMax = 5 * time.Second
)

// client is a program with one session at a time, in which it does two lines of work at once. It does
// what an SDK does, and now and then what only a bad network or a bad program does.
type client struct {
	world  *world
	name   string
	stream uint64 // of its random choices
	chance *chance
	plain  bool

	mu      sync.Mutex
	target  *host // that it believes to lead
	session locktable.SessionID
	opened  int
	next    uint64
	open    []uint64 // requests that have had no final answer
	sent    []locktable.Command
	still   time.Time // until then the program stands still
}

func newClient(w *world, number int) *client {
	stream := uint64(100 + number)
	return &client{world: w, name: fmt.Sprint("c", number), stream: stream, chance: newChance(w.seed, stream)}
}

// run works until the world is calm, and leaves its session to expire.
func (c *client) run() {
	if c.plain {
		(&plainLine{line{client: c, chance: c.chance}}).run()
		return
	}
	var lines sync.WaitGroup
	for i := range 2 {
		lines.Go(func() {
			l := &line{client: c, owner: []string{"", "k"}[i], chance: newChance(c.world.seed, c.stream*10+uint64(i))}
			for c.pause() {
				l.step()
			}
		})
	}
	lines.Wait()
}

// pause thinks, and tells whether there is more to do. At times the program stands still for about as long as
// its session lives: it comes back just before that has ended, or just after.
func (c *client) pause() bool {
	think := c.chance.between(5*time.Millisecond, 150*time.Millisecond)
	c.mu.Lock()
	if c.chance.of(400) == 0 {
		ttl := time.Duration(pick(c.chance, ttls)) * time.Millisecond
		c.still = time.Now().Add(c.chance.between(ttl-100*time.Millisecond, ttl+100*time.Millisecond))
	}
	think = max(think, time.Until(c.still))
	c.mu.Unlock()
	select {
	case <-time.After(think):
		return true
	case <-c.world.calm:
	case <-c.world.tape.failed:
	}
	return false
}

// line is one line of work: an owner.
type line struct {
	*client
	chance *chance
	owner  string
	of     locktable.SessionID // whose grants these are
	held   []locktable.GrantID
}

var (
	lockNames = []string{"a", "a", "a", "a/b", "a/b", "a/b/d", "a/c", "a/bc", "b", "b", "c"}
	lockModes = []locktable.Mode{locktable.X, locktable.X, locktable.X, locktable.X, locktable.S, locktable.S,
		locktable.IX, locktable.IS, locktable.SIX}
	ttls   = []locktable.Millis{1000, 2000, 5000, 5000, 10000, 10000}
	waits  = []locktable.Millis{0, 0, 200, 1000, 5000, 5000, 5000}
	leases = []locktable.Millis{0, 0, 0, 0, 300, 1000, 3000}
)

// step does one thing.
func (l *line) step() {
	session := l.ensureSession()
	if session == 0 {
		return
	}
	if session != l.of {
		l.of, l.held = session, nil
	}
	switch n := l.chance.of(100); {
	case n < 40 || len(l.held) == 0 && n < 78:
		l.acquire()
	case n < 65:
		l.release()
	case n < 72:
		l.convert()
	case n < 78:
		l.finish(&locktable.Renew{Caller: l.caller(), Grant: pick(l.chance, l.held)})
	case n < 86:
		l.call(&locktable.RenewSession{Principal: l.name, Session: session})
	case n < 90:
		l.again()
	case n < 98:
		l.read()
	default:
		l.call(&locktable.CloseSession{Principal: l.name, Session: session, Abandon: l.chance.percent(30)})
	}
}

// ensureSession returns the session, and opens one if there is none.
func (l *line) ensureSession() locktable.SessionID {
	l.mu.Lock()
	session := l.session
	if session == 0 {
		l.opened++
	}
	nonce := fmt.Sprint(l.name, "-", l.opened)
	l.mu.Unlock()
	if session != 0 {
		return session
	}
	r, ok := l.call(&locktable.OpenSession{Principal: l.name, Namespace: "default", TTL: pick(l.chance, ttls), Nonce: nonce})
	if !ok || r.Outcome != locktable.Done {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.session == 0 {
		l.session, l.next, l.open = r.Session, 0, nil
	}
	return l.session
}

// caller takes the next request id. At times it tells what needs no answer any more.
func (c *client) caller() locktable.Caller {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.next++
	who := locktable.Caller{Principal: c.name, Session: c.session, Request: c.next}
	if c.chance.percent(20) {
		who.Acked = c.next - 1
		for _, id := range c.open {
			who.Acked = min(who.Acked, id-1)
		}
	}
	c.open = append(c.open, c.next)
	return who
}

func (l *line) acquire() {
	a := &locktable.Acquire{Caller: l.caller(), Owner: l.owner, WaitLimit: pick(l.chance, waits), GrantOptions: locktable.GrantOptions{Lease: pick(l.chance, leases)}}
	for range 1 + l.chance.of(2) {
		name := pick(l.chance, lockNames)
		if !slices.ContainsFunc(a.Claims, func(c locktable.Claim) bool { return c.Name == name }) {
			a.Claims = append(a.Claims, locktable.Claim{Name: name, Mode: pick(l.chance, lockModes)})
		}
	}
	if l.chance.percent(10) {
		a.Priority = int32(l.chance.of(3)) - 1
	}
	if l.chance.percent(10) {
		a.MaxHold = 2000
	}
	if l.chance.percent(5) {
		a.LockDelay = 500
	}
	if l.chance.percent(10) {
		a.OnDeadlock = locktable.ReleaseOwner
	}
	if r, ok := l.await(a, a.Caller); ok && r.Outcome == locktable.Granted && !slices.Contains(l.held, r.Grant.ID) {
		l.held = append(l.held, r.Grant.ID)
	}
}

func (l *line) release() {
	i := l.chance.of(len(l.held))
	r, ok := l.finish(&locktable.Release{Caller: l.caller(), Grant: l.held[i]})
	if ok && (r.Outcome == locktable.Rejected || r.Grant.Depth == 0) {
		l.held = slices.Delete(l.held, i, i+1)
	}
}

func (l *line) convert() {
	c := &locktable.Convert{Caller: l.caller(), Grant: pick(l.chance, l.held), Mode: pick(l.chance, lockModes),
		WaitLimit: pick(l.chance, waits)}
	if l.chance.percent(30) {
		c.Name = pick(l.chance, lockNames)
	}
	l.await(c, c.Caller)
}

// await repeats a request until it has its final outcome, or cancels it.
func (l *line) await(command locktable.Command, who locktable.Caller) (locktable.Result, bool) {
	defer l.close(who.Request)
	for {
		r, ok := l.call(command)
		if !ok || r.Outcome != locktable.Queued {
			return r, ok
		}
		if !l.plain && l.chance.percent(5) {
			return l.call(&locktable.Cancel{Caller: locktable.Caller{Principal: who.Principal, Session: who.Session,
				Request: who.Request}})
		}
		if !l.world.sleep(l.chance.between(20*time.Millisecond, 500*time.Millisecond)) {
			return r, false
		}
	}
}

// finish is for commands that never wait.
func (l *line) finish(command locktable.Command) (locktable.Result, bool) {
	r, ok := l.call(command)
	if who := callerOf(command); who != nil {
		l.close(who.Request)
	}
	return r, ok
}

func (c *client) close(request uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open = slices.DeleteFunc(c.open, func(id uint64) bool { return id == request })
}

// again sends something that was answered long ago, as a network may.
func (c *client) again() {
	c.mu.Lock()
	sent := slices.Clone(c.sent)
	c.mu.Unlock()
	if len(sent) > 0 {
		c.attempt(pick(c.chance, sent), c.pickHost())
	}
}

// call repeats a command until it is answered, as an SDK does: with the same request id, at whatever
// node may know more.
func (c *client) call(command locktable.Command) (r locktable.Result, ok bool) {
	c.mu.Lock()
	c.sent = append(c.sent, command)
	if len(c.sent) > 30 {
		c.sent = c.sent[1:]
	}
	c.mu.Unlock()
	for begun := time.Now(); c.plain || time.Since(begun) < 20*time.Second; {
		if c.chance.percent(2) { // the network has doubled it
			target := c.pickHost()
			c.world.stray.Go(func() { c.attempt(command, target) })
		}
		target := c.pickHost()
		r, ok = c.attempt(command, target)
		if ok {
			c.note(target, r)
			return r, true
		}
		c.note(nil, r)
		if !c.world.sleep(c.chance.between(10*time.Millisecond, 300*time.Millisecond)) {
			break
		}
	}
	return r, false
}

// note remembers who has answered, and that a session has ended.
func (c *client) note(answered *host, r locktable.Result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.target = answered
	ended := r.Rejection == locktable.SessionExpired || r.Rejection == locktable.SessionNotFound
	if answered != nil && (ended || r.SessionDeadline == 0 && r.Session == c.session) {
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
	if leader := c.world.leader(); leader != nil && c.chance.percent(70) {
		return leader
	}
	return pick(c.chance, c.world.all())
}

// reply is what comes back over the network.
type reply struct {
	answer proposer.Response
	err    error
}

// attempt sends a command to a host once, and records what came of it.
func (c *client) attempt(command locktable.Command, h *host) (locktable.Result, bool) {
	a := check.Attempt{Client: c.name, Call: c.world.tape.now(), Command: modelcheck.ToModel(command)}
	back := c.send(command, h)
	var answer *reply
	select {
	case r := <-back:
		answer = &r
	case <-time.After(c.chance.between(time.Second, 3*time.Second)): // its patience
	}
	a.Return = c.world.tape.now()
	result := locktable.Result{}
	switch {
	case answer == nil, errors.Is(answer.err, proposer.ErrOutcomeUnknown):
	case answer.err != nil:
		a.Status = check.NotDone
	default:
		result = answer.answer.Results[0]
		a.Status, a.Time, a.Result = check.Completed, answer.answer.Time, modelcheck.FromResult(result)
	}
	c.world.tape.attempted(a)
	return result, a.Status == check.Completed
}

// send carries a command to a host, and the answer back, if both ways are open. It may arrive after
// the client has given up.
func (c *client) send(command locktable.Command, h *host) <-chan reply {
	back := make(chan reply, 1)
	net := c.world.net
	c.world.stray.Go(func() {
		if !net.pass(c.name, h.name, nil) {
			return
		}
		p := h.process()
		if p == nil {
			return
		}
		answer, err := p.submit(command, 2*time.Second)
		if p.ended() || !net.pass(h.name, c.name, nil) || p.ended() || c.chance.percent(1) {
			return // the answer is lost
		}
		back <- reply{answer, err}
	})
	return back
}

// read has the leader commit a marker, and looks at the table of any node once that has applied it.
func (c *client) read() {
	r := check.Read{Client: c.name, Call: c.world.tape.now()}
	leader, h := c.pickHost(), pick(c.chance, c.world.all())
	done := make(chan uint64, 1)
	c.world.stray.Go(func() {
		p, q := leader.process(), h.process()
		if p == nil || q == nil || !c.world.net.pass(c.name, leader.name, nil) {
			return
		}
		marker, err := p.submit(nil, time.Second)
		if err != nil || p.ended() {
			return
		}
		if index, err := q.look(marker.Index); err == nil && !q.ended() {
			done <- index
		}
	})
	select {
	case r.Index = <-done:
		r.Return = c.world.tape.now()
		c.world.tape.read(r)
	case <-time.After(2 * time.Second):
	}
}

// callerOf and sessionOf take from a command who sends it.
func callerOf(command locktable.Command) *locktable.Caller {
	switch c := command.(type) {
	case *locktable.Acquire:
		return &c.Caller
	case *locktable.Release:
		return &c.Caller
	case *locktable.Convert:
		return &c.Caller
	case *locktable.Renew:
		return &c.Caller
	case *locktable.Cancel:
		return &c.Caller
	}
	return nil
}

func sessionOf(command locktable.Command) locktable.SessionID {
	if who := callerOf(command); who != nil {
		return who.Session
	}
	switch c := command.(type) {
	case *locktable.RenewSession:
		return c.Session
	case *locktable.CloseSession:
		return c.Session
	}
	return 0
}
