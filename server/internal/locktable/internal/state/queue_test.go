package state_test

import (
	"fmt"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// With more than eight entries, EntryAt uses binary search.
func TestEntryLookupInLargeRequest(t *testing.T) {
	f := tabletest.NewFixture(2)
	f.MustApply(t, f.AcquireX(1, "", "0"), lockcmd.Granted)
	f.MustApply(t, f.AcquireX(1, "", "10a"), lockcmd.Granted)
	all := f.AcquireX(2, "", "0")
	for i := range 40 {
		all.Claims = append(all.Claims, lockcmd.Claim{Name: fmt.Sprint(i+1, "/a"), Mode: lockcmd.X})
	}
	f.MustApply(t, all, lockcmd.Queued)
	ns := f.State().Session(2).NS
	r := ns.Order.First
	for i := range r.Entries {
		if qe := &r.Entries[i]; r.EntryAt(qe.Lock) != qe {
			t.Errorf("entry for %s not found", qe.Lock.Name)
		}
	}
	if r.EntryAt(ns.Find("10a")) != nil {
		t.Error("found an entry on a lock that the request does not claim")
	}
}

// HF-8.6: if the previous entry has the wanted mode, the lookup takes one step.
func TestFindNeighborsStopsAtAdjacentEntry(t *testing.T) {
	f := tabletest.NewFixture(1)
	f.MustApply(t, f.AcquireX(1, "holder", "a"), lockcmd.Granted)
	for i, mode := range []lockcmd.Mode{lockcmd.S, lockcmd.S, lockcmd.S, lockcmd.X, lockcmd.X, lockcmd.X, lockcmd.S, lockcmd.S, lockcmd.S} {
		f.MustApply(t, f.AcquireIn(mode, 1, fmt.Sprint(i), "a"), lockcmd.Queued)
	}
	l := f.State().Session(1).NS.Find("a")
	qe := l.FirstOf[lockcmd.X]
	qe.Next.Next, l.FirstOf[lockcmd.S].NextInMode, l.LastOf[lockcmd.S].PrevInMode = nil, nil, nil // a second step would panic
	if ahead, behind := qe.FindNeighborsInMode(lockcmd.S); ahead != qe.Prev || behind != qe.Prev.NextInMode {
		t.Errorf("wrong neighbors: %v and %v", ahead, behind)
	}
}
