package loadgen

import (
	"cmp"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// opKind indexes the per-operation counters and histograms.
type opKind int

const (
	opAcquire opKind = iota
	opRelease
	numOpKinds
)

const (
	maxShards       = 4                // each histogram takes 170 KB of CPU cache
	maxLatency      = 10 * time.Minute // longer latencies are clamped
	precision       = 3                // significant digits of the final histograms
	samplePrecision = 2                // significant digits of the per-second histograms
)

func newHistogram(digits int) *hdrhistogram.Histogram {
	return hdrhistogram.New(1, maxLatency.Microseconds(), digits)
}

// recordDuration adds d to h, in microseconds.
func recordDuration(h *hdrhistogram.Histogram, d time.Duration) {
	_ = h.RecordValue(max(0, min(d, maxLatency)).Microseconds()) // cannot fail after clamping
}

// window is the measured interval, which excludes warm-up and drain. An interrupt truncates it.
type window struct {
	from        time.Time
	until       time.Time
	truncatedAt atomic.Pointer[time.Time]
}

func (w *window) end() time.Time {
	if early := w.truncatedAt.Load(); early != nil {
		return *early
	}
	return w.until
}

func (w *window) truncate(now time.Time) {
	if now.Before(w.until) {
		w.truncatedAt.CompareAndSwap(nil, &now)
	}
}

func (w *window) contains(t time.Time) bool { return !t.Before(w.from) && t.Before(w.end()) }

// recorder collects counters and latencies. It is sharded by client to reduce mutex contention.
type recorder struct {
	window   *window
	shards   []*shard
	timeline *timeline // nil except in the Failover scenario
}

// shard holds the measurements of a subset of the clients.
type shard struct {
	r *recorder

	mu sync.Mutex
	totals
	sample sample
}

// sample holds the measurements since the last call to takeSample.
type sample struct {
	completed [numOpKinds]int64
	errors    int64
	acquire   *hdrhistogram.Histogram
}

func newRecorder(w *window, clients int) *recorder {
	r := &recorder{window: w}
	for range min(clients, maxShards) {
		r.shards = append(r.shards, &shard{r: r, totals: newTotals(), sample: sample{acquire: newHistogram(samplePrecision)}})
	}
	return r
}

func (r *recorder) shardFor(client int) *shard { return r.shards[client%len(r.shards)] }

// recordSuccess records an operation with its intended start time and actual end time.
func (s *shard) recordSuccess(k opKind, client int, intended, ended time.Time) {
	elapsed := ended.Sub(intended)
	within := s.r.window.contains(ended)
	s.mu.Lock()
	s.succeeded[k]++
	if s.r.window.contains(intended) {
		recordDuration(s.latency[k], elapsed)
	}
	if within {
		s.completed[k]++
		s.sample.completed[k]++
		if k == opAcquire {
			recordDuration(s.sample.acquire, elapsed)
		}
	}
	s.mu.Unlock()
	if s.r.timeline != nil && within {
		s.r.timeline.recordCompletion(client, ended)
	}
}

// recordStart records the start delay of an open-loop arrival.
func (s *shard) recordStart(intended, start time.Time) {
	if !s.r.window.contains(intended) {
		return
	}
	s.mu.Lock()
	recordDuration(s.delay, start.Sub(intended))
	s.mu.Unlock()
}

// recordError counts a failed operation by reason.
func (s *shard) recordError(err error) {
	reason := reasonOf(err)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.errors[reason]++
	s.sample.errors++
	s.firstErr = cmp.Or(s.firstErr, err)
}

// recordLost counts a lock that was lost before its release.
func (s *shard) recordLost() {
	s.mu.Lock()
	s.lost++
	s.mu.Unlock()
}

// reasonOf returns the key for err in Report.Errors.
func reasonOf(err error) string {
	if lost, ok := errors.AsType[*holdfast.LostError](err); ok {
		return "LOST_" + string(lost.Reason)
	}
	if e, ok := errors.AsType[*holdfast.Error](err); ok {
		return string(e.Reason)
	}
	return "OTHER"
}

// totals holds the measurements of one shard, or the sum of all shards.
type totals struct {
	latency   [numOpKinds]*hdrhistogram.Histogram // operations scheduled to start in the window
	delay     *hdrhistogram.Histogram             // open loop: actual minus intended start time
	completed [numOpKinds]int64                   // operations completed in the window
	succeeded [numOpKinds]int64                   // includes warm-up and drain, as do the counters below
	lost      int64
	errors    map[string]int64
	firstErr  error
}

func newTotals() totals {
	t := totals{delay: newHistogram(precision), errors: make(map[string]int64)}
	for k := range t.latency {
		t.latency[k] = newHistogram(precision)
	}
	return t
}

func (r *recorder) totals() totals {
	t := newTotals()
	for _, s := range r.shards {
		s.mu.Lock()
		t.delay.Merge(s.delay)
		for k := range s.latency {
			t.latency[k].Merge(s.latency[k])
			t.completed[k] += s.completed[k]
			t.succeeded[k] += s.succeeded[k]
		}
		t.lost += s.lost
		for reason, n := range s.errors {
			t.errors[reason] += n
		}
		t.firstErr = cmp.Or(t.firstErr, s.firstErr)
		s.mu.Unlock()
	}
	return t
}

// takeSample returns and resets the per-second measurements.
func (r *recorder) takeSample() sample {
	sum := sample{acquire: newHistogram(samplePrecision)}
	for _, s := range r.shards {
		s.mu.Lock()
		for k, n := range s.sample.completed {
			sum.completed[k] += n
		}
		sum.errors += s.sample.errors
		sum.acquire.Merge(s.sample.acquire)
		s.sample.acquire.Reset()
		s.sample = sample{acquire: s.sample.acquire}
		s.mu.Unlock()
	}
	return sum
}

// Latency is a distribution in microseconds.
type Latency struct {
	Count int64   `json:"count"`
	Mean  float64 `json:"mean_us"`
	Min   int64   `json:"min_us"`
	P50   int64   `json:"p50_us"`
	P90   int64   `json:"p90_us"`
	P95   int64   `json:"p95_us"`
	P99   int64   `json:"p99_us"`
	P999  int64   `json:"p999_us"`
	P9999 int64   `json:"p9999_us"`
	Max   int64   `json:"max_us"`
}

func latencyOf(h *hdrhistogram.Histogram) *Latency {
	l := &Latency{Count: h.TotalCount(), P50: h.ValueAtQuantile(50), P90: h.ValueAtQuantile(90), P95: h.ValueAtQuantile(95),
		P99: h.ValueAtQuantile(99), P999: h.ValueAtQuantile(99.9), P9999: h.ValueAtQuantile(99.99), Max: h.Max()}
	if l.Count > 0 {
		l.Mean, l.Min = round1(h.Mean()), h.Min()
	}
	return l
}
