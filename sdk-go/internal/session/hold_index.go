package session

import (
	"container/heap"
	"slices"
)

// A session, and even a single owner, may have 100,000 holds. The two indexes in this file keep
// acquires and deadline checks from scanning them all.

// maxUnindexedHolds is the number of holds that are searched linearly. Most owners have a single,
// short-lived hold, for which a map would be wasteful.
const maxUnindexedHolds = 8

// holdIndex finds the holds of one owner by lock name.
type holdIndex struct {
	unindexed []*hold
	inline    [1]*hold                      // initial backing array of unindexed
	byName    map[string]map[*hold]struct{} // all other holds, under each of their original names
}

func (idx *holdIndex) add(h *hold) {
	if idx.unindexed == nil {
		idx.unindexed = idx.inline[:0]
	}
	if len(idx.unindexed) < maxUnindexedHolds {
		idx.unindexed = append(idx.unindexed, h)
		return
	}
	if idx.byName == nil {
		idx.byName = make(map[string]map[*hold]struct{})
	}
	h.indexed = h.claims // a grant can drop names but never gains any (HF-5.2)
	for _, c := range h.indexed {
		if idx.byName[c.Name] == nil {
			idx.byName[c.Name] = make(map[*hold]struct{})
		}
		idx.byName[c.Name][h] = struct{}{}
	}
}

func (idx *holdIndex) remove(h *hold) {
	if i := slices.Index(idx.unindexed, h); i >= 0 {
		idx.unindexed = slices.Delete(idx.unindexed, i, i+1)
	}
	for _, c := range h.indexed {
		delete(idx.byName[c.Name], h)
		if len(idx.byName[c.Name]) == 0 {
			delete(idx.byName, c.Name)
		}
	}
}

func (idx *holdIndex) empty() bool { return len(idx.unindexed) == 0 && len(idx.byName) == 0 }

// candidates appends to dst a small superset of the holds that cover claims.
func (idx *holdIndex) candidates(dst []*hold, claims []Claim) []*hold {
	rarest := idx.byName[claims[0].Name]
	for _, c := range claims[1:] {
		if holds := idx.byName[c.Name]; len(holds) < len(rarest) {
			rarest = holds
		}
	}
	dst = append(dst, idx.unindexed...)
	for h := range rarest {
		dst = append(dst, h)
	}
	return dst
}

// deadlineHeap is a min-heap of the holds that have a lease or a maximum hold time, ordered by
// deadline.
type deadlineHeap []*hold

// put inserts h, or repositions it after its deadline has changed.
func (t *deadlineHeap) put(h *hold) {
	if h.heapPos == 0 {
		heap.Push(t, h)
	} else {
		heap.Fix(t, int(h.heapPos)-1)
	}
}

func (t *deadlineHeap) remove(h *hold) {
	if h.heapPos > 0 {
		heap.Remove(t, int(h.heapPos)-1)
	}
}

func (t *deadlineHeap) Len() int { return len(*t) }
func (t *deadlineHeap) Less(i, j int) bool {
	return (*t)[i].deadlineLocked() < (*t)[j].deadlineLocked()
}

func (t *deadlineHeap) Swap(i, j int) {
	all := *t
	all[i], all[j] = all[j], all[i]
	all[i].heapPos, all[j].heapPos = int32(i+1), int32(j+1)
}

func (t *deadlineHeap) Push(x any) {
	h, _ := x.(*hold)
	*t = append(*t, h)
	h.heapPos = int32(len(*t))
}

func (t *deadlineHeap) Pop() any {
	last := len(*t) - 1
	h := (*t)[last]
	*t, h.heapPos = slices.Delete(*t, last, last+1), 0
	return h
}
