package stats

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/apache/datasketches-go/frequencies"
	"github.com/cespare/xxhash/v2"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Limits of the open bucket. The last cells are reserved for the names that matter most.
const (
	maxQuietChildren = 256  // of one scope, so that a flood of names leaves room for other prefixes
	maxQuietCells    = 768  // any name is admitted up to here
	maxShallowCells  = 1024 // namespaces and their first prefixes
	maxNotableCells  = 1280 // names with a notable event
	maxCells         = 1536 // heavy hitters

	reservedPrefixes = 16  // per namespace
	maxCarriedCells  = 256 // contended locks and their ancestors that the next bucket starts with

	maxLightBlockers = 256
	maxBlockers      = 512 // heavy hitters
)

// cell is a scope in the open bucket.
type cell struct {
	tally
	row       row              // data is empty if the tally has changed since it was encoded
	children  map[string]*cell // by segment
	lastEvent uint64           // makes an event with several names below this scope count once
	longest   Holder           // of this lock and its untracked descendants
}

// openBucket collects the events of the current interval in a tree of scopes.
type openBucket struct {
	start       time.Time
	cells       []*cell // the first is the root
	event       uint64  // number of the current event
	blockers    holderSet
	droppedHold lockcmd.Millis // as in bucket

	heavyNames, heavyBlockers heavyHitters
}

func newOpenBucket(start time.Time) *openBucket {
	return &openBucket{start: start, cells: []*cell{{}}, blockers: holderSet{}}
}

// next returns an empty bucket that already tracks the most contended locks of b. Their figures thus
// stay exact however many other names are used.
func (b *openBucket) next(start time.Time) *openBucket {
	next := newOpenBucket(start)
	contended := slices.DeleteFunc(slices.Clone(b.cells), func(c *cell) bool { return c.row.own == contention{} })
	slices.SortFunc(contended, func(x, y *cell) int { return y.row.own.compare(x.row.own) })
	for _, old := range contended {
		if len(next.cells) >= maxCarriedCells {
			break
		}
		c := next.cells[0]
		for segment := range strings.SplitSeq(old.row.key, "/") {
			if c.children[segment] == nil {
				next.newCell(c, segment)
			}
			c = c.children[segment]
		}
	}
	return next
}

func (b *openBucket) newCell(parent *cell, segment string) *cell {
	key := strings.Clone(join(parent.row.key, segment))
	// If the parent has turned a child away, it may have been this one.
	c := &cell{row: row{key: key, partial: parent.row.lossy, lossy: parent.row.lossy, lostContention: parent.row.lostContention}}
	if parent.children == nil {
		parent.children = map[string]*cell{}
	}
	parent.children[key[len(key)-len(segment):]] = c
	b.cells = append(b.cells, c)
	return c
}

func (b *openBucket) addRefusal(namespace string, claims []lockcmd.Claim) {
	b.event++
	for _, claim := range claims {
		b.add(namespace, claim.Name, &sample{counters: refusal})
	}
}

func (b *openBucket) addEvent(e *lockcmd.Event) {
	b.event++
	s := sample{counters: countersOf(e), wait: e.Waited, hold: e.Held}
	if e.Kind == lockcmd.EventDeadlock {
		for _, step := range e.Cycle {
			b.add(e.Namespace, step.Name, &s)
		}
		return
	}
	for _, claim := range e.Claims {
		s.queue = e.QueueLength
		if e.Blocking != nil && !lockname.InSubtree(claim.Name, e.Blocking.Name) {
			s.queue = min(s.queue, 1) // the queue is that of another claim
		}
		// A cached grant has had a long use only if its client has confirmed one, which clears the mark (HF-32.3).
		if c := b.add(e.Namespace, claim.Name, &s); e.Held > 0 && !e.Grant.Cached {
			b.addHold(c, claim.Name, e)
		}
	}
	if e.Blocking != nil && e.Blocking.Time > 0 {
		b.addBlocker(e.Namespace, e.Blocking)
	}
}

// add counts a sample in the scopes from the root to a lock. It returns the last one that is tracked.
func (b *openBucket) add(namespace, name string, s *sample) *cell {
	own := contention{wait: uint64(s.wait)}
	if s.counters.has(Contended) {
		own.requests = 1
	}
	c, segment, rest := b.cells[0], namespace, name
	for depth := 0; ; depth++ {
		if c.lastEvent != b.event {
			c.lastEvent = b.event
			c.add(s)
		}
		c.maxQueue, c.row.data = max(c.maxQueue, uint64(s.queue)), ""
		if segment == "" {
			c.row.own.add(own)
			return c
		}
		child := c.children[segment]
		if child == nil {
			if !b.hasCapacity(c, depth) && !b.admitsNotable(namespace, name, s) {
				c.row.lossy, c.row.lostContention = true, c.row.lostContention || own != contention{}
				return c
			}
			child = b.newCell(c, segment)
		}
		n := 0 // on short segments, a loop is much faster than strings.Cut
		for n < len(rest) && rest[n] != '/' {
			n++
		}
		c, segment, rest = child, rest[:n], rest[min(n+1, len(rest)):]
	}
}

// hasCapacity reports whether a scope at the given depth may get a child, whatever its activity.
func (b *openBucket) hasCapacity(parent *cell, depth int) bool {
	if depth == 0 || depth == 1 && len(parent.children) < reservedPrefixes {
		return len(b.cells) < maxShallowCells
	}
	return len(b.cells) < maxQuietCells && len(parent.children) < maxQuietChildren
}

func (b *openBucket) admitsNotable(namespace, name string, s *sample) bool {
	if s.counters&notable == 0 || len(b.cells) >= maxCells {
		return false
	}
	return len(b.cells) < maxNotableCells || b.heavyNames.add(holderKey{namespace, name, 0}, notableWeight+s.wait)
}

func (b *openBucket) addHold(c *cell, name string, e *lockcmd.Event) {
	if c.longest.Name != name || c.longest.Namespace != e.Namespace {
		b.droppedHold = max(b.droppedHold, min(e.Held, c.longest.Held))
	}
	if e.Held > c.longest.Held {
		c.longest = newHolder(e.Namespace, name, lockcmd.GrantHolder{
			Grant: e.Grant.ID, Claims: e.Claims, Principal: e.Principal, Session: e.Session,
			SessionMetadata: e.SessionMetadata, Owner: e.Owner, Metadata: e.Metadata, Held: e.Held, Cached: e.Grant.WasCached,
		})
	}
}

func (b *openBucket) addBlocker(namespace string, blocking *lockcmd.Blocking) {
	key, n := holderKey{namespace, blocking.Name, blocking.Holder.Session}, len(b.blockers)
	if n < maxLightBlockers || b.blockers[key] != nil || n < maxBlockers && b.heavyBlockers.add(key, blocking.Time) {
		b.blockers.addBlockers(newBlocker(namespace, blocking))
	}
}

// snapshot copies the bucket. The caller must sort the rows. Only the cells that have changed since
// the last call are encoded, so frequent queries do not multiply the work.
func (b *openBucket) snapshot() *bucket {
	out := &bucket{start: b.start, rows: make([]row, len(b.cells)), blockers: b.blockers.list(), droppedHold: b.droppedHold}
	for i, c := range b.cells {
		if c.row.data == "" {
			c.row.data, c.row.weight, c.row.requests = c.encode(), c.weight(), c.counts[Requests]
		}
		out.rows[i] = c.row
		if c.longest.Held > 0 {
			out.holds = append(out.holds, c.longest)
		}
	}
	return out
}

// heavyHitters finds the keys that stand out among those for which there was no room.
type heavyHitters struct {
	sketch *frequencies.LongsSketch
	events int64
}

// add counts a key, and reports whether it has at least 1/32 of the weight so far. Until there have
// been 64 events, the total is extrapolated, because every key would qualify.
func (h *heavyHitters) add(key holderKey, weight lockcmd.Millis) bool {
	const slots, share, minEvents = 512, 32, 64
	if h.sketch == nil {
		h.sketch = must(frequencies.NewLongsSketchWithMaxMapSize(slots))
	}
	item := int64((xxhash.Sum64String(key.namespace)*31 ^ xxhash.Sum64String(key.name)) + uint64(key.session))
	check(h.sketch.UpdateMany(item, weight))
	h.events++
	return must(h.sketch.GetLowerBound(item))*share >= h.sketch.GetStreamLength()*cmp.Or(minEvents/h.events, 1)
}
