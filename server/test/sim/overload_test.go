package sim

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Virtual time has no CPU contention, so a crowd overloads the log instead. Small entries and slow disks
// limit it to about 50 commands per second, which a few hundred clients exceed by far.
const (
	smallEntryCommands = 2
	slowDiskLatency    = 40 * time.Millisecond

	// crowdPrincipal is shared by all clients of a crowd, like the token of a large service.
	crowdPrincipal = "crowd"
)

// overloadBurst starts a crowd of 100 clients. It is skipped in runs whose entries are too large to fill.
func overloadBurst(sim *simulation, _ *lockedRand) (func(), string) {
	if sim.maxEntryCommands == 0 {
		return nil, ""
	}
	return sim.startCrowd(100), ""
}

// startCrowd slows down the disks and starts clients that never pause and ignore retry times.
func (sim *simulation) startCrowd(clients int) (stop func()) {
	hosts, stopped := sim.allHosts(), make(chan struct{})
	for _, h := range hosts {
		h.disk.setLatency(slowDiskLatency)
	}
	for range clients {
		c := sim.newCrowdClient()
		sim.background.Go(func() { c.cycle(stopped) })
	}
	return func() {
		close(stopped)
		for _, h := range hosts {
			h.disk.setLatency(time.Millisecond)
		}
	}
}

// crowdClient is a client of crowdPrincipal that uses a lock of its own.
type crowdClient struct{ *client }

func (sim *simulation) newCrowdClient() crowdClient {
	return crowdClient{newClient(sim, 1000+int(sim.crowdClients.Add(1)))}
}

// open returns a new session, or 0.
func (c crowdClient) open() lockcmd.SessionID {
	c.opened++
	r, _ := c.call(&lockcmd.OpenSession{Principal: crowdPrincipal, Groups: clientGroups, Namespace: "default",
		TTL: maxTTL.Milliseconds(), Nonce: fmt.Sprint(c.name, "-", c.opened)})
	return r.Session
}

func (c crowdClient) callerFor(session lockcmd.SessionID) lockcmd.Caller {
	c.next++
	return lockcmd.Caller{Principal: crowdPrincipal, Groups: clientGroups, Session: session, Request: c.next}
}

// acquire returns a grant of the client's lock, or 0.
func (c crowdClient) acquire(session lockcmd.SessionID) lockcmd.GrantID {
	r, _ := c.call(&lockcmd.Acquire{Caller: c.callerFor(session), Claims: []lockcmd.Claim{{Name: c.name, Mode: lockcmd.X}}})
	return r.Grant.ID
}

func (c crowdClient) release(session lockcmd.SessionID, grant lockcmd.GrantID) bool {
	r, _ := c.call(&lockcmd.Release{Caller: c.callerFor(session), Grant: grant})
	return r.Outcome == lockcmd.Done
}

// cycle acquires and releases the lock until stop is closed. It moves to a new session after a failure, and
// after one cycle in ten.
func (c crowdClient) cycle(stop <-chan struct{}) {
	for session := lockcmd.SessionID(0); c.sim.sleep(0); {
		select {
		case <-stop:
			return
		default:
		}
		if session == 0 {
			session = c.open()
		} else if grant := c.acquire(session); grant == 0 || !c.release(session, grant) || c.rng.percent(10) {
			session = 0
		}
	}
}

// hold renews a session for d, and then releases its grant.
func (c crowdClient) hold(session lockcmd.SessionID, grant lockcmd.GrantID, d time.Duration) {
	for start := time.Now(); time.Since(start) < d && c.sim.sleep(maxTTL/3); {
		c.call(&lockcmd.RenewSession{Principal: crowdPrincipal, Groups: clientGroups, Session: session})
	}
	if !c.release(session, grant) {
		c.sim.recorder.fail("bystander %s lost its lock", c.name)
	}
	if n := c.refusals.Load(); n > 0 {
		c.sim.recorder.fail("bystander %s was refused %d times", c.name, n)
	}
}

// HF-10.10: a crowd that would queue for longer than the request timeout is refused. It costs no holder its
// lock, and service is normal once it has left. The bystanders share its principal, so fairness between
// principals cannot be what protects them.
func TestOverloadBurst(t *testing.T) {
	const crowd, bystanders, duration = 250, 10, 2 * maxTTL
	simulate(t, firstSeed(t), plan{nodes: 3, clients: 2, maxEntryCommands: smallEntryCommands, script: func(sim *simulation) {
		leader := sim.leader()
		var holders sync.WaitGroup
		for range bystanders {
			c := sim.newCrowdClient()
			session := c.open()
			grant := c.acquire(session)
			holders.Go(func() { c.hold(session, grant, duration) })
		}
		stop := sim.startCrowd(crowd)
		holders.Wait()
		stop()
		if sim.leader() != leader {
			sim.recorder.fail("%s is no longer the leader", leader.name)
		}
		counts := leader.process().load.Status().Counts
		t.Logf("%+v", counts)
		if counts.RefusedSessions == 0 || counts.RefusedAcquires == 0 {
			sim.recorder.fail("refusals = %+v, want some of sessions and of acquires", counts)
		}

		sim.sleep(5 * time.Second) // The crowd finishes its calls.
		c := sim.newCrowdClient()
		if grant := c.acquire(c.open()); grant == 0 || c.refusals.Load() > 0 {
			sim.recorder.fail("after the burst, a new client got grant %d after %d refusals", grant, c.refusals.Load())
		}
	}})
}
