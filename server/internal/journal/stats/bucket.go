package stats

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// row is the activity of one scope during one interval.
type row struct {
	key  string // "" for the cluster, "namespace", or "namespace/name"
	data string // the encoded tally

	weight, requests uint64     // copied from the tally, for ranking
	own              contention // of the requests for exactly this name

	partial        bool // the tally may lack events
	lossy          bool // a child without a row may have had events
	lostContention bool // a descendant's contention may be missing
}

// contention ranks the most contended locks.
type contention struct{ wait, requests uint64 }

func (c *contention) add(d contention) { c.wait, c.requests = c.wait+d.wait, c.requests+d.requests }

func (c contention) compare(d contention) int {
	return cmp.Or(cmp.Compare(c.wait, d.wait), cmp.Compare(c.requests, d.requests))
}

func (r row) namespace() string {
	namespace, _, _ := strings.Cut(r.key, "/")
	return namespace
}

func (r row) size() int {
	const overhead = 88
	return overhead + len(r.key) + len(r.data)
}

func join(key, name string) string {
	if key == "" || name == "" {
		return key + name
	}
	return key + "/" + name
}

// bucket is the activity of one interval. It is immutable once it is part of an archive.
type bucket struct {
	start           time.Time
	rows            []row // sorted by key; includes the root and the ancestors of every row
	holds, blockers []Holder
	droppedHold     lockcmd.Millis // no hold that is missing for lack of room was longer
}

func (b *bucket) sortRows() *bucket {
	slices.SortFunc(b.rows, func(x, y row) int { return strings.Compare(x.key, y.key) })
	return b
}

func (b *bucket) search(key string) (int, bool) {
	return slices.BinarySearchFunc(b.rows, key, func(r row, key string) int { return strings.Compare(r.key, key) })
}

// nearest returns the row of key or else of its closest ancestor. In the second case, the scope
// certainly had no events unless that row is lossy.
func (b *bucket) nearest(key string) (r *row, found bool) {
	for k := key; ; k = lockcmd.ParentOf(k) {
		if i, ok := b.search(k); ok {
			return &b.rows[i], k == key
		}
	}
}

// descendants returns the rows below key.
func (b *bucket) descendants(key string) []row {
	if key == "" {
		return b.rows[1:]
	}
	from, _ := b.search(key + "/")
	to, _ := b.search(key + "0") // '0' follows '/'
	return b.rows[from:to]
}

// merge returns the sum of two buckets.
func merge(a, b *bucket) *bucket {
	out := &bucket{rows: make([]row, 0, len(a.rows)+len(b.rows)), droppedHold: max(a.droppedHold, b.droppedHold)}
	for _, r := range a.rows {
		out.rows = append(out.rows, r.plus(b.nearest(r.key)))
	}
	for _, r := range b.rows {
		if other, found := a.nearest(r.key); !found {
			out.rows = append(out.rows, r.plus(other, false))
		}
	}
	holds, blockers := holderSet{}, holderSet{}
	for _, from := range []*bucket{a, b} {
		holds.addHolds(from.holds...)
		blockers.addBlockers(from.blockers...)
	}
	out.holds, out.blockers = holds.list(), blockers.list()
	return out
}

// plus adds a result of nearest.
func (r row) plus(other *row, found bool) row {
	r.lossy, r.lostContention = r.lossy || other.lossy, r.lostContention || other.lostContention
	if !found {
		r.partial = r.partial || other.lossy
		return r
	}
	var sum tally
	sum.merge(r.data)
	sum.merge(other.data)
	r.data, r.weight, r.requests, r.partial = sum.encode(), sum.weight(), sum.counts[Requests], r.partial || other.partial
	r.own.add(other.own)
	return r
}

// pruned returns a copy that fits the budgets of a tier. The rows of b need not be sorted.
func (b *bucket) pruned(t tier) *bucket {
	// A scope sorts before its descendants, so those that remain keep their ancestors.
	rows, dropped := fit(b.rows, t.rowBytes, func(x, y row) int {
		return cmp.Or(cmp.Compare(y.weight, x.weight), strings.Compare(x.key, y.key))
	})
	out := (&bucket{rows: rows, droppedHold: b.droppedHold}).sortRows()
	for _, r := range dropped {
		ancestor, _ := out.nearest(r.key)
		ancestor.lossy = true
		ancestor.lostContention = ancestor.lostContention || r.lostContention || r.own != contention{}
	}
	if t.holderBytes > 0 {
		var droppedHolds []Holder
		out.holds, droppedHolds = fit(b.holds, t.holderBytes, longestFirst)
		for _, h := range droppedHolds {
			out.droppedHold = max(out.droppedHold, h.Held)
		}
		out.blockers, _ = fit(b.blockers, t.holderBytes, worstFirst)
	}
	return out
}

type entry interface {
	namespace() string
	size() int
}

// fit keeps the first entries in the given order that fit a budget in bytes, and at least one. The
// namespaces are served round-robin, so that a busy one does not displace the others.
func fit[E entry](entries []E, budget int, order func(a, b E) int) (kept, dropped []E) {
	type ranked struct{ index, overall, inNamespace int }
	ranks := make([]ranked, len(entries))
	for i := range ranks {
		ranks[i].index = i
	}
	slices.SortFunc(ranks, func(a, b ranked) int { return order(entries[a.index], entries[b.index]) })
	seen := map[string]int{}
	for i := range ranks {
		namespace := entries[ranks[i].index].namespace()
		ranks[i].overall, ranks[i].inNamespace = i, seen[namespace]
		seen[namespace]++
	}
	slices.SortFunc(ranks, func(a, b ranked) int { return cmp.Or(a.inNamespace-b.inNamespace, a.overall-b.overall) })
	sorted, n := make([]E, len(entries)), 0
	for i, r := range ranks {
		sorted[i] = entries[r.index]
		budget -= sorted[i].size()
		if budget >= 0 || i == 0 {
			n++
		}
	}
	return append([]E(nil), sorted[:n]...), sorted[n:]
}
