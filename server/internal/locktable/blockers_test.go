package locktable

import (
	"fmt"
	"reflect"
	"testing"
)

// HF-4.2: position and total count all that stand in the way, in queues longer than what is listed
// and walked, and with owners that wait more than once.
func TestLongQueuesAreCountedWhole(t *testing.T) {
	table := New()
	commands := []Command{&Bootstrap{ClusterID: "c"}, &OpenSession{Namespace: DefaultNamespace, TTL: day}}
	for i := range 60 {
		mode := []Mode{S, X, IX, S, IS}[i%5]
		commands = append(commands, &Acquire{
			Caller: Caller{Session: 1, Request: uint64(i + 1)}, Owner: fmt.Sprint(i % 23),
			Claims: []Claim{{"a/b", mode}, {"c", []Mode{X, S}[i%2]}}, WaitLimit: day, Priority: int32(i % 7 / 6),
		})
	}
	queued := 0
	for at, command := range commands {
		result := table.Apply(Batch{Index: uint64(at + 1), Version: 1, Commands: []Command{command}}).Results[0]
		if result.Outcome != Queued {
			continue
		}
		queued++
		position, total := table.sessions[1].waiting[uint64(at-1)].countAll()
		if result.Position != position || result.BlockersTotal != total || len(result.Blockers) != min(total, blockersShown) {
			t.Errorf("request %d has position %d, %d of %d blockers; there are %d, the position is %d",
				at-1, result.Position, len(result.Blockers), result.BlockersTotal, total, position)
		}
	}
	if queued < 2*blockersShown {
		t.Fatalf("only %d requests wait", queued)
	}
}

// countAll counts one by one what inTheWay counts.
func (r *request) countAll() (position, total int) {
	for i := range r.places {
		p := &r.places[i]
		if p.satisfied {
			continue
		}
		for h := range p.lock.eachHold() {
			if p.lock.space.t.ownerOf(h) != r.owner && !compatible[p.mode][h.mode] {
				total++
			}
		}
		ahead := 0
		for q := p.lock.first; q != p; q = q.next {
			if q.conflicts(p) {
				ahead++
			}
		}
		total += ahead
		position = max(position, ahead)
	}
	return position + 1, total
}

// HF-10.5 A replica that answers nobody leaves out who is in the way of a waiter, and nothing else.
func TestUnheardBatchDoesTheSame(t *testing.T) {
	commands := []Command{&Bootstrap{ClusterID: "c"}, &OpenSession{Namespace: DefaultNamespace, TTL: day}}
	for _, request := range []uint64{1, 2, 3, 3} { // the last is a retry
		commands = append(commands, &Acquire{
			Caller: Caller{Session: 1, Request: request}, Owner: fmt.Sprint(request), Claims: []Claim{{"a/b", X}}, WaitLimit: day,
		})
	}
	leader, follower := New(), New()
	want := leader.Apply(Batch{Index: 1, Version: 1, Commands: commands})
	got := follower.Apply(Batch{Index: 1, Version: 1, Commands: commands, SkipBlockers: true})
	if last := want.Results[len(commands)-1]; last.Position != 2 || len(last.Blockers) != 2 {
		t.Errorf("who is heard is told %+v", last)
	}
	for i := range want.Results {
		r := &want.Results[i]
		r.Position, r.Blockers, r.BlockersTotal = 0, nil, 0
	}
	if !reflect.DeepEqual(got, want) || follower.Hash() != leader.Hash() {
		t.Errorf("it did\n%+v, hash %x; want\n%+v, hash %x", got, follower.Hash(), want, leader.Hash())
	}
}
