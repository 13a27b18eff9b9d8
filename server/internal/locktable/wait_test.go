package locktable

import (
	"bytes"
	"fmt"
	"reflect"
	"testing"
	"time"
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

// An owner may wait a thousand times for one thing, as threads do that share a session and give no owner. Each wait is
// looked through for cycles, which must not take longer with the square of those before: that would be minutes here.
func TestManyWaitsOfOneOwner(t *testing.T) {
	const waits, each = 8000, 1000
	w := opened(2)
	w.apply([]Command{&Acquire{Caller: w.caller(1, 0), Claims: []Claim{{"a", X}}}})
	before := cpu()
	for range waits / each {
		var commands []Command
		for range each {
			commands = append(commands, &Acquire{Caller: w.caller(2, 0), Claims: []Claim{{"a", X}}, WaitLimit: day})
		}
		for _, r := range w.apply(commands).Results {
			if r.Outcome != Queued {
				t.Fatalf("got %v", r)
			}
		}
		if used := cpu() - before; used > 30*time.Second {
			t.Fatalf("it takes %v of the processor already", used)
		}
	}
}

// HF-2.3a: a wait whose end stands in the backlog may be asked for before its turn comes. Those behind it are not
// forgotten then.
func TestWhoWaitsBehindADecidedWait(t *testing.T) {
	tuning := DefaultTuning
	tuning.BatchWork = 1
	table := NewWithTuning(tuning)
	index := uint64(0)
	apply := func(at Millis, commands ...Command) Effects {
		index++
		return table.Apply(Batch{Index: index, Stamp: at, Version: 1, Commands: commands})
	}
	apply(1, &Bootstrap{ClusterID: "c"}, &OpenSession{Namespace: "full", TTL: 1000},
		&OpenSession{Namespace: "b", TTL: day}, &OpenSession{Namespace: "b", TTL: day}, &OpenSession{Namespace: "b", TTL: day})
	ask := func(s SessionID, mode Mode, wait Millis) *Acquire {
		return &Acquire{Caller: Caller{Session: s, Request: 1}, Claims: []Claim{{"n", mode}}, WaitLimit: wait}
	}
	apply(1, ask(1, X, 0), ask(2, S, 0), ask(3, X, 1001), ask(4, S, day))
	effects := apply(2000, &Cancel{Caller: Caller{Session: 3, Request: 1}})
	if got := effects.Results[0].Outcome; got != WaitLimitReached {
		t.Fatalf("the wait ended with %v", got)
	}
	for range 5 {
		effects = apply(2000)
	}
	if got := apply(2000, ask(4, S, day)).Results[0].Outcome; got != Granted {
		t.Errorf("who waited behind it: %v, backlog %v", got, effects.Backlog)
	}
}

// A snapshot may be taken while the answers of ended sessions are dropped, some in each batch: a table that is made of it
// drops as many.
func TestRestoredTableDropsAnswersAtTheSamePace(t *testing.T) {
	w := opened(5000)
	for n := range 5000 {
		try := func() Command {
			return &Acquire{Caller: w.caller(SessionID(n+1), day), Claims: []Claim{{"a", X}}}
		}
		w.apply([]Command{try(), try()})
	}
	w.index = 2 * day
	for range 12 {
		var file []byte
		s := w.Snapshot()
		for more := true; more; {
			file, more, _ = s.Next(file)
		}
		restored, err := Restore(bytes.NewReader(file))
		if err != nil {
			t.Fatal(err)
		}
		w.apply(nil)
		restored.Apply(Batch{Index: w.index, Stamp: Millis(w.index), Version: 1})
		if restored.Hash() != w.Hash() {
			t.Fatal("a restored table differs")
		}
	}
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
