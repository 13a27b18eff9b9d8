package failover

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

type responder = func(context.Context, uint64) (*v1.ClusterRef, error)

func frozen(ctx context.Context, _ uint64) (*v1.ClusterRef, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func refusing(context.Context, uint64) (*v1.ClusterRef, error) { return nil, errors.New("refused") }

func leading(term uint64) responder {
	return func(context.Context, uint64) (*v1.ClusterRef, error) { return &v1.ClusterRef{Term: term}, nil }
}

func following(leader string, term uint64) responder {
	return func(ctx context.Context, after uint64) (*v1.ClusterRef, error) {
		if term <= after && !sleep(ctx, 10*time.Second) {
			return nil, ctx.Err()
		}
		return &v1.ClusterRef{Term: term, Leader: leader}, nil
	}
}

// monitorFirst names the nodes a, b, c and returns the monitor of a, and the number of polls of all.
func monitorFirst(t *testing.T, nodes ...responder) (*Monitor, *atomic.Int32) {
	var polls atomic.Int32
	all := make([]*Monitor, len(nodes))
	for i, respond := range nodes {
		all[i] = &Monitor{
			IsAt: func(leader string) bool { return leader == "abc"[i:i+1] },
			AwaitLeader: func(ctx context.Context, after uint64) (*v1.ClusterRef, error) {
				polls.Add(1)
				return respond(ctx, after)
			},
			Endpoints: func() []*Monitor { return all },
			Busy:      func(uint64) bool { return false },
			Slow:      func() bool { return false },
			Leave:     func(*Monitor, string) {},
			Redirect:  func(*Monitor, string) {},
			Go:        func(run func(context.Context)) { go run(t.Context()) },
		}
	}
	return all[0], &polls
}

func TestOnlyANodeThatMissedAnElectionIsAbandoned(t *testing.T) {
	for name, c := range map[string]struct {
		term     uint64 // last reported by the first node
		nodes    []responder
		aborted  bool
		maxPolls int32 // until the abort, or in a minute
	}{
		"frozen old leader":            {1, []responder{frozen, following("c", 2)}, true, 2},
		"partitioned old leader":       {1, []responder{leading(1), leading(2)}, true, 2},
		"frozen before the first call": {0, []responder{frozen, leading(2)}, true, 2},
		"one witness is down":          {1, []responder{frozen, refusing, leading(2)}, true, 3},
		"leadership transfer":          {1, []responder{following("c", 2), following("c", 2)}, false, 8},
		"slow leader":                  {1, []responder{frozen, following("alias", 1)}, false, 6},
		"slow leader, first call":      {0, []responder{frozen, following("a", 1)}, false, 7},
		"slow follower":                {1, []responder{frozen, leading(1), following("b", 1)}, false, 7},
		"the only witness leads":       {1, []responder{frozen, leading(1)}, false, 12},
		"the only witness is down":     {1, []responder{frozen, refusing}, false, 12},
		"single endpoint":              {1, []responder{frozen}, false, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, polls := monitorFirst(t, c.nodes...)
				m.observe(c.term, true)
				ctx, cancel := context.WithCancel(t.Context())
				call := m.Track(cancel, nil, false)
				sleep(ctx, time.Minute)
				if call.Aborted() != c.aborted || polls.Load() > c.maxPolls {
					t.Errorf("aborted = %v after %d polls, want %v after at most %d", call.Aborted(), polls.Load(), c.aborted, c.maxPolls)
				}
			})
		})
	}
}

func TestFastCallsAndIdleStreamsCauseNoPolls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, polls := monitorFirst(t, frozen, leading(2))
		m.observe(1, true)
		var awaited atomic.Bool
		stream := m.Track(func() {}, awaited.Load, false)
		for range 100 {
			call := m.Track(func() {}, nil, true)
			time.Sleep(stallThreshold / 2)
			m.Untrack(call)
		}
		time.Sleep(time.Minute)
		if n := polls.Load(); n != 0 {
			t.Fatalf("%d polls, want 0", n)
		}
		awaited.Store(true)
		m.Wake()
		time.Sleep(time.Second)
		if !stream.Aborted() {
			t.Error("the stream was not aborted once it was awaited")
		}
	})
}

func TestBusyClusterIsNotPolled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, polls := monitorFirst(t, frozen, leading(2))
		m.observe(1, true)
		busyUntil := time.Now().Add(time.Minute)
		m.Busy = func(uint64) bool { return time.Now().Before(busyUntil) }
		call := m.Track(func() {}, nil, true)
		time.Sleep(time.Minute - time.Millisecond)
		if n := polls.Load(); n != 0 {
			t.Fatalf("%d polls, want 0", n)
		}
		time.Sleep(time.Second)
		if !call.Aborted() {
			t.Error("the call was not aborted once the cluster was no longer busy")
		}
	})
}

const electionTime = 850 * time.Millisecond

// electedAt is a witness that becomes the leader of term 2.
func electedAt(at time.Time) responder {
	return func(ctx context.Context, _ uint64) (*v1.ClusterRef, error) {
		sleep(ctx, time.Until(at))
		return &v1.ClusterRef{Term: 2}, ctx.Err()
	}
}

// HF-11.7
func TestTimeToConfirmOverlapsWithTheElectionOnlyAtTheLeader(t *testing.T) {
	const ms, never = time.Millisecond, time.Minute
	for name, c := range map[string]struct {
		node         responder
		leader       string // in the node's last response
		prompt, slow bool
		start, abort time.Duration
		left         bool
		polls        int32 // of the node
	}{
		"old call at the leader":   {node: frozen, prompt: true, abort: electionTime},
		"young call at the leader": {node: frozen, prompt: true, start: 400 * ms, abort: 900 * ms, left: true, polls: 1},
		"stream at the leader":     {node: frozen, abort: electionTime + confirmTimeout, left: true, polls: 1},
		"slow cluster":             {node: frozen, prompt: true, slow: true, abort: electionTime + confirmTimeout, polls: 1},
		"frozen follower":          {node: frozen, leader: "c", prompt: true, abort: electionTime + confirmTimeout, polls: 1},
		"forwarding follower":      {node: following("b", 2), leader: "c", prompt: true, abort: never, polls: 1},
		"transfer during a stream": {node: following("b", 2), abort: never, left: true, polls: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				var polls atomic.Int32
				var left atomic.Bool
				m, _ := monitorFirst(t, func(ctx context.Context, after uint64) (*v1.ClusterRef, error) {
					polls.Add(1)
					return c.node(ctx, after)
				}, electedAt(start.Add(electionTime)))
				m.Slow = func() bool { return c.slow }
				m.Leave = func(*Monitor, string) { left.Store(true) }
				m.Observe(&v1.ClusterRef{Term: 1, Leader: c.leader})
				time.Sleep(c.start)
				ctx, cancel := context.WithCancel(t.Context())
				m.Track(cancel, nil, c.prompt)
				sleep(ctx, never)
				if got := time.Since(start); got != c.abort || left.Load() != c.left || polls.Load() != c.polls {
					t.Errorf("ended after %v and %d polls, left = %v; want %v, %d, %v", got, polls.Load(), left.Load(), c.abort, c.polls, c.left)
				}
			})
		})
	}
}

// A deposed leader may return as a slow follower before the client has heard from it.
func TestDeposedLeaderHasTheFullTimeForLaterCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := monitorFirst(t, frozen, electedAt(time.Now().Add(electionTime)))
		m.Observe(&v1.ClusterRef{Term: 1})
		for _, want := range []time.Duration{electionTime, stallThreshold + confirmTimeout} {
			start := time.Now()
			ctx, cancel := context.WithCancel(t.Context())
			m.Track(cancel, nil, true)
			sleep(ctx, time.Minute)
			if got := time.Since(start); got != want {
				t.Errorf("aborted after %v, want %v", got, want)
			}
			time.Sleep(time.Second) // the monitor stops
		}
	})
}

func TestStalledCallsAreScannedRarelyUnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, polls := monitorFirst(t, frozen, leading(2))
		m.Busy, m.Slow = func(uint64) bool { return true }, func() bool { return true }
		var scans atomic.Int32
		m.Track(func() {}, func() bool { return scans.Add(1) > 0 }, true)
		time.Sleep(20 * time.Second)
		if scans.Load() > 10 || polls.Load() > 0 {
			t.Errorf("%d scans and %d polls in 20s, want at most 10 and none", scans.Load(), polls.Load())
		}
	})
}
