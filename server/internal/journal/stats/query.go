package stats

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// maxWaiterClaims bounds the time for which a query examines waiters, and thus blocks the lock table.
const maxWaiterClaims = 8192

// Access is what a caller may read in the namespace of a query.
type Access interface {
	// Visible reports whether the caller may read a name and its descendants.
	Visible(name string) bool
	// Subtrees returns the roots of the disjoint visible subtrees at or below prefix.
	Subtrees(prefix string) []string
}

// Query selects statistics. All fields must be valid and have their defaults applied.
type Query struct {
	Namespace string // policy.Wildcard selects the cluster, and requires access to all of it
	Prefix    string
	Window    time.Duration
	Limit     int
	Series    bool
	Access    Access
}

// query is the state of one call of Report.
type query struct {
	Query
	period
	prefixes []string // the visible subtrees
	roots    []string // their keys

	// Copied from the lock table.
	holding              []Holder
	waits                []view.CurrentWait
	allHolding, allWaits bool
}

// Report answers a query at the given time. view must call its argument with the lock table.
func (r *Recorder) Report(now time.Time, request Query, view func(func(locktable.Table))) *Report {
	q := &query{Query: request, prefixes: request.Access.Subtrees(request.Prefix), allHolding: true, allWaits: true}
	// Reading the past first means that a wait or hold that ends meanwhile is not counted twice.
	q.period = r.period(now, q.Window, q.Namespace)
	total := Scope{Namespace: q.Namespace, Name: q.Prefix}
	for _, prefix := range q.prefixes {
		key := join(strings.TrimPrefix(q.Namespace, policy.Wildcard), prefix)
		q.roots = append(q.roots, key)
		view(func(t locktable.Table) { q.readTable(t, prefix, &total) })
	}
	total.Activity = q.activity(q.start, q.figures.buckets, q.roots...)

	out := &Report{Start: q.start, End: q.end, Truncated: q.truncated, Restricted: !q.Access.Visible(q.Prefix), Total: total}
	out.Children, out.ChildrenExact = q.children(out.Restricted)
	out.MostContended, out.MostContendedExact = q.mostContended()
	out.LongestHolders, out.LongestHoldersExact = q.longestHolders(total.Activity)
	if q.precedesArrival(q.start) {
		out.Arrival = q.arrival
		out.ChildrenExact, out.MostContendedExact, out.LongestHoldersExact = false, false, false
	}
	out.WorstBlockers = q.worstBlockers()
	if q.Series {
		out.Series = q.timeSeries(total.Activity)
	}
	view(out.addPresentState)
	return out
}

// addPresentState completes the entries of the top lists.
func (r *Report) addPresentState(t locktable.Table) {
	for _, list := range [][]Scope{r.Children, r.MostContended} {
		for i := range list {
			list[i].Holders, list[i].Waiters = view.Occupancy(t, list[i].Namespace, list[i].Name)
		}
	}
	for i := range r.WorstBlockers { // a grant may outlast the requests that gave up waiting for it
		if age, held := view.GrantAge(t, r.WorstBlockers[i].Grant); held {
			r.WorstBlockers[i].Holding, r.WorstBlockers[i].Held = true, age
		}
	}
}

func (q *query) readTable(t locktable.Table, prefix string, total *Scope) {
	holders, waiters := view.Occupancy(t, q.Namespace, prefix)
	total.Holders, total.Waiters = total.Holders+holders, total.Waiters+waiters
	allHolding := view.OldestGrants(t, q.Namespace, prefix, q.Limit, func(namespace string, g lockcmd.GrantHolder) {
		first := slices.IndexFunc(g.Claims, func(c lockcmd.Claim) bool { return lockname.InSubtree(c.Name, prefix) })
		h := newHolder(namespace, g.Claims[first].Name, g)
		h.Holding = true
		q.holding = append(q.holding, h)
	})
	waits, allWaits := view.CurrentWaits(t, q.Namespace, prefix, maxWaiterClaims/len(q.prefixes))
	q.waits, q.allHolding, q.allWaits = append(q.waits, waits...), q.allHolding && allHolding, q.allWaits && allWaits
}

// selects reports whether a lock is both under the prefix and visible.
func (q *query) selects(namespace, name string) bool {
	return q.inNamespace(namespace) && lockname.InSubtree(name, q.Prefix) && q.Access.Visible(name)
}

func (q *query) inNamespace(namespace string) bool {
	return q.Namespace == namespace || q.Namespace == policy.Wildcard
}

// precedesArrival reports whether another cluster may have served the namespace at or after a time (HF-19.4).
func (p *period) precedesArrival(t time.Time) bool { return !p.arrival.IsZero() && !t.After(p.arrival) }

// activity adds up disjoint scopes over the buckets of a period that begins at start.
func (p *period) activity(start time.Time, buckets []*bucket, keys ...string) Activity {
	var total tally
	exact := !p.precedesArrival(start)
	for _, b := range buckets {
		for _, key := range keys {
			if r, found := b.nearest(key); found {
				total.merge(r.data)
				exact = exact && !r.partial
			} else if r.lossy {
				exact = false
			}
		}
	}
	switch {
	case exact:
		return total.activity(Exact)
	case total.counts == [counterCount]uint64{}:
		return Activity{Accuracy: Untracked}
	}
	return total.activity(LowerBound)
}

// topScopes describes the scopes with the highest scores.
func topScopes[S any](q *query, scores map[string]S, compare func(a, b S) int) (top []Scope) {
	keys := slices.SortedFunc(maps.Keys(scores), func(a, b string) int {
		return cmp.Or(compare(scores[b], scores[a]), strings.Compare(a, b))
	})
	for _, key := range keys[:min(len(keys), q.Limit)] {
		namespace, name, _ := strings.Cut(key, "/")
		top = append(top, Scope{Namespace: namespace, Name: name, Activity: q.activity(q.start, q.figures.buckets, key)})
	}
	return top
}

func (q *query) children(restricted bool) (_ []Scope, exact bool) {
	requests := map[string]uint64{}
	exact = true
	for _, root := range q.roots {
		if restricted {
			activity := q.activity(q.start, q.figures.buckets, root)
			requests[root], exact = activity.Counts[Requests], exact && activity.Accuracy == Exact
			continue
		}
		for _, b := range q.figures.buckets {
			if r, _ := b.nearest(root); r.lossy {
				exact = false
			}
			for _, r := range b.descendants(root) {
				if r.requests > 0 && lockcmd.ParentOf(r.key) == root {
					requests[r.key] += r.requests
				}
			}
		}
	}
	return topScopes(q, requests, cmp.Compare), exact
}

func (q *query) mostContended() (_ []Scope, exact bool) {
	scores := map[string]contention{}
	add := func(key string, c contention) {
		if c != (contention{}) {
			c.add(scores[key])
			scores[key] = c
		}
	}
	exact = q.allWaits
	for _, b := range q.figures.buckets {
		for _, root := range q.roots {
			top, found := b.nearest(root)
			exact = exact && !top.lostContention
			if found {
				add(root, top.own)
			}
			for _, r := range b.descendants(root) {
				add(r.key, r.own)
				exact = exact && !r.lostContention
			}
		}
	}
	for _, w := range q.waits {
		for _, c := range w.Claims {
			if q.selects(w.Namespace, c.Name) {
				add(join(w.Namespace, c.Name), contention{wait: uint64(w.Waited)})
			}
		}
	}
	locks := topScopes(q, scores, contention.compare)
	for i, l := range locks {
		locks[i].Waited = duration(scores[join(l.Namespace, l.Name)].wait)
	}
	return locks, exact
}

func (q *query) longestHolders(total Activity) (top []Holder, exact bool) {
	ended, dropped := holderSet{}, lockcmd.Millis(0)
	for _, b := range q.figures.buckets {
		dropped = max(dropped, b.droppedHold)
		for _, h := range b.holds {
			if q.selects(h.Namespace, h.Name) {
				ended.addHolds(h)
			}
		}
	}
	if total.Accuracy == Exact && total.Counts[CachedGrants] == 0 { // a longer hold was that of another scope
		dropped = min(dropped, total.Hold.Max.Milliseconds())
	}
	top = append(ended.list(), q.holding...)
	slices.SortFunc(top, longestFirst)
	top = slices.CompactFunc(top, func(a, b Holder) bool { return a.Grant == b.Grant })
	top = q.redact(top[:min(len(top), q.Limit)])
	return top, q.allHolding && (dropped == 0 || len(top) == q.Limit && top[q.Limit-1].Held >= dropped)
}

func (q *query) worstBlockers() []Holder {
	all := holderSet{}
	add := func(h Holder) {
		related := lockname.InSubtree(h.Name, q.Prefix) || lockname.InSubtree(q.Prefix, h.Name)
		if q.inNamespace(h.Namespace) && related && q.Access.Visible(h.Name) {
			all.addBlockers(h)
		}
	}
	for _, b := range q.figures.buckets {
		for _, h := range b.blockers {
			add(h)
		}
	}
	for _, w := range q.waits {
		if w.Blocking != nil {
			h := newBlocker(w.Namespace, w.Blocking)
			h.Holding = true
			add(h)
		}
	}
	top := all.list()
	slices.SortFunc(top, worstFirst)
	return q.redact(top[:min(len(top), q.Limit)])
}

// redact clears the metadata of grants that may have a hidden claim (HF-15.8).
func (q *query) redact(holders []Holder) []Holder {
	for i := range holders {
		if !q.Access.Visible(holders[i].cover) {
			holders[i].Metadata = ""
		}
	}
	return holders
}

// timeSeries uses the finer resolution unless that has lost events which the total includes.
func (q *query) timeSeries(total Activity) []Interval {
	at := q.series
	if fine := q.activity(q.start, at.buckets, q.roots...); fine.Counts != total.Counts || fine.Accuracy != total.Accuracy {
		at = q.figures
	}
	var series []Interval
	for start := q.start; ; {
		end := start.Truncate(at.width).Add(at.width)
		if !end.Before(q.end) {
			return append(series, Interval{start, q.end, q.activity(start, at.buckets, q.roots...)})
		}
		rest := since(at.buckets, end)
		series = append(series, Interval{start, end, q.activity(start, at.buckets[:len(at.buckets)-len(rest)], q.roots...)})
		start, at.buckets = end, rest
	}
}
