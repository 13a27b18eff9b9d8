package conflict_test

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// HF-4.2: the position and total are exact even when the queue is longer than the blocker list and
// owners have several waits.
func TestBlockerCountsInLongQueues(t *testing.T) {
	table := locktable.New()
	commands := []lockcmd.Command{&lockcmd.Bootstrap{ClusterID: "c"}, &lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: tabletest.Day}}
	for i := range 60 {
		mode := []lockcmd.Mode{lockcmd.S, lockcmd.X, lockcmd.IX, lockcmd.S, lockcmd.IS}[i%5]
		commands = append(commands, &lockcmd.Acquire{
			Caller: lockcmd.Caller{Session: 1, Request: uint64(i + 1)}, Owner: fmt.Sprint(i % 23),
			Claims: []lockcmd.Claim{{Name: "a/b", Mode: mode}, {Name: "c", Mode: []lockcmd.Mode{lockcmd.X, lockcmd.S}[i%2]}}, WaitLimit: tabletest.Day, Priority: int32(i % 7 / 6),
		})
	}
	queued := 0
	for at, command := range commands {
		result := table.Apply(lockcmd.Batch{Index: uint64(at + 1), Version: 1, Commands: []lockcmd.Command{command}}).Results[0]
		if result.Outcome != lockcmd.Queued {
			continue
		}
		queued++
		position, total := countBlockersNaively(locktable.StateOf(table).Sessions[1].WaitsByID[uint64(at-1)])
		if result.Position != position || result.BlockersTotal != total || len(result.Blockers) != min(total, conflict.MaxBlockers) {
			t.Errorf("request %d: got position %d and %d of %d blockers, want %d blockers and position %d",
				at-1, result.Position, len(result.Blockers), result.BlockersTotal, total, position)
		}
	}
	if queued < 2*conflict.MaxBlockers {
		t.Fatalf("only %d requests were queued", queued)
	}
}

// countBlockersNaively is a reference implementation of the counts in conflict.Blockers.
func countBlockersNaively(r *state.Request) (position, total int) {
	for i := range r.Entries {
		qe := &r.Entries[i]
		if qe.Satisfied {
			continue
		}
		for h := range qe.Lock.EachHold() {
			if qe.Lock.NS.State.OwnerOf(h) != r.Owner && !qe.Mode.Compatible(h.Mode) {
				total++
			}
		}
		ahead := 0
		for q := qe.Lock.First; q != qe; q = q.Next {
			if q.Conflicts(qe) {
				ahead++
			}
		}
		total += ahead
		position = max(position, ahead)
	}
	return position + 1, total
}

// HF-10.5: a follower that skips blockers has the same state and events as the leader.
func TestSkipBlockersOnlyOmitsBlockers(t *testing.T) {
	commands := []lockcmd.Command{&lockcmd.Bootstrap{ClusterID: "c"}, &lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: tabletest.Day}}
	for _, request := range []uint64{1, 2, 3, 3} { // the last is a retry
		commands = append(commands, &lockcmd.Acquire{
			Caller: lockcmd.Caller{Session: 1, Request: request}, Owner: fmt.Sprint(request), Claims: []lockcmd.Claim{{Name: "a/b", Mode: lockcmd.X}}, WaitLimit: tabletest.Day,
		})
	}
	leader, follower := locktable.New(), locktable.New()
	want := leader.Apply(lockcmd.Batch{Index: 1, Version: 1, Commands: commands})
	got := follower.Apply(lockcmd.Batch{Index: 1, Version: 1, Commands: commands, SkipBlockers: true})
	if last := want.Results[len(commands)-1]; last.Position != 2 || len(last.Blockers) != 2 {
		t.Errorf("leader's result = %+v, want position 2 and 2 blockers", last)
	}
	for i := range want.Results {
		r := &want.Results[i]
		r.Position, r.Blockers, r.BlockersTotal = 0, nil, 0
	}
	if !reflect.DeepEqual(got, want) || follower.Hash() != leader.Hash() { //nolint:govet // Result.Err is nil here
		t.Errorf("got\n%+v, hash %x; want\n%+v, hash %x", got, follower.Hash(), want, leader.Hash())
	}
}
