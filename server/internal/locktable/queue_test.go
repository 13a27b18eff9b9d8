package locktable

import (
	"fmt"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// With more than eight entries, entryAt uses binary search.
func TestEntryLookupInLargeRequest(t *testing.T) {
	f := newFixture(2)
	f.mustApply(t, f.acquireX(1, "", "0"), lockcmd.Granted)
	f.mustApply(t, f.acquireX(1, "", "10a"), lockcmd.Granted)
	all := f.acquireX(2, "", "0")
	for i := range 40 {
		all.Claims = append(all.Claims, lockcmd.Claim{Name: fmt.Sprint(i+1, "/a"), Mode: lockcmd.X})
	}
	f.mustApply(t, all, lockcmd.Queued)
	ns := f.session(2).ns
	r := ns.order.First
	for i := range r.entries {
		if qe := &r.entries[i]; r.entryAt(qe.lock) != qe {
			t.Errorf("entry for %s not found", qe.lock.name)
		}
	}
	if r.entryAt(ns.find("10a")) != nil {
		t.Error("found an entry on a lock that the request does not claim")
	}
}

// HF-8.6: if the previous entry has the wanted mode, the lookup takes one step.
func TestFindNeighborsStopsAtAdjacentEntry(t *testing.T) {
	f := newFixture(1)
	f.mustApply(t, f.acquireX(1, "holder", "a"), lockcmd.Granted)
	for i, mode := range []lockcmd.Mode{lockcmd.S, lockcmd.S, lockcmd.S, lockcmd.X, lockcmd.X, lockcmd.X, lockcmd.S, lockcmd.S, lockcmd.S} {
		f.mustApply(t, f.acquireIn(mode, 1, fmt.Sprint(i), "a"), lockcmd.Queued)
	}
	l := f.session(1).ns.find("a")
	qe := l.firstOf[lockcmd.X]
	qe.next.next, l.firstOf[lockcmd.S].nextInMode, l.lastOf[lockcmd.S].prevInMode = nil, nil, nil // a second step would panic
	if ahead, behind := qe.findNeighborsInMode(lockcmd.S); ahead != qe.prev || behind != qe.prev.nextInMode {
		t.Errorf("wrong neighbors: %v and %v", ahead, behind)
	}
}
