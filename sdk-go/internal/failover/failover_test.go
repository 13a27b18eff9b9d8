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
				m.Observe(c.term)
				ctx, cancel := context.WithCancel(t.Context())
				call := m.Track(cancel, nil)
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
		m.Observe(1)
		var awaited atomic.Bool
		stream := m.Track(func() {}, awaited.Load)
		for range 100 {
			call := m.Track(func() {}, nil)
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
		m.Observe(1)
		busyUntil := time.Now().Add(time.Minute)
		m.Busy = func(uint64) bool { return time.Now().Before(busyUntil) }
		call := m.Track(func() {}, nil)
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
