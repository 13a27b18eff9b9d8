package locktable_test

import (
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// HF-2.1: IDs fit in an int64, differ between clusters, and are never one mistyped digit apart.
func TestSessionIDsAreSparse(t *testing.T) {
	ids := map[lockcmd.SessionID]bool{}
	for _, key := range []uint64{1, 2} {
		table := locktable.New()
		table.Apply(lockcmd.Batch{Index: 1, Commands: []lockcmd.Command{&lockcmd.Bootstrap{ClusterID: "c", SessionKey: key}}})
		for i := range uint64(2000) {
			for _, n := range []uint64{i + 1, i + 1<<31} {
				id := table.NthSessionID(n)
				if id>>62 != 1 || ids[id] {
					t.Fatalf("key %d, session %d: ID %d is out of range or repeated", key, n, id)
				}
				ids[id] = true
			}
		}
	}
	for id := range ids {
		for place := lockcmd.SessionID(1); place < id; place *= 10 {
			for digit := lockcmd.SessionID(1); digit < 10; digit++ {
				if ids[id+digit*place] {
					t.Fatalf("IDs %d and %d differ in one digit", id, id+digit*place)
				}
			}
		}
	}
}
