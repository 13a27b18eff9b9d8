package view

import (
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Scans list the children of a name and search for substrings (HF-9.6). They use no index of their own,
// which Apply would have to maintain. Instead they filter the name index in short steps, between which
// Apply can run. A step takes a position, which is the first name to consider, and returns the next.

const (
	// MaxScanWork ends a step. A name costs one unit, and one more for every 32 bytes.
	MaxScanWork = 4096
	// maxScanResults limits the locks that one step returns.
	maxScanResults = 64
	// endOfNames sorts after every name, because names are UTF-8.
	endOfNames = "\xff"
)

// LockSummary describes a name and its subtree in constant space.
type LockSummary struct {
	Name        string
	HasChildren bool
	Restricted  bool         // only part of the subtree was selected; the remaining fields are zero
	Mode        lockcmd.Mode // the join of all holds
	Holders     int
	Waiters     int
	Tombstones  int
	Semaphore   PermitUsage
	Oldest      *HolderView // nil without holders
}

// span is the names from start up to, but excluding, end.
type span struct{ start, end string }

func (s span) contains(name string) bool { return s.start <= name && name < s.end }

// descendantsOf returns the names below name. The byte after '/' is '0'.
func descendantsOf(name string) span {
	if name == "" {
		return span{"", endOfNames}
	}
	return span{name + "/", name + "0"}
}

// childToward returns the child of parent that is name or an ancestor of it. name must be below parent.
func childToward(parent, name string) string {
	start := len(parent) + min(len(parent), 1)
	if i := strings.IndexByte(name[start:], '/'); i >= 0 {
		return name[:start+i]
	}
	return name
}

// ScanChildren is one step of listing the children of parent, or the top-level names if it is empty.
// It considers only the disjoint subtrees in roots, which must be at or below parent. It returns up to
// limit locks in name order, and the position of the next step, which is empty after the last.
func ScanChildren(t locktable.Table, namespace, parent string, roots []string, from string, limit int) (locks []LockSummary, next string) {
	ns, limit := locktable.StateOf(t).Namespaces[namespace], min(limit, maxScanResults)
	if ns == nil {
		return nil, ""
	}
	if !slices.Contains(roots, parent) {
		return childrenToward(ns, parent, roots, from, limit)
	}
	names := descendantsOf(parent)
	names.start = max(names.start, from)
	isChild := func(name string) bool { return len(childToward(parent, name)) == len(name) }
	return scan(ns, names, limit, isChild, func(position string) string {
		if isChild(position) {
			return position
		}
		return descendantsOf(childToward(parent, position)).end
	})
}

// childrenToward lists the children of parent that lead to a root that is in use.
func childrenToward(ns *state.Namespace, parent string, roots []string, from string, limit int) (locks []LockSummary, next string) {
	var children []string
	for _, root := range roots {
		if child := childToward(parent, root); child >= from && ns.Find(root) != nil {
			children = append(children, child)
		}
	}
	slices.Sort(children)
	for _, child := range slices.Compact(children) {
		switch {
		case len(locks) == limit:
			return locks, child
		case slices.Contains(roots, child):
			locks = append(locks, summary(ns.Find(child)))
		default:
			locks = append(locks, LockSummary{Name: child, HasChildren: true, Restricted: true})
		}
	}
	return locks, ""
}

// ScanMatches is like ScanChildren for the names in roots that match.
func ScanMatches(t locktable.Table,
	namespace string, match func(name string) bool, roots []string, from string, limit int,
) (locks []LockSummary, next string) {
	ns := locktable.StateOf(t).Namespaces[namespace]
	if ns == nil {
		return nil, ""
	}
	spans := spansOf(ns, roots, from)
	if len(spans) == 0 {
		return nil, ""
	}
	locks, next = scan(ns, span{max(spans[0].start, from), spans[0].end}, min(limit, maxScanResults),
		match, func(position string) string { return position })
	if next == "" && len(spans) > 1 {
		next = spans[1].start
	}
	return locks, next
}

// spansOf returns the sorted parts of the subtrees that end after from. See rangeStarts.
func spansOf(ns *state.Namespace, roots []string, from string) (spans []span) {
	for _, start := range rangeStarts(ns, roots, "") {
		names := span{start, start + "\x00"}
		if root, below := strings.CutSuffix(start, "/"); below || start == "" {
			names = descendantsOf(root)
		}
		if from < names.end {
			spans = append(spans, names)
		}
	}
	return spans
}

// scan performs one step. It reads whole buckets, and then the recent locks among the names that those
// cover. Only matches are sorted. skip may advance a position over names that cannot match.
func scan(ns *state.Namespace, names span, limit int, match func(string) bool, skip func(string) string) (locks []LockSummary, next string) {
	x, work := &ns.Names, 0
	var found []state.Keyed[state.LockRef]
	var candidates []candidate
	collect := func(refs []state.LockRef, within span) {
		for chunk := range slices.Chunk(refs, state.MaxBucketSize) {
			candidates = load(x, candidates[:0], chunk)
			for _, c := range candidates {
				work += 1 + len(c.name)/32
				if within.contains(c.name) && match(c.name) {
					found = append(found, state.Keyed[state.LockRef]{Value: c.ref})
				}
			}
		}
	}
	for next = names.start; next < names.end && work < MaxScanWork && len(found) <= limit; {
		var bucket []state.LockRef
		bucket, next = bucketAt(x, next)
		collect(bucket, names)
		if next < names.end {
			next = skip(next)
		}
	}
	collect(x.Recent, span{names.start, min(next, names.end)})
	x.Sort(found, 0)
	if len(found) > limit {
		found, next = found[:limit], x.Locks.At(found[limit].Value).Name
	}
	for _, f := range found {
		locks = append(locks, summary(x.Locks.At(f.Value)))
	}
	if next >= names.end {
		next = ""
	}
	return locks, next
}

type candidate struct {
	name     string
	ref      state.LockRef
	prefetch byte // never read; setting it brings the name into the cache
}

// load fetches names into an empty buffer. Cache misses dominate a scan, and the CPU can overlap them
// only in loops as short as these.
func load(x *state.NameIndex, buf []candidate, refs []state.LockRef) []candidate {
	for _, n := range refs {
		if n != 0 {
			buf = append(buf, candidate{name: x.Locks.At(n).Name, ref: n})
		}
	}
	for i, c := range buf {
		buf[i].prefetch = c.name[0] ^ c.name[len(c.name)-1]
	}
	return buf
}

// bucketAt returns the bucket whose range contains name, and the end of that range.
func bucketAt(x *state.NameIndex, name string) (bucket []state.LockRef, end string) {
	if len(x.Ranges) == 0 {
		return nil, endOfNames
	}
	at, end := x.RangeOf(name), endOfNames
	if at+1 < len(x.Ranges) {
		end = x.Ranges[at+1].From
	}
	return x.Buckets[x.Ranges[at].Bucket], end
}

// hasAny reports whether one of the names is in use.
func hasAny(x *state.NameIndex, names span) bool {
	within := func(n state.LockRef) bool { return n != 0 && names.contains(x.Locks.At(n).Name) }
	for next := names.start; next < names.end; {
		var bucket []state.LockRef
		bucket, next = bucketAt(x, next)
		if slices.ContainsFunc(bucket, within) {
			return true
		}
	}
	return slices.ContainsFunc(x.Recent, within)
}

func summary(l *state.Lock) LockSummary {
	s := LockSummary{Name: l.Name, Holders: l.Holders(), Waiters: l.Queued, Semaphore: permitUsage(l)}
	if l.Tombstones != nil {
		s.Tombstones = l.Tombstones.Len()
	}
	if st := l.NS.State; s.Holders > 0 {
		h := st.Holds.At(l.FirstHold())
		s.Oldest, s.Mode = new(holderView(st, h)), l.Held.Join().Join(h.Mode)
		s.HasChildren = slices.ContainsFunc(s.Oldest.Grant.Claims, func(c lockcmd.Claim) bool { return descendantsOf(l.Name).contains(c.Name) })
	}
	if !s.HasChildren && l.Inflated() { // otherwise the oldest grant is the only user of the subtree
		s.HasChildren = hasAny(&l.NS.Names, descendantsOf(l.Name))
	}
	return s
}
