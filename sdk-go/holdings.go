package holdfast

import (
	"container/heap"
	"slices"
)

// A session may have 100,000 grants, and one owner all of them. So an acquire looks only at those with one of its
// names, and a timer at the one that runs out first.

// maxUnindexedHolds is how many holds of an owner are found without an index: most owners have one, and not for long.
const maxUnindexedHolds = 8

// holdIndex are the holds of one owner.
type holdIndex struct {
	unindexed []*hold
	inline    [1]*hold
	byName    map[string]map[*hold]struct{} // the others, under each name that they began with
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
	h.indexed = h.claims // a grant may drop names, but gets no others (HF-5.2)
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
		if delete(idx.byName[c.Name], h); len(idx.byName[c.Name]) == 0 {
			delete(idx.byName, c.Name)
		}
	}
}

// candidates appends to room the holds that may cover the claims, and not many others.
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

// deadlineHeap are the holds that have deadlines of their own, as a heap: the first runs out first.
type deadlineHeap []*hold

// put adds a hold, or moves one whose deadlines have changed.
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
