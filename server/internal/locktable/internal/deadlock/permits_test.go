package deadlock_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

var permitScenarios = flag.Int("permit-scenarios", 5000, "number of scenarios in TestPermitDeadlocksRandom")

// observedRequest is an acquire as its client sees it.
type observedRequest struct {
	*lockcmd.Acquire
	grant lockcmd.GrantID // 0 while it waits
}

func (r observedRequest) isNestedIn(parent observedRequest) bool {
	return slices.Contains(r.Parents, lockcmd.GrantRef{Grant: parent.grant})
}

// schedules searches all orders in which requests can be granted and released. It knows nothing about
// queues, graphs or reductions. A state is a pair of bit sets: the waiting and the held requests.
type schedules struct {
	requests []observedRequest
	failed   map[[2]uint]bool
}

// canFinish reports whether some schedule grants all requests.
func canFinish(requests []observedRequest) bool {
	waiting := waitingSet(requests)
	return schedules{requests, map[[2]uint]bool{}}.search(waiting, (1<<len(requests)-1)&^waiting)
}

func waitingSet(requests []observedRequest) (set uint) {
	for i, r := range requests {
		if r.grant == 0 {
			set |= 1 << i
		}
	}
	return set
}

func (s schedules) search(waiting, held uint) bool {
	if waiting == 0 || s.failed[[2]uint{waiting, held}] {
		return waiting == 0
	}
	for i, r := range s.requests {
		bit := uint(1) << i
		if waiting&bit != 0 && s.mayGrant(r, held) && s.search(waiting&^bit, held|bit) ||
			held&bit != 0 && s.mayRelease(r, waiting) && s.search(waiting, held&^bit) {
			return true
		}
	}
	s.failed[[2]uint{waiting, held}] = true
	return false
}

func (s schedules) mayGrant(r observedRequest, held uint) bool {
	for _, want := range lockcmd.ExpandClaims(nil, r.Claims) {
		taken := want.Take
		for i, holder := range s.requests {
			if held&(1<<i) == 0 {
				continue
			}
			for _, has := range lockcmd.ExpandClaims(nil, holder.Claims) {
				if has.Name != want.Name {
					continue
				}
				taken += has.Take
				if want.Take > 0 && taken > want.Permits ||
					!has.Mode.Compatible(want.Mode) && holder.Owner != r.Owner && !r.isNestedIn(holder) {
					return false
				}
			}
		}
	}
	return true
}

// mayRelease reports whether neither the holder's owner nor a request in its scope is waiting.
func (s schedules) mayRelease(holder observedRequest, waiting uint) bool {
	for i, r := range s.requests {
		if waiting&(1<<i) != 0 && (r.Owner == holder.Owner || r.isNestedIn(holder)) {
			return false
		}
	}
	return true
}

// permitOracle checks a table's decisions, using only its events.
type permitOracle struct {
	*tabletest.Fixture
	t        *testing.T
	requests []observedRequest  // waiting or held
	log      []*lockcmd.Acquire // of the current scenario
	victims  int
	multiple int // commands with several victims
}

func (o *permitOracle) fail(problem string) {
	for _, c := range o.log {
		o.t.Logf("request %d: owner %s, %v, priority %d, parents %v", c.Request, c.Owner, c.Claims, c.Priority, c.Parents)
	}
	o.t.Fatal(problem)
}

func (o *permitOracle) acquire(c *lockcmd.Acquire) {
	c.Caller, c.WaitLimit, c.NoReentry = o.Caller(1, 0), tabletest.Day, true // one grant per request
	o.requests, o.log = append(o.requests, observedRequest{Acquire: c}), append(o.log, c)
	o.run(c)
}

// run applies a command and returns its number of victims. No victim of a deadlock over permits may be
// needless: there must be no schedule that completes it together with the requests that survive.
func (o *permitOracle) run(c lockcmd.Command) int {
	var victims []uint64
	states := map[uint64][]observedRequest{} // just before each victim was aborted
	effects := o.Send([]lockcmd.Command{c})
	if effects.Results[0].Outcome == lockcmd.Held && len(effects.Events) == 0 {
		o.requests = o.requests[:len(o.requests)-1]
	}
	for _, e := range effects.Events {
		i := slices.IndexFunc(o.requests, func(r observedRequest) bool { return r.Request == e.Request })
		switch {
		case e.Outcome == lockcmd.DeadlockVictim:
			if slices.ContainsFunc(e.Cycle, func(s lockcmd.CycleStep) bool { return s.Name[0] == 's' }) {
				states[e.Request] = slices.Clone(o.requests)
			}
			victims, o.requests = append(victims, e.Request), slices.Delete(o.requests, i, i+1)
		case e.Outcome == lockcmd.Held:
			o.requests = slices.Delete(o.requests, i, i+1)
		case e.Kind == lockcmd.EventGranted || e.Outcome == lockcmd.Granted:
			if !(schedules{requests: o.requests}).mayGrant(o.requests[i], ^waitingSet(o.requests)) {
				o.fail(fmt.Sprintf("request %d was granted in spite of the holders", e.Request))
			}
			o.requests[i].grant = e.Grant.ID
		}
	}
	for victim, state := range states {
		if canFinish(slices.DeleteFunc(state, func(r observedRequest) bool { return r.Request != victim && slices.Contains(victims, r.Request) })) {
			o.fail(fmt.Sprintf("request %d is a needless victim", victim))
		}
	}
	o.victims += len(states)
	if len(states) > 1 {
		o.multiple++
	}
	return len(victims)
}

// release releases the first grant from position start onward that is not kept by a waiter, and fails if
// there is none. A deadlock that only this release reveals was missed earlier.
func (o *permitOracle) release(start int) {
	for n := range o.requests {
		i := (start + n) % len(o.requests)
		if r := o.requests[i]; r.grant != 0 && (schedules{requests: o.requests}).mayRelease(r, waitingSet(o.requests)) {
			o.requests = slices.Delete(o.requests, i, i+1)
			if o.run(&lockcmd.Release{Caller: o.Caller(1, 0), Grant: r.grant}) > 0 {
				o.fail("a deadlock was found late")
			}
			return
		}
	}
	o.fail("a deadlock was missed")
}

// drain lets all owners finish, which leaves the table empty for the next scenario.
func (o *permitOracle) drain(start int) {
	for len(o.requests) > 0 {
		o.release(start)
	}
	o.log = nil
}

// HF-27.6, HF-27.7: every sequence of up to five requests by up to three owners. The names of semaphores
// start with s.
func TestPermitDeadlocksExhaustive(t *testing.T) {
	choices := []lockcmd.Claim{tabletest.PermitsOf("s", 1, 3), tabletest.PermitsOf("s", 2, 3), tabletest.PermitsOf("s2", 1, 2), {Name: "x", Mode: lockcmd.X}}
	o, scenarios := &permitOracle{Fixture: tabletest.NewFixture(1), t: t}, 0
	var extend func(sequence []lockcmd.Acquire, owners int)
	extend = func(sequence []lockcmd.Acquire, owners int) {
		for _, c := range sequence {
			o.acquire(&c)
		}
		o.drain(scenarios)
		scenarios++
		if len(sequence) == 5 {
			return
		}
		for owner := range min(owners+1, 3) { // owners are interchangeable
			for _, claim := range choices {
				extend(append(sequence, lockcmd.Acquire{Owner: fmt.Sprint(owner), Claims: []lockcmd.Claim{claim}}), max(owners, owner+1))
			}
		}
	}
	extend(nil, 0)
	t.Logf("%d scenarios, %d victims", scenarios, o.victims)
	if o.victims == 0 {
		t.Error("no scenario had a victim")
	}
}

// HF-27.6, HF-27.7: longer scenarios with priorities, shared locks, subtrees, several claims and nesting.
func TestPermitDeadlocksRandom(t *testing.T) {
	o, rng := &permitOracle{Fixture: tabletest.NewFixture(1), t: t}, rand.New(rand.NewPCG(1, 2))
	o.Fixture.State().Tuning.PassLimit = 2
	for range *permitScenarios {
		size, owners := 1+rng.Uint32N(6), 2+rng.IntN(5)
		for step := range 4 + rng.IntN(11) {
			mode := []lockcmd.Mode{lockcmd.S, lockcmd.X, lockcmd.X}[rng.IntN(3)]
			claims := []lockcmd.Claim{
				tabletest.PermitsOf("s", 1+rng.Uint32N(size)/(1+rng.Uint32N(3)), size), tabletest.PermitsOf("s2", 1+rng.Uint32N(2), 3),
				{Name: []string{"x", "x/1", "x/2", "y"}[rng.IntN(4)], Mode: mode},
			}
			rng.Shuffle(len(claims), func(i, j int) { claims[i], claims[j] = claims[j], claims[i] })
			c := &lockcmd.Acquire{Owner: fmt.Sprint(rng.IntN(owners)), Claims: claims[:1+rng.IntN(5)/4], Priority: rng.Int32N(6) / 4}
			if i := rng.IntN(30); i < len(o.requests) && o.requests[i].grant != 0 {
				c.Owner = fmt.Sprint("task", step)
				c.Parents = append(slices.Clone(o.requests[i].Parents), lockcmd.GrantRef{Grant: o.requests[i].grant})
			}
			o.acquire(c)
			if rng.IntN(8) == 0 {
				o.release(rng.IntN(16))
			}
		}
		o.drain(rng.IntN(16))
	}
	t.Logf("%d victims; %d commands had several", o.victims, o.multiple)
	if o.multiple == 0 {
		t.Error("no command had several victims")
	}
}
