package raftnode

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

func TestCompareHashes(t *testing.T) {
	at := func(h ...uint64) []Checkpoint {
		var points []Checkpoint
		for i, hash := range h {
			points = append(points, Checkpoint{uint64(i+1) * checkpointInterval, hash})
		}
		return points
	}
	for _, c := range []struct {
		name        string
		ours        []Checkpoint
		votes       map[string][]Checkpoint
		voters      int
		selfIsVoter bool
		want        hashKind
		index       uint64
	}{
		{"alone", at(1), nil, 1, true, hashEqual, 0},
		{"all equal", at(1, 2), map[string][]Checkpoint{"b": at(1, 2), "c": at(1, 2)}, 3, true, hashEqual, 0},
		{"others are behind", at(1, 2), map[string][]Checkpoint{"b": at(1), "c": nil}, 3, true, hashEqual, 0},
		{"this node diverged", at(1, 9), map[string][]Checkpoint{"b": at(1, 2), "c": at(1, 2)}, 3, true, hashMinority, 128},
		{"a peer diverged", at(1, 2), map[string][]Checkpoint{"b": at(1, 9), "c": at(1, 2)}, 3, true, hashEqual, 0},
		{"one differs, one is unreachable", at(1), map[string][]Checkpoint{"b": at(2), "c": nil}, 3, true, hashInconclusive, 64},
		{"all differ", at(1), map[string][]Checkpoint{"b": at(2), "c": at(3)}, 3, true, hashNoMajority, 64},
		{"two nodes differ", at(1), map[string][]Checkpoint{"b": at(2)}, 2, true, hashNoMajority, 64},
		{"this learner diverged", at(9), map[string][]Checkpoint{"b": at(1), "c": at(1)}, 3, false, hashMinority, 64},
		{"a learner does not break a tie", at(9), map[string][]Checkpoint{"b": at(1), "c": at(9)}, 2, false, hashNoMajority, 64},
		{"two of five against us", at(1), map[string][]Checkpoint{"b": at(2), "c": at(2)}, 5, true, hashInconclusive, 64},
		{"three of five against us", at(1),
			map[string][]Checkpoint{"b": at(2), "c": at(2), "d": at(2), "e": at(1)}, 5, true, hashMinority, 64},
	} {
		v := compareHashes(c.ours, c.votes, c.voters, c.selfIsVoter)
		if v.kind != c.want || v.index != c.index {
			t.Errorf("%s: got kind %d at %d, want %d at %d", c.name, v.kind, v.index, c.want, c.index)
		}
	}
}

func TestHashRingKeepsLatestCheckpoints(t *testing.T) {
	var r hashRing
	for i := range uint64(maxCheckpoints + 10) {
		r.add(i, i)
	}
	got := r.list()
	if len(got) != maxCheckpoints || got[0].Index != 10 || got[len(got)-1].Index != maxCheckpoints+9 {
		t.Errorf("got %d points, %d to %d", len(got), got[0].Index, got[len(got)-1].Index)
	}
}

// HF-10.5: a replica that diverges from the majority stops and marks its directory.
func TestDivergentReplicaStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := startCluster(t, nil)
		leader := members[0]
		nodes := map[string]*Node{}
		for _, m := range members {
			nodes[m.ID()] = m.Node
		}
		ask := func(_ context.Context, m Member) ([]Checkpoint, error) { return nodes[m.ID].StateHashes(), nil }
		ctx, cancel := context.WithCancel(t.Context())
		var checking sync.WaitGroup
		defer checking.Wait()
		defer cancel()
		for _, n := range nodes {
			checking.Go(func() { n.CheckHashes(ctx, 5*time.Millisecond, ask) })
		}
		divergent := members[2]
		if err := divergent.WaitApplied(ctx, leader.raft.LastIndex()); err != nil { // no entry may be in flight
			t.Fatal(err)
		}
		divergent.fsm.mu.Lock()
		divergent.fsm.table.Apply(divergentBatch)
		divergent.fsm.mu.Unlock()
		for i := range uint64(2 * checkpointInterval) {
			if err := leader.propose(i + 1); err != nil {
				t.Fatal(err)
			}
		}
		err := divergent.waitFatal()
		if !datadir.IsCorruption(err) || !strings.Contains(err.Error(), "state diverged from the majority") {
			t.Errorf("unexpected fatal error: %v", err)
		}
		divergent.kill()
		var start *datadir.StartError
		if err := divergent.start(false); !errors.As(err, &start) || start.Failure != datadir.Corrupt {
			t.Errorf("restart was not rejected as expected: %v", err)
		}
		for _, m := range members[:2] {
			select {
			case err := <-m.fatalErr:
				t.Errorf("a good replica stopped: %v", err)
			default:
			}
		}
		if err := leader.propose(1000); err != nil {
			t.Errorf("proposal on the remaining nodes failed: %v", err)
		}
	})
}
