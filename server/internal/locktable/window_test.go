package locktable

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// HF-7.1, HF-7.2: a retry gets the answer that is kept, whatever numbers a client takes for its
// request ids, and however late it acknowledges them.
func TestAnswersAreFoundByAnyRequestIDs(t *testing.T) {
	const kept = 40
	random := rand.New(rand.NewPCG(7, 7))
	table := NewWithTuning(Tuning{BatchWork: 1024, PassLimit: 64, DedupEntries: kept, RetainedSessions: 10})
	table.Apply(Batch{Index: 1, Version: 1, Commands: []Command{
		&OpenSession{Namespace: DefaultNamespace, TTL: day}, &OpenSession{Namespace: DefaultNamespace, TTL: day},
	}})
	first := map[uint64]uint64{} // index of the first answer
	var order []uint64           // ids, by completion
	var last, floor uint64
	for index := uint64(2); index < 20_000; index++ {
		id := last + 1 + random.Uint64N(2) // the next, with gaps
		switch random.IntN(12) {
		case 0:
			id += random.Uint64N(4) << (2 + random.IntN(14)) // beside one that there may be
		case 1:
			id = 1 + random.Uint64N(id) // an old one
		case 2:
			if len(order) > 0 {
				id = order[random.IntN(len(order))]
			}
		}
		if id < last+100 {
			last = max(last, id)
		}
		acked := uint64(0)
		if random.IntN(10) == 0 {
			acked = min(id-1, last-min(last, random.Uint64N(3*kept)))
		}
		floor = max(floor, acked)
		order = slices.DeleteFunc(order, func(id uint64) bool { return id <= acked })

		caller := Caller{Session: 1, Request: id, Acked: acked}
		got := table.Apply(Batch{Index: index, Version: 1, Commands: []Command{
			&Release{Caller: caller, Grant: 9}, &Release{Caller: Caller{Session: 2, Request: id}, Grant: 9},
		}}).Results[0]
		switch at := slices.Index(order, id); {
		case at >= 0:
			if got.Rejection != NotHolder || got.First != first[id] {
				t.Fatalf("index %d: request %d, first answered at %d, got %+v", index, id, first[id], got)
			}
		case id <= floor:
			if got.Rejection != StaleRequest || got.Floor != floor {
				t.Fatalf("index %d: request %d, at or below the floor %d, got %+v", index, id, floor, got)
			}
		default:
			if got.Rejection != NotHolder || got.First != 0 {
				t.Fatalf("index %d: request %d is new, got %+v", index, id, got)
			}
			first[id], order = index, append(order, id)
			if len(order) > kept {
				floor, order = max(floor, order[0]), order[1:]
			}
		}
		if index%50 == 0 {
			if err := table.CheckInvariants(); err != nil {
				t.Fatalf("index %d: %v", index, err)
			}
		}
	}
}

// The windows of sessions stay small, and an ended session has none.
func TestWindowsFollowWhatIsKept(t *testing.T) {
	table := New()
	index := uint64(0)
	apply := func(c Command) {
		index++
		table.Apply(Batch{Index: index, Version: 1, Commands: []Command{c}})
	}
	apply(&OpenSession{Namespace: DefaultNamespace, TTL: day})
	s := table.sessions[1]
	for id := uint64(1); id <= 3000; id++ {
		apply(&Release{Caller: Caller{Session: 1, Request: id}, Grant: 9})
		if s.byID.beside != 0 {
			t.Fatalf("request %d: %d of the ids, which rise by one, have no place", id, s.byID.beside)
		}
	}
	if n := len(s.byID.slots); n < 1024 || n > 2048 {
		t.Errorf("%d slots for 1,024 answers", n)
	}
	for id := uint64(1); id <= 1024; id++ { // the same low bits
		apply(&Release{Caller: Caller{Session: 1, Request: 4000 + id<<20}, Grant: 9})
	}
	if n := len(s.byID.slots); n > windowLoad*1024 {
		t.Errorf("%d slots for 1,024 answers that would all have the same", n)
	}
	if s.byID.beside != 1023 {
		t.Errorf("%d answers are beside one that has their place", s.byID.beside)
	}
	apply(&Release{Caller: Caller{Session: 1, Request: 1 << 40, Acked: 1<<40 - 1}, Grant: 9})
	if n := len(s.byID.slots); n > 8*windowLoad || table.answerIndex.len() != 0 {
		t.Errorf("%d slots, %d in the index for one answer", n, table.answerIndex.len())
	}
	apply(&CloseSession{Session: 1})
	apply(&OpenSession{Namespace: DefaultNamespace, TTL: day})
	if s.byID.slots != nil {
		t.Errorf("%d slots of a session that has ended", len(s.byID.slots))
	}
}
