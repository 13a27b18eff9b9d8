package load

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/generator"
)

// OpenLoop starts acquire/release pairs at a fixed rate regardless of response times, assigning
// them to clients round-robin. It mirrors `holdfast bench --rate`, whose implementation is internal
// to the server module.
type OpenLoop struct {
	Clients  int
	Callers  int     // maximum per client
	Rate     float64 // operations per second; a pair is two operations
	WarmUp   time.Duration
	Duration time.Duration
}

const (
	tick         = 500 * time.Microsecond // scheduling granularity
	drainTimeout = 2 * time.Second        // pairs still queued this long after the end are dropped
	minGap       = 50 * time.Millisecond
)

// pair records when an acquire was scheduled and when it and its release completed. Times are
// relative to the end of the warm-up.
type pair struct{ due, acquired, released time.Duration }

// arrivals holds one client's scheduled and completed pairs.
type arrivals struct {
	due     chan time.Duration
	callers int

	mu   sync.Mutex
	done []pair
}

// Run calls operation twice per pair and reports in the load generator's format. It stops at the
// first error. Acquire latency counts from the scheduled time, to avoid coordinated omission.
func (o OpenLoop) Run(ctx context.Context, operation func(client, caller int) error) (*generator.Report, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	interval := 2 * float64(time.Second) / o.Rate
	total := int(float64(o.WarmUp+o.Duration) / interval)
	clients := make([]arrivals, o.Clients)
	for i := range clients {
		clients[i].due = make(chan time.Duration, total/o.Clients+1)
	}
	start := time.Now().Add(o.WarmUp)
	var wg sync.WaitGroup
	ticks := time.NewTicker(tick)
	defer ticks.Stop()
	for next := 0; next < total && ctx.Err() == nil; {
		<-ticks.C
		for due := min(total, int(float64(time.Since(start)+o.WarmUp)/interval)+1); next < due; next++ {
			client := next % o.Clients
			a := &clients[client]
			a.due <- time.Duration(float64(next)*interval) - o.WarmUp
			if caller := a.callers; len(a.due) > 0 && caller < o.Callers { // all callers are busy
				a.callers++
				wg.Go(func() {
					if err := a.serve(ctx, start, o.Duration+drainTimeout, func() error { return operation(client, caller) }); err != nil {
						cancel(err)
					}
				})
			}
		}
	}
	for i := range clients {
		close(clients[i].due)
	}
	wg.Wait()
	return o.report(start, clients), context.Cause(ctx)
}

// serve executes scheduled pairs one at a time.
func (a *arrivals) serve(ctx context.Context, start time.Time, end time.Duration, operation func() error) error {
	var done []pair
	defer func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.done = append(a.done, done...)
	}()
	for due := range a.due {
		if ctx.Err() != nil || time.Since(start) > end {
			return nil
		}
		if err := operation(); err != nil {
			return err
		}
		acquired := time.Since(start)
		if err := operation(); err != nil {
			return err
		}
		done = append(done, pair{due, acquired, time.Since(start)})
	}
	return nil
}

// report counts the operations that completed in the measurement window, and takes latencies from
// those that were due to start in it.
func (o OpenLoop) report(start time.Time, clients []arrivals) *generator.Report {
	within := func(t time.Duration) bool { return t >= 0 && t < o.Duration }
	r := &generator.Report{StartedUnixMS: start.UnixMilli(), Seconds: o.Duration.Seconds()}
	var acquires, releases []time.Duration
	for client := range clients {
		responses := []time.Duration{0, o.Duration}
		for _, p := range clients[client].done {
			if within(p.due) {
				acquires = append(acquires, p.acquired-p.due)
			}
			if within(p.acquired) {
				releases = append(releases, p.released-p.acquired)
				responses = append(responses, p.acquired)
			}
			if within(p.released) {
				responses = append(responses, p.released)
			}
		}
		r.Operations += int64(len(responses) - 2)
		r.Failover.ClientGaps = append(r.Failover.ClientGaps, gaps(client, responses)...)
	}
	r.OperationsPerSecond = float64(r.Operations) / r.Seconds
	r.Acquire, r.Release = latency(acquires), latency(releases)
	return r
}

// gaps returns the intervals of at least minGap between consecutive responses.
func gaps(client int, responses []time.Duration) (all []generator.Gap) {
	ms := func(t time.Duration) float64 { return t.Seconds() * 1000 }
	slices.Sort(responses)
	for i, t := range responses[1:] {
		if before := responses[i]; t-before >= minGap {
			all = append(all, generator.Gap{Client: client, StartMS: ms(before), LengthMS: ms(t - before)})
		}
	}
	return all
}

func latency(samples []time.Duration) generator.Latency {
	if len(samples) == 0 {
		return generator.Latency{}
	}
	slices.Sort(samples)
	us := func(q float64) float64 { return float64(samples[int(q*float64(len(samples)-1))].Microseconds()) }
	return generator.Latency{Count: int64(len(samples)), P50: us(0.5), P95: us(0.95), P99: us(0.99), Max: us(1)}
}
