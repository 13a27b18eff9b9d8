package locktable

import (
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Scans list the children of a name and search for substrings (HF-9.6). They use no index of their own,
// which Apply would have to maintain. Instead they filter the name index in short steps, between which
// Apply can run. A step takes a position, which is the first name to consider, and returns the next.

const (
	// maxScanWork ends a step. A name costs one unit, and one more for every 32 bytes.
	maxScanWork = 4096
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
func (t *Table) ScanChildren(namespace, parent string, roots []string, from string, limit int) (locks []LockSummary, next string) {
	ns, limit := t.namespaces[namespace], min(limit, maxScanResults)
	if ns == nil {
		return nil, ""
	}
	if !slices.Contains(roots, parent) {
		return ns.childrenToward(parent, roots, from, limit)
	}
	names := descendantsOf(parent)
	names.start = max(names.start, from)
	isChild := func(name string) bool { return len(childToward(parent, name)) == len(name) }
	return ns.scan(names, limit, isChild, func(position string) string {
		if isChild(position) {
			return position
		}
		return descendantsOf(childToward(parent, position)).end
	})
}

// childrenToward lists the children of parent that lead to a root that is in use.
func (ns *namespace) childrenToward(parent string, roots []string, from string, limit int) (locks []LockSummary, next string) {
	var children []string
	for _, root := range roots {
		if child := childToward(parent, root); child >= from && ns.find(root) != nil {
			children = append(children, child)
		}
	}
	slices.Sort(children)
	for _, child := range slices.Compact(children) {
		switch {
		case len(locks) == limit:
			return locks, child
		case slices.Contains(roots, child):
			locks = append(locks, ns.find(child).summary())
		default:
			locks = append(locks, LockSummary{Name: child, HasChildren: true, Restricted: true})
		}
	}
	return locks, ""
}

// ScanMatches is like ScanChildren for the names in roots that match.
func (t *Table) ScanMatches(
	namespace string, match func(name string) bool, roots []string, from string, limit int,
) (locks []LockSummary, next string) {
	ns := t.namespaces[namespace]
	if ns == nil {
		return nil, ""
	}
	spans := ns.spansOf(roots, from)
	if len(spans) == 0 {
		return nil, ""
	}
	locks, next = ns.scan(span{max(spans[0].start, from), spans[0].end}, min(limit, maxScanResults),
		match, func(position string) string { return position })
	if next == "" && len(spans) > 1 {
		next = spans[1].start
	}
	return locks, next
}

// spansOf returns the sorted parts of the subtrees that end after from. See rangeStarts.
func (ns *namespace) spansOf(roots []string, from string) (spans []span) {
	for _, start := range ns.rangeStarts(roots, "") {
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
func (ns *namespace) scan(names span, limit int, match func(string) bool, skip func(string) string) (locks []LockSummary, next string) {
	x, work := &ns.names, 0
	var found []keyed[lockRef]
	var candidates []candidate
	collect := func(refs []lockRef, within span) {
		for chunk := range slices.Chunk(refs, maxBucketSize) {
			candidates = x.load(candidates[:0], chunk)
			for _, c := range candidates {
				work += 1 + len(c.name)/32
				if within.contains(c.name) && match(c.name) {
					found = append(found, keyed[lockRef]{value: c.ref})
				}
			}
		}
	}
	for next = names.start; next < names.end && work < maxScanWork && len(found) <= limit; {
		var bucket []lockRef
		bucket, next = x.bucketAt(next)
		collect(bucket, names)
		if next < names.end {
			next = skip(next)
		}
	}
	collect(x.recent, span{names.start, min(next, names.end)})
	x.sort(found, 0)
	if len(found) > limit {
		found, next = found[:limit], x.locks.At(found[limit].value).name
	}
	for _, f := range found {
		locks = append(locks, x.locks.At(f.value).summary())
	}
	if next >= names.end {
		next = ""
	}
	return locks, next
}

type candidate struct {
	name     string
	ref      lockRef
	prefetch byte // never read; setting it brings the name into the cache
}

// load fetches names into an empty buffer. Cache misses dominate a scan, and the CPU can overlap them
// only in loops as short as these.
func (x *nameIndex) load(buf []candidate, refs []lockRef) []candidate {
	for _, n := range refs {
		if n != 0 {
			buf = append(buf, candidate{name: x.locks.At(n).name, ref: n})
		}
	}
	for i, c := range buf {
		buf[i].prefetch = c.name[0] ^ c.name[len(c.name)-1]
	}
	return buf
}

// bucketAt returns the bucket whose range contains name, and the end of that range.
func (x *nameIndex) bucketAt(name string) (bucket []lockRef, end string) {
	if len(x.ranges) == 0 {
		return nil, endOfNames
	}
	at, end := x.rangeOf(name), endOfNames
	if at+1 < len(x.ranges) {
		end = x.ranges[at+1].from
	}
	return x.buckets[x.ranges[at].bucket], end
}

// hasAny reports whether one of the names is in use.
func (x *nameIndex) hasAny(names span) bool {
	within := func(n lockRef) bool { return n != 0 && names.contains(x.locks.At(n).name) }
	for next := names.start; next < names.end; {
		var bucket []lockRef
		bucket, next = x.bucketAt(next)
		if slices.ContainsFunc(bucket, within) {
			return true
		}
	}
	return slices.ContainsFunc(x.recent, within)
}

func (l *lock) summary() LockSummary {
	s := LockSummary{Name: l.name, Holders: l.holders(), Waiters: l.queued, Semaphore: l.permitUsage()}
	if l.tombstones != nil {
		s.Tombstones = mapOf(l.tombstones).Len()
	}
	if t := l.ns.t; s.Holders > 0 {
		h := t.holds.At(l.firstHold())
		s.Oldest, s.Mode = new(t.holderView(h)), l.held.join().Join(h.mode)
		s.HasChildren = slices.ContainsFunc(s.Oldest.Grant.Claims, func(c lockcmd.Claim) bool { return descendantsOf(l.name).contains(c.Name) })
	}
	if !s.HasChildren && l.inflated() { // otherwise the oldest grant is the only user of the subtree
		s.HasChildren = l.ns.names.hasAny(descendantsOf(l.name))
	}
	return s
}
