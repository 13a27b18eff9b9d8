// Package load generates closed-loop and open-loop load for the baselines and the peer comparison.
package load

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Step runs one iteration of a worker and returns the latency to record for it.
type Step func(ctx context.Context, worker int) (time.Duration, error)

// Result summarizes a closed-loop run. Failed and Err include the warm-up; the other fields do not.
type Result struct {
	Completed     int64
	PerSecond     float64
	P50, P95, P99 time.Duration
	Max           time.Duration
	Failed        int64
	Err           error // the first failure
}

// shards is the number of histograms. Sharding reduces mutex contention between workers.
const shards = 16

type shard struct {
	sync.Mutex
	h *hdrhistogram.Histogram // microseconds
}

// errorBackoff keeps workers from spinning while the server is down.
const errorBackoff = 10 * time.Millisecond

// Run runs a closed loop: each worker calls step repeatedly for warmUp plus duration. A step is
// recorded if it completes after the warm-up and before the end.
func Run(ctx context.Context, workers int, warmUp, duration time.Duration, step Step) Result {
	var histograms [shards]shard
	for i := range histograms {
		histograms[i].h = hdrhistogram.New(1, 120_000_000, 3)
	}
	var failed atomic.Int64
	var firstErr atomic.Pointer[error]
	start := time.Now().Add(warmUp)
	ctx, cancel := context.WithDeadline(ctx, start.Add(duration))
	defer cancel()
	var wg sync.WaitGroup
	for w := range workers {
		s := &histograms[w%shards]
		wg.Go(func() {
			for ctx.Err() == nil {
				elapsed, err := step(ctx, w)
				switch {
				case ctx.Err() != nil: // completed after the deadline
				case err != nil:
					failed.Add(1)
					firstErr.CompareAndSwap(nil, &err)
					backOff(ctx)
				case time.Now().After(start):
					s.record(elapsed)
				}
			}
		})
	}
	wg.Wait()
	sum := histograms[0].h
	for i := range histograms[1:] {
		sum.Merge(histograms[i+1].h)
	}
	us := func(v int64) time.Duration { return time.Duration(v) * time.Microsecond }
	r := Result{Completed: sum.TotalCount(), P50: us(sum.ValueAtQuantile(50)), P95: us(sum.ValueAtQuantile(95)),
		P99: us(sum.ValueAtQuantile(99)), Max: us(sum.Max()), Failed: failed.Load()}
	r.PerSecond = float64(r.Completed) / duration.Seconds()
	if err := firstErr.Load(); err != nil {
		r.Err = *err
	}
	return r
}

func (s *shard) record(elapsed time.Duration) {
	s.Lock()
	defer s.Unlock()
	_ = s.h.RecordValue(elapsed.Microseconds()) // fails only for latencies above two minutes
}

func backOff(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-time.After(errorBackoff):
	}
}
