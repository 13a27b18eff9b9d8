package locktable_test

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// HF-7.1, HF-7.2: deduplication matches a simple model for random request IDs and acknowledgements.
func TestDedupWithArbitraryRequestIDs(t *testing.T) {
	const entries = 40
	rng := rand.New(rand.NewPCG(7, 7))
	table := locktable.NewWithTuning(lockcmd.Tuning{BatchWork: 1024, PassLimit: 64, DedupEntries: entries, RetainedSessions: 10})
	table.Apply(lockcmd.Batch{Index: 1, Version: 1, Commands: []lockcmd.Command{
		&lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: tabletest.Day}, &lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: tabletest.Day},
	}})
	first := map[uint64]uint64{} // Raft index of each original result
	var order []uint64           // cached IDs in completion order
	var last, floor uint64
	for index := uint64(2); index < 20_000; index++ {
		id := last + 1 + rng.Uint64N(2) // usually the next ID, with gaps
		switch rng.IntN(12) {
		case 0:
			id += rng.Uint64N(4) << (2 + rng.IntN(14)) // far ahead, with the same low bits
		case 1:
			id = 1 + rng.Uint64N(id) // an earlier ID
		case 2:
			if len(order) > 0 {
				id = order[rng.IntN(len(order))]
			}
		}
		if id < last+100 {
			last = max(last, id)
		}
		acked := uint64(0)
		if rng.IntN(10) == 0 {
			acked = min(id-1, last-min(last, rng.Uint64N(3*entries)))
		}
		floor = max(floor, acked)
		order = slices.DeleteFunc(order, func(id uint64) bool { return id <= acked })

		caller := lockcmd.Caller{Session: 1, Request: id, Acked: acked}
		got := table.Apply(lockcmd.Batch{Index: index, Version: 1, Commands: []lockcmd.Command{
			&lockcmd.Release{Caller: caller, Grant: 9}, &lockcmd.Release{Caller: lockcmd.Caller{Session: 2, Request: id}, Grant: 9},
		}}).Results[0]
		switch at := slices.Index(order, id); {
		case at >= 0:
			if got.Rejection != lockcmd.NotHolder || got.First != first[id] {
				t.Fatalf("index %d: request %d should replay the result from index %d, got %+v", index, id, first[id], got)
			}
		case id <= floor:
			if got.Rejection != lockcmd.StaleRequest || got.Floor != floor {
				t.Fatalf("index %d: request %d should be stale with floor %d, got %+v", index, id, floor, got)
			}
		default:
			if got.Rejection != lockcmd.NotHolder || got.First != 0 {
				t.Fatalf("index %d: request %d is new, got %+v", index, id, got)
			}
			first[id], order = index, append(order, id)
			if len(order) > entries {
				floor, order = max(floor, order[0]), order[1:]
			}
		}
		if index%50 == 0 {
			if err := invariant.Check(table); err != nil {
				t.Fatalf("index %d: %v", index, err)
			}
		}
	}
}

// A table restored in the middle of a purge must drop the same deduplication entries in each batch
// as the original.
func TestRestoredTablePurgesAtSameRate(t *testing.T) {
	f := tabletest.NewFixture(5000)
	for n := range 5000 {
		try := func() lockcmd.Command {
			return &lockcmd.Acquire{Caller: f.Caller(lockcmd.SessionID(n+1), tabletest.Day), Claims: []lockcmd.Claim{{Name: "a", Mode: lockcmd.X}}}
		}
		f.Send([]lockcmd.Command{try(), try()})
	}
	f.LastIndex = 2 * tabletest.Day
	for range 12 {
		data := tabletest.SnapshotBytes(f.Table)
		restored, err := locktable.Restore(bytes.NewReader(data))
		if err != nil {
			t.Fatal(err)
		}
		f.Send(nil)
		restored.Apply(lockcmd.Batch{Index: f.LastIndex, Stamp: lockcmd.Millis(f.LastIndex), Version: 1})
		if restored.Hash() != f.Hash() {
			t.Fatal("restored table diverged")
		}
	}
}
