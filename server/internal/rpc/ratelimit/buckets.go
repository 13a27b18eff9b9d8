package ratelimit

import (
	"time"

	"golang.org/x/time/rate"
)

const (
	// maxBuckets bounds a bucketSet to about 10 MiB.
	maxBuckets = 1 << 15
	// sweepSize is the number of random buckets that are examined before one is added.
	sweepSize = 4
)

type limit struct {
	perSecond rate.Limit
	burst     int
}

// bucketSet holds token buckets by key. A full bucket is equivalent to a missing one, so only full
// buckets are removed, and a caller cannot reset its bucket by creating others.
type bucketSet[K comparable] map[K]*rate.Limiter

// get returns the bucket for key, adjusted to the given limit. If the set has no space, it returns a
// full bucket that is not stored.
func (s bucketSet[K]) get(key K, to limit, now time.Time) (bucket *rate.Limiter, stored bool) {
	bucket = s[key]
	if bucket != nil {
		if bucket.Limit() != to.perSecond || bucket.Burst() != to.burst {
			bucket.SetLimitAt(now, to.perSecond)
			bucket.SetBurstAt(now, to.burst)
		}
		return bucket, true
	}
	s.sweep(now)
	bucket = rate.NewLimiter(to.perSecond, to.burst)
	if len(s) >= maxBuckets {
		return bucket, false
	}
	s[key] = bucket
	return bucket, true
}

// tokens returns the content of the bucket for key, without creating it.
func (s bucketSet[K]) tokens(key K, to limit, now time.Time) float64 {
	if s[key] == nil {
		return float64(to.burst)
	}
	bucket, _ := s.get(key, to, now)
	return bucket.TokensAt(now)
}

func (s bucketSet[K]) sweep(now time.Time) {
	examined := 0
	for key, bucket := range s {
		if bucket.TokensAt(now) >= float64(bucket.Burst()) {
			delete(s, key)
		}
		examined++
		if examined == sweepSize {
			return
		}
	}
}

// counts is a set of counters without zero entries.
type counts[K comparable] map[K]int

func (c counts[K]) decrement(key K) {
	c[key]--
	if c[key] == 0 {
		delete(c, key)
	}
}
