package stats

import (
	"slices"
	"time"
)

// Limits of Query.Window (HF-19.2).
const (
	MinWindow     = 10 * time.Second // also the width of the open bucket
	DefaultWindow = 5 * time.Minute
	MaxWindow     = time.Hour
)

// tier is a resolution at which the past is kept.
type tier struct {
	width, span           time.Duration
	rowBytes, holderBytes int // budgets of each bucket; the second applies to each list of holders
}

// tiers take at most 9 MiB together.
var tiers = [...]tier{
	{MinWindow, time.Minute, 128 << 10, 32 << 10},
	{time.Minute, 15 * time.Minute, 128 << 10, 32 << 10},
	{5 * time.Minute, MaxWindow, 128 << 10, 32 << 10},
	// The rest give time series a finer resolution, but only for the heaviest scopes.
	{MinWindow, 16 * time.Minute, 12 << 10, 0},
	{time.Minute, MaxWindow + 5*time.Minute, 16 << 10, 0},
}

// tiersFor returns the tiers for the figures and for the time series of a window.
func tiersFor(window time.Duration) (figures, series int) {
	switch {
	case window <= tiers[0].span:
		return 0, 0
	case window <= tiers[1].span:
		return 1, 3
	}
	return 2, 4
}

// archive has the closed buckets of each tier, oldest first. It is immutable.
type archive [len(tiers)][]*bucket

// with returns an archive that also contains a newly closed bucket.
func (a archive) with(closed *bucket) archive {
	for i, t := range tiers {
		buckets := slices.Clone(since(a[i], closed.start.Add(-t.span).Truncate(t.width)))
		b, start := closed, closed.start.Truncate(t.width)
		if last := len(buckets) - 1; last >= 0 && buckets[last].start.Equal(start) {
			b, buckets = merge(buckets[last], closed), buckets[:last]
		}
		b = b.pruned(t)
		b.start = start
		a[i] = slices.Concat(buckets, []*bucket{b})
	}
	return a
}

// since drops the buckets that start before a time.
func since(buckets []*bucket, start time.Time) []*bucket {
	i, _ := slices.BinarySearchFunc(buckets, start, func(b *bucket, t time.Time) int { return b.start.Compare(t) })
	return buckets[i:]
}
