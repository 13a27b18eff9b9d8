package locktable

import (
	"cmp"
	"encoding/binary"
	"iter"
	"slices"
	"sort"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/slab"
)

// nameIndex lists the locks of a namespace in name order.
//
// Listing is rare, and a fully sorted tree would dominate the cost of acquire and release. The
// index is therefore only partly sorted: each bucket covers a range of names and is unordered
// inside, and a reader sorts a copy of the buckets it visits. A lock stores its slot, so removal
// needs no search.
//
// Most locks are short-lived. New locks go into an unordered array of recent locks and move to a
// bucket only when that array is full.
type nameIndex struct {
	locks *slab.Slab[lockRef, lock]
	size  int

	recent    []lockRef // 0 marks a free slot
	freeSlots []nameSlot
	evictPos  int // next slot of recent to evict

	ranges      []nameRange     // sorted; the first starts at ""
	buckets     [][]lockRef     // by bucket ID
	freeBuckets []uint32        // unused bucket IDs
	bounds      strings.Builder // arena for nameRange.from
}

// nameRange assigns a bucket to the names between from and the start of the next range.
type nameRange struct {
	from   string
	bucket uint32
}

const (
	maxRecentLocks = 4096
	evictionBatch  = 32  // must divide maxRecentLocks
	maxBucketSize  = 512 // a bucket is split when it reaches this size
	minBucketSize  = 64  // a smaller bucket is merged into its neighbor
)

// nameSlot is a lock's position in the index. Values below maxRecentLocks refer to the recent
// array, and larger values encode a bucket and an offset.
type nameSlot uint32

func bucketSlot(bucketID uint32, pos int) nameSlot {
	return maxRecentLocks + nameSlot(bucketID)*maxBucketSize + nameSlot(pos)
}

func (s nameSlot) isRecent() bool { return s < maxRecentLocks }
func (s nameSlot) bucket() uint32 { return uint32(s-maxRecentLocks) / maxBucketSize }
func (s nameSlot) offset() int    { return int((s - maxRecentLocks) % maxBucketSize) }

func (x *nameIndex) len() int { return x.size }

func (x *nameIndex) add(l *lock) {
	x.size++
	if len(x.freeSlots) == 0 {
		x.freeRecentSlots()
	}
	last := len(x.freeSlots) - 1
	l.slot, x.freeSlots = x.freeSlots[last], x.freeSlots[:last]
	x.recent[l.slot] = l.self
}

// freeRecentSlots grows the recent array or, if it is full, moves a batch of its locks to buckets.
func (x *nameIndex) freeRecentSlots() {
	if len(x.recent) < maxRecentLocks {
		x.freeSlots, x.recent = append(x.freeSlots, nameSlot(len(x.recent))), append(x.recent, 0)
		return
	}
	old := x.recent[x.evictPos : x.evictPos+evictionBatch]
	x.addToBuckets(old)
	for i := range old {
		old[i], x.freeSlots = 0, append(x.freeSlots, nameSlot(x.evictPos+i))
	}
	x.evictPos = (x.evictPos + len(old)) % maxRecentLocks
}

// bulkLoad fills an empty index during a restore. It leaves buckets about three quarters full.
func (x *nameIndex) bulkLoad(locks []keyed[lockRef]) {
	x.sort(locks, 0)
	for from := ""; len(locks) > 0; {
		n := len(locks)
		if n >= maxBucketSize {
			n = maxBucketSize * 3 / 4
		}
		x.fill(x.newBucket(len(x.ranges), from), locks[:n])
		x.size, locks = x.size+n, locks[n:]
		if len(locks) > 0 {
			from = x.locks.At(locks[0].value).name
		}
	}
}

func (x *nameIndex) remove(l *lock) {
	x.size--
	if l.slot.isRecent() {
		x.recent[l.slot] = 0
		x.freeSlots = append(x.freeSlots, l.slot)
		return
	}
	bucket := x.buckets[l.slot.bucket()]
	remaining := len(bucket) - 1
	bucket[l.slot.offset()], x.locks.At(bucket[remaining]).slot = bucket[remaining], l.slot
	x.buckets[l.slot.bucket()] = bucket[:remaining]
	if remaining < minBucketSize && len(x.ranges) > 1 {
		x.merge(x.rangeOf(l.name))
	}
}

// rangeOf returns the index of the range that contains name.
func (x *nameIndex) rangeOf(name string) int {
	return sort.Search(len(x.ranges)-1, func(i int) bool { return name < x.ranges[i+1].from })
}

// addToBuckets inserts locks into their buckets and splits the buckets that become full.
func (x *nameIndex) addToBuckets(locks []lockRef) {
	if len(x.ranges) == 0 {
		x.newBucket(0, "")
	}
	for _, n := range locks {
		at := x.rangeOf(x.locks.At(n).name)
		bucketID := x.ranges[at].bucket
		x.put(bucketID, n)
		if len(x.buckets[bucketID]) == maxBucketSize {
			x.split(at)
		}
	}
}

func (x *nameIndex) put(bucketID uint32, n lockRef) {
	x.locks.At(n).slot = bucketSlot(bucketID, len(x.buckets[bucketID]))
	x.buckets[bucketID] = append(x.buckets[bucketID], n)
}

// fill replaces the contents of a bucket.
func (x *nameIndex) fill(bucketID uint32, locks []keyed[lockRef]) {
	x.buckets[bucketID] = slices.Grow(x.buckets[bucketID][:0], len(locks))
	for _, l := range locks {
		x.put(bucketID, l.value)
	}
}

// newBucket creates an empty bucket and inserts its range at index at.
func (x *nameIndex) newBucket(at int, from string) (bucketID uint32) {
	if last := len(x.freeBuckets) - 1; last >= 0 {
		bucketID, x.freeBuckets = x.freeBuckets[last], x.freeBuckets[:last]
	} else {
		bucketID, x.buckets = uint32(len(x.buckets)), append(x.buckets, nil)
	}
	x.ranges = slices.Insert(x.ranges, at, nameRange{x.internBound(from), bucketID})
	return bucketID
}

// internBound copies a range boundary into an arena, which improves the locality of the binary
// search in rangeOf.
func (x *nameIndex) internBound(name string) string {
	const chunkSize = 4 << 10
	if x.bounds.Cap()-x.bounds.Len() < len(name) {
		x.bounds.Reset()
		x.bounds.Grow(chunkSize)
	}
	x.bounds.WriteString(name)
	return x.bounds.String()[x.bounds.Len()-len(name):]
}

// split divides a range at its median name.
func (x *nameIndex) split(at int) {
	var buf [maxBucketSize]keyed[lockRef]
	locks := x.sortedBucket(buf[:0], x.ranges[at])
	lower, upper := locks[:len(locks)/2], locks[len(locks)/2:]
	x.fill(x.ranges[at].bucket, lower)
	x.fill(x.newBucket(at+1, x.locks.At(upper[0].value).name), upper)
}

// merge removes a range and moves its locks to the preceding range, or to the following one if it
// is the first.
func (x *nameIndex) merge(at int) {
	bucketID := x.ranges[at].bucket
	locks := x.buckets[bucketID]
	x.buckets[bucketID], x.freeBuckets = nil, append(x.freeBuckets, bucketID)
	x.ranges = slices.Delete(x.ranges, at, at+1)
	x.ranges[0].from = ""
	x.addToBuckets(locks)
}

// sortedBucket returns a sorted copy of a range's bucket. buf must be empty.
func (x *nameIndex) sortedBucket(buf []keyed[lockRef], r nameRange) []keyed[lockRef] {
	for _, n := range x.buckets[r.bucket] {
		buf = append(buf, keyed[lockRef]{value: n})
	}
	x.sort(buf, 0)
	return buf
}

// sort orders locks whose names share their first pos bytes. It sorts by the next eight bytes and
// recurses on ties, so comparisons do not dereference the names.
func (x *nameIndex) sort(locks []keyed[lockRef], pos int) {
	for i := range locks {
		locks[i].key = prefixKey(x.locks.At(locks[i].value).name[pos:])
	}
	for same := range groupByKey(locks) {
		switch {
		case len(same) == 1:
		case byte(same[0].key) != 0: // all tied names have these eight bytes
			x.sort(same, pos+8)
		default: // names with NUL bytes are invalid, but must not cause a panic
			slices.SortFunc(same, func(a, b keyed[lockRef]) int {
				return strings.Compare(x.locks.At(a.value).name, x.locks.At(b.value).name)
			})
		}
	}
}

// prefixKey returns the first eight bytes of text as a big-endian integer, padded with zeros.
func prefixKey(text string) uint64 {
	if len(text) >= 8 {
		return binary.BigEndian.Uint64([]byte(text[:8]))
	}
	var padded [8]byte
	copy(padded[:], text)
	return binary.BigEndian.Uint64(padded[:])
}

// ascend yields locks in name order, starting at name. It may omit locks outside the subtree of
// prefix. It does not modify the index, so concurrent readers are safe.
func (x *nameIndex) ascend(name, prefix string) iter.Seq[*lock] {
	return func(yield func(*lock) bool) {
		var recent []keyed[lockRef]
		for _, n := range x.recent {
			if n == 0 {
				continue
			}
			if l := x.locks.At(n); l.name >= name && lockname.InSubtree(l.name, prefix) {
				recent = append(recent, keyed[lockRef]{value: l.self})
			}
		}
		x.sort(recent, 0)
		for l := range x.ascendBuckets(name) {
			for ; len(recent) > 0 && x.locks.At(recent[0].value).name < l.name; recent = recent[1:] {
				if !yield(x.locks.At(recent[0].value)) {
					return
				}
			}
			if !yield(l) {
				return
			}
		}
		for _, f := range recent {
			if !yield(x.locks.At(f.value)) {
				return
			}
		}
	}
}

// ascendBuckets is ascend without the recent locks.
func (x *nameIndex) ascendBuckets(name string) iter.Seq[*lock] {
	return func(yield func(*lock) bool) {
		var buf [maxBucketSize]keyed[lockRef]
		for _, r := range x.ranges[x.rangeOf(name):] {
			for _, k := range x.sortedBucket(buf[:0], r) {
				if l := x.locks.At(k.value); l.name >= name && !yield(l) {
					return
				}
			}
		}
	}
}

// keyed is a value with a precomputed sort key.
type keyed[V any] struct {
	key   uint64
	value V
}

// groupByKey sorts all in place and yields each run of equal keys.
func groupByKey[V any](all []keyed[V]) iter.Seq[[]keyed[V]] {
	sortByKey(all)
	return func(yield func([]keyed[V]) bool) {
		for rest := all; len(rest) > 0; {
			same := 1
			for same < len(rest) && rest[same].key == rest[0].key {
				same++
			}
			if !yield(rest[:same]) {
				return
			}
			rest = rest[same:]
		}
	}
}

func sortByKey[V any](all []keyed[V]) {
	slices.SortFunc(all, func(a, b keyed[V]) int { return cmp.Compare(a.key, b.key) })
}
