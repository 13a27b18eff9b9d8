package locktable

import (
	"bytes"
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
		file := w.file()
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
