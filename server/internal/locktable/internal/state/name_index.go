package state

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

// NameIndex lists the locks of a namespace in name order.
//
// Listing is rare, and a fully sorted tree would dominate the cost of acquire and release. The
// index is therefore only partly sorted: each bucket covers a range of names and is unordered
// inside, and a reader sorts a copy of the buckets it visits. A lock stores its slot, so removal
// needs no search.
//
// Most locks are short-lived. New locks go into an unordered array of recent locks and move to a
// bucket only when that array is full.
type NameIndex struct {
	Locks *slab.Slab[LockRef, Lock]
	size  int

	Recent    []LockRef // 0 marks a free slot
	freeSlots []NameSlot
	evictPos  int // next slot of recent to evict

	Ranges      []NameRange     // sorted; the first starts at ""
	Buckets     [][]LockRef     // by bucket ID
	FreeBuckets []uint32        // unused bucket IDs
	bounds      strings.Builder // arena for NameRange.From
}

// NameRange assigns a bucket to the names between from and the start of the next range.
type NameRange struct {
	From   string
	Bucket uint32
}

const (
	MaxRecentLocks = 4096
	evictionBatch  = 32  // must divide MaxRecentLocks
	MaxBucketSize  = 512 // a bucket is split when it reaches this size
	minBucketSize  = 64  // a smaller bucket is merged into its neighbor
)

// NameSlot is a lock's position in the index. Values below MaxRecentLocks refer to the recent
// array, and larger values encode a bucket and an offset.
type NameSlot uint32

func bucketSlot(bucketID uint32, pos int) NameSlot {
	return MaxRecentLocks + NameSlot(bucketID)*MaxBucketSize + NameSlot(pos)
}

func (s NameSlot) IsRecent() bool { return s < MaxRecentLocks }
func (s NameSlot) Bucket() uint32 { return uint32(s-MaxRecentLocks) / MaxBucketSize }
func (s NameSlot) Offset() int    { return int((s - MaxRecentLocks) % MaxBucketSize) }

func (x *NameIndex) Len() int { return x.size }

func (x *NameIndex) add(l *Lock) {
	x.size++
	if len(x.freeSlots) == 0 {
		x.freeRecentSlots()
	}
	last := len(x.freeSlots) - 1
	l.Slot, x.freeSlots = x.freeSlots[last], x.freeSlots[:last]
	x.Recent[l.Slot] = l.Self
}

// freeRecentSlots grows the recent array or, if it is full, moves a batch of its locks to buckets.
func (x *NameIndex) freeRecentSlots() {
	if len(x.Recent) < MaxRecentLocks {
		x.freeSlots, x.Recent = append(x.freeSlots, NameSlot(len(x.Recent))), append(x.Recent, 0)
		return
	}
	old := x.Recent[x.evictPos : x.evictPos+evictionBatch]
	x.addToBuckets(old)
	for i := range old {
		old[i], x.freeSlots = 0, append(x.freeSlots, NameSlot(x.evictPos+i))
	}
	x.evictPos = (x.evictPos + len(old)) % MaxRecentLocks
}

// BulkLoad fills an empty index during a restore. It leaves buckets about three quarters full.
func (x *NameIndex) BulkLoad(locks []Keyed[LockRef]) {
	x.Sort(locks, 0)
	for from := ""; len(locks) > 0; {
		n := len(locks)
		if n >= MaxBucketSize {
			n = MaxBucketSize * 3 / 4
		}
		x.fill(x.newBucket(len(x.Ranges), from), locks[:n])
		x.size, locks = x.size+n, locks[n:]
		if len(locks) > 0 {
			from = x.Locks.At(locks[0].Value).Name
		}
	}
}

func (x *NameIndex) remove(l *Lock) {
	x.size--
	if l.Slot.IsRecent() {
		x.Recent[l.Slot] = 0
		x.freeSlots = append(x.freeSlots, l.Slot)
		return
	}
	bucket := x.Buckets[l.Slot.Bucket()]
	remaining := len(bucket) - 1
	bucket[l.Slot.Offset()], x.Locks.At(bucket[remaining]).Slot = bucket[remaining], l.Slot
	x.Buckets[l.Slot.Bucket()] = bucket[:remaining]
	if remaining < minBucketSize && len(x.Ranges) > 1 {
		x.merge(x.RangeOf(l.Name))
	}
}

// RangeOf returns the index of the range that contains name.
func (x *NameIndex) RangeOf(name string) int {
	return sort.Search(len(x.Ranges)-1, func(i int) bool { return name < x.Ranges[i+1].From })
}

// addToBuckets inserts locks into their buckets and splits the buckets that become full.
func (x *NameIndex) addToBuckets(locks []LockRef) {
	if len(x.Ranges) == 0 {
		x.newBucket(0, "")
	}
	for _, n := range locks {
		at := x.RangeOf(x.Locks.At(n).Name)
		bucketID := x.Ranges[at].Bucket
		x.put(bucketID, n)
		if len(x.Buckets[bucketID]) == MaxBucketSize {
			x.split(at)
		}
	}
}

func (x *NameIndex) put(bucketID uint32, n LockRef) {
	x.Locks.At(n).Slot = bucketSlot(bucketID, len(x.Buckets[bucketID]))
	x.Buckets[bucketID] = append(x.Buckets[bucketID], n)
}

// fill replaces the contents of a bucket.
func (x *NameIndex) fill(bucketID uint32, locks []Keyed[LockRef]) {
	x.Buckets[bucketID] = slices.Grow(x.Buckets[bucketID][:0], len(locks))
	for _, l := range locks {
		x.put(bucketID, l.Value)
	}
}

// newBucket creates an empty bucket and inserts its range at index at.
func (x *NameIndex) newBucket(at int, from string) (bucketID uint32) {
	if last := len(x.FreeBuckets) - 1; last >= 0 {
		bucketID, x.FreeBuckets = x.FreeBuckets[last], x.FreeBuckets[:last]
	} else {
		bucketID, x.Buckets = uint32(len(x.Buckets)), append(x.Buckets, nil)
	}
	x.Ranges = slices.Insert(x.Ranges, at, NameRange{x.internBound(from), bucketID})
	return bucketID
}

// internBound copies a range boundary into an arena, which improves the locality of the binary
// search in RangeOf.
func (x *NameIndex) internBound(name string) string {
	const chunkSize = 4 << 10
	if x.bounds.Cap()-x.bounds.Len() < len(name) {
		x.bounds.Reset()
		x.bounds.Grow(chunkSize)
	}
	x.bounds.WriteString(name)
	return x.bounds.String()[x.bounds.Len()-len(name):]
}

// split divides a range at its median name.
func (x *NameIndex) split(at int) {
	var buf [MaxBucketSize]Keyed[LockRef]
	locks := x.sortedBucket(buf[:0], x.Ranges[at])
	lower, upper := locks[:len(locks)/2], locks[len(locks)/2:]
	x.fill(x.Ranges[at].Bucket, lower)
	x.fill(x.newBucket(at+1, x.Locks.At(upper[0].Value).Name), upper)
}

// merge removes a range and moves its locks to the preceding range, or to the following one if it
// is the first.
func (x *NameIndex) merge(at int) {
	bucketID := x.Ranges[at].Bucket
	locks := x.Buckets[bucketID]
	x.Buckets[bucketID], x.FreeBuckets = nil, append(x.FreeBuckets, bucketID)
	x.Ranges = slices.Delete(x.Ranges, at, at+1)
	x.Ranges[0].From = ""
	x.addToBuckets(locks)
}

// sortedBucket returns a sorted copy of a range's bucket. buf must be empty.
func (x *NameIndex) sortedBucket(buf []Keyed[LockRef], r NameRange) []Keyed[LockRef] {
	for _, n := range x.Buckets[r.Bucket] {
		buf = append(buf, Keyed[LockRef]{Value: n})
	}
	x.Sort(buf, 0)
	return buf
}

// Sort orders locks whose names share their first pos bytes. It sorts by the next eight bytes and
// recurses on ties, so comparisons do not dereference the names.
func (x *NameIndex) Sort(locks []Keyed[LockRef], pos int) {
	for i := range locks {
		locks[i].Key = prefixKey(x.Locks.At(locks[i].Value).Name[pos:])
	}
	for same := range GroupByKey(locks) {
		switch {
		case len(same) == 1:
		case byte(same[0].Key) != 0: // all tied names have these eight bytes
			x.Sort(same, pos+8)
		default: // names with NUL bytes are invalid, but must not cause a panic
			slices.SortFunc(same, func(a, b Keyed[LockRef]) int {
				return strings.Compare(x.Locks.At(a.Value).Name, x.Locks.At(b.Value).Name)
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

// Ascend yields locks in name order, starting at name. It may omit locks outside the subtree of
// prefix. It does not modify the index, so concurrent readers are safe.
func (x *NameIndex) Ascend(name, prefix string) iter.Seq[*Lock] {
	return func(yield func(*Lock) bool) {
		var recent []Keyed[LockRef]
		for _, n := range x.Recent {
			if n == 0 {
				continue
			}
			if l := x.Locks.At(n); l.Name >= name && lockname.InSubtree(l.Name, prefix) {
				recent = append(recent, Keyed[LockRef]{Value: l.Self})
			}
		}
		x.Sort(recent, 0)
		for l := range x.ascendBuckets(name) {
			for ; len(recent) > 0 && x.Locks.At(recent[0].Value).Name < l.Name; recent = recent[1:] {
				if !yield(x.Locks.At(recent[0].Value)) {
					return
				}
			}
			if !yield(l) {
				return
			}
		}
		for _, f := range recent {
			if !yield(x.Locks.At(f.Value)) {
				return
			}
		}
	}
}

// ascendBuckets is ascend without the recent locks.
func (x *NameIndex) ascendBuckets(name string) iter.Seq[*Lock] {
	return func(yield func(*Lock) bool) {
		var buf [MaxBucketSize]Keyed[LockRef]
		for _, r := range x.Ranges[x.RangeOf(name):] {
			for _, k := range x.sortedBucket(buf[:0], r) {
				if l := x.Locks.At(k.Value); l.Name >= name && !yield(l) {
					return
				}
			}
		}
	}
}

// Keyed is a value with a precomputed sort key.
type Keyed[V any] struct {
	Key   uint64
	Value V
}

// GroupByKey sorts all in place and yields each run of equal keys.
func GroupByKey[V any](all []Keyed[V]) iter.Seq[[]Keyed[V]] {
	SortByKey(all)
	return func(yield func([]Keyed[V]) bool) {
		for rest := all; len(rest) > 0; {
			same := 1
			for same < len(rest) && rest[same].Key == rest[0].Key {
				same++
			}
			if !yield(rest[:same]) {
				return
			}
			rest = rest[same:]
		}
	}
}

func SortByKey[V any](all []Keyed[V]) {
	slices.SortFunc(all, func(a, b Keyed[V]) int { return cmp.Compare(a.Key, b.Key) })
}
