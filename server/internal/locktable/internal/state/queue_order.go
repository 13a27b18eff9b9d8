package state

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// The wait order (HF-4.4) is one list of all waiters in a namespace. Each lock's queue is the
// subsequence of waiters that claim it, so two requests cannot be in opposite orders on two locks.
// Each waiter has an integer label that increases along the list, which makes comparing two
// positions a constant-time operation.
//
// A new request is inserted after the last waiter of equal or higher rank. To prevent starvation, a
// waiter that has been overtaken by Tuning.PassLimit conflicting requests is marked as starved
// and gets the highest rank (HF-4.6). For example, with a limit of 2, W at priority 0, and P1 to P3
// at priority 1:
//
//	P1 arrives   P1 W         the first overtake
//	P2 arrives   W P1 P2      the second overtake promotes W
//	P3 arrives   W P1 P2 P3
//
// The specification calls an overtake a "pass", and says that a starved waiter is at its pass limit.

const (
	labelGap  = 1 << 32
	labelStep = 1 << 16 // small, to leave room for more inserts of the same rank
)

// Rank returns a higher value for requests that go first: starved waiters, then pure conversions,
// then all others. The last two groups are ordered by priority (HF-4.4).
func (r *Request) Rank() int64 {
	const aboveAnyPriority = 1 << 32
	switch {
	case r.Starved:
		return 2 * aboveAnyPriority
	case r.PureConversion:
		return aboveAnyPriority + int64(r.Priority)
	}
	return int64(r.Priority)
}

// Outranks reports whether r stays ahead of other. Equal ranks are ordered by arrival.
func (r *Request) Outranks(other *Request) bool {
	return r.Rank() > other.Rank() || r.Rank() == other.Rank() && !other.Arrival.Before(r.Arrival)
}

// RankHint caches where a rank ends in the wait order, so that a high-priority request does not
// have to scan past all other waiters. A hint lasts for one batch, because it affects the step count.
type RankHint struct {
	rank int64
	at   *Request // all later waiters have a lower rank; nil means all waiters do
}

// maxRankHints bounds the hints of a namespace, which every change to its wait order updates.
const maxRankHints = 8

// currentHints returns the hints that this batch has made.
func (ns *Namespace) currentHints() []RankHint {
	if batch := ns.State.At.Entry; ns.rankHintsOf != batch {
		ns.RankHints, ns.rankHintsOf = nil, batch
	}
	return ns.RankHints
}

// Violates reports whether r's position contradicts the hint.
func (r *Request) Violates(m RankHint) bool {
	return r.Rank() >= m.rank && (m.at == nil || m.at.Label < r.Label)
}

// LastWithRank returns the last waiter with at least the given rank, or nil.
func (ns *Namespace) LastWithRank(rank int64) *Request {
	last := ns.Order.Last
	if last == nil {
		ns.RankHints = nil
	}
	if last == nil || last.Rank() >= rank {
		return last
	}
	i := slices.IndexFunc(ns.currentHints(), func(m RankHint) bool { return m.rank == rank })
	if i < 0 {
		ns.RankHints = ns.RankHints[:min(len(ns.RankHints), maxRankHints-1)]
		i, ns.RankHints = len(ns.RankHints), append(ns.RankHints, RankHint{rank, last})
	}
	m := &ns.RankHints[i]
	for m.at != nil && m.at.Rank() < rank {
		ns.State.Meter.Add(1)
		m.at = m.at.Order.Prev
	}
	return m.at
}

// InsertAfter inserts r into the wait order after at, or at the front if at is nil, and links its
// queue entries.
func (st *State) InsertAfter(r, at *Request) {
	order := &r.NS.Order
	order.InsertAfter(at, r)
	r.assignLabel()
	if review := r.NS.Review; r.unreviewed && (review == nil || r.Label < review.Label) {
		st.SetReviewCursor(r.NS, r)
	}
	for i, m := range r.NS.currentHints() {
		if r.Violates(m) {
			r.NS.RankHints[i].at = r
		}
	}
	st.updatePredecessor(r)
	if next := r.Order.Next; next != nil {
		st.updatePredecessor(next)
	}
	for i := range r.Entries {
		r.Entries[i].insert()
	}
}

// Dequeue removes r from the wait order and its queues. It does not wake other waiters.
func (st *State) Dequeue(r *Request) {
	next := r.Order.Next
	for i, m := range r.NS.currentHints() {
		if m.at == r {
			r.NS.RankHints[i].at = r.Order.Prev
		}
	}
	if r.NS.Sweep == r {
		r.NS.Sweep = next
	}
	r.unreviewed = r.Registered && r.NS.Review != nil && r.Label >= r.NS.Review.Label
	if r.NS.Review == r {
		st.SetReviewCursor(r.NS, next)
	}
	r.NS.Order.Remove(r)
	if next != nil {
		st.updatePredecessor(next)
	}
	for i := range r.Entries {
		r.Entries[i].remove()
	}
}

// updatePredecessor records r's position in the replicated state.
func (st *State) updatePredecessor(r *Request) {
	var ahead lockcmd.Index
	if r.Order.Prev != nil {
		ahead = r.Order.Prev.Arrival
	}
	if r.Predecessor != ahead {
		st.Store.Touch(r.Header())
		r.Predecessor = ahead
	}
}

// assignLabel gives r a label between those of its neighbors. If none is free, it spreads out the smallest
// run of n successors that spans more than n*n labels, which takes amortized logarithmic time (Dietz and
// Sleator). Labels differ between replicas, so this work is not counted in steps.
func (r *Request) assignLabel() {
	low := uint64(0)
	if prev := r.Order.Prev; prev != nil && prev.Label < 1<<63 {
		low = prev.Label
	} else if prev != nil { // start over before the labels overflow
		spreadLabels(r.NS.Order.First, nil, 0, labelGap)
		return
	}
	n, end := uint64(2), r.Order.Next
	if end != nil && end.Label-low > 1 {
		r.Label = low + min((end.Label-low)/2, labelStep)
		return
	}
	for end != nil && end.Label-low <= n*n {
		n, end = n+1, end.Order.Next
	}
	gap := uint64(labelGap)
	if end != nil {
		gap = (end.Label - low) / n
	}
	spreadLabels(r, end, low, gap)
}

// spreadLabels assigns evenly spaced labels above low to the waiters from first up to, but not including, end.
func spreadLabels(first, end *Request, low, gap uint64) {
	for r := first; r != end; r = r.Order.Next {
		low += gap
		r.Label = low
	}
}
