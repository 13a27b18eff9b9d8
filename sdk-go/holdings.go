package holdfast

import (
	"container/heap"
	"slices"
)

// A session may have 100,000 grants, and one owner all of them. So an acquire looks only at those with one of its
// names, and a timer at the one that runs out first.

// fewMost is how many holds of an owner are found without an index: most owners have one, and not for long.
const fewMost = 8

// holdings are the holds of one owner.
type holdings struct {
	few    []*hold
	room   [1]*hold
	byName map[string]map[*hold]struct{} // the others, under each name that they began with
}

func (hs *holdings) add(h *hold) {
	if hs.few == nil {
		hs.few = hs.room[:0]
	}
	if len(hs.few) < fewMost {
		hs.few = append(hs.few, h)
		return
	}
	if hs.byName == nil {
		hs.byName = make(map[string]map[*hold]struct{})
	}
	h.indexed = h.claims // a grant may drop names, but gets no others (HF-5.2)
	for _, c := range h.indexed {
		if hs.byName[c.Name] == nil {
			hs.byName[c.Name] = make(map[*hold]struct{})
		}
		hs.byName[c.Name][h] = struct{}{}
	}
}

func (hs *holdings) remove(h *hold) {
	if i := slices.Index(hs.few, h); i >= 0 {
		hs.few = slices.Delete(hs.few, i, i+1)
	}
	for _, c := range h.indexed {
		if delete(hs.byName[c.Name], h); len(hs.byName[c.Name]) == 0 {
			delete(hs.byName, c.Name)
		}
	}
}

// candidates appends to room the holds that may cover the claims, and not many others.
func (hs *holdings) candidates(room []*hold, claims []Claim) []*hold {
	rarest := hs.byName[claims[0].Name]
	for _, c := range claims[1:] {
		if those := hs.byName[c.Name]; len(those) < len(rarest) {
			rarest = those
		}
	}
	room = append(room, hs.few...)
	for h := range rarest {
		room = append(room, h)
	}
	return room
}

// timedHolds are the holds that have deadlines of their own, as a heap: the first runs out first.
type timedHolds []*hold

// put adds a hold, or moves one whose deadlines have changed.
func (t *timedHolds) put(h *hold) {
	if h.place == 0 {
		heap.Push(t, h)
	} else {
		heap.Fix(t, int(h.place)-1)
	}
}

func (t *timedHolds) remove(h *hold) {
	if h.place > 0 {
		heap.Remove(t, int(h.place)-1)
	}
}

func (t *timedHolds) Len() int           { return len(*t) }
func (t *timedHolds) Less(i, j int) bool { return (*t)[i].runsOutLocked() < (*t)[j].runsOutLocked() }

func (t *timedHolds) Swap(i, j int) {
	all := *t
	all[i], all[j] = all[j], all[i]
	all[i].place, all[j].place = int32(i+1), int32(j+1)
}

func (t *timedHolds) Push(x any) {
	h, _ := x.(*hold)
	*t = append(*t, h)
	h.place = int32(len(*t))
}

func (t *timedHolds) Pop() any {
	last := len(*t) - 1
	h := (*t)[last]
	*t, h.place = slices.Delete(*t, last, last+1), 0
	return h
}
