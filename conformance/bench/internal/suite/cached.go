package suite

import (
	"context"
	"errors"
	"fmt"
	"log"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/catalog"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/system"
)

// cachedRun measures the workloads of the cached section, one language at a time.
type cachedRun struct {
	*Suite
	holdfast *system.Holdfast
	redis    *system.Redis
	visitor  load.Acquire               // an uncached caller in this process
	workers  map[string][]workerProcess // by interface
}

// cached compares cached locks on a secured cluster with uncached ones and with Redis. X is the callers of a process.
func (s *Suite) cached(ctx context.Context) error {
	r := &cachedRun{Suite: s, holdfast: &system.Holdfast{Secured: true}, redis: &system.Redis{}}
	return s.with(ctx, r.holdfast, func() error {
		return s.with(ctx, r.redis, func() error {
			visitor, err := connect(ctx, r.holdfast, 0, 1, 1)
			if err != nil {
				return err
			}
			defer visitor.Close()
			r.visitor = visitor.Callers[0]
			for _, c := range catalog.Comparisons {
				if err := r.compare(ctx, c); err != nil {
					return err
				}
			}
			if len(s.section.Samples) == 0 {
				return errNothingSelected
			}
			return nil
		})
	})
}

func (r *cachedRun) compare(ctx context.Context, c catalog.Comparison) error {
	r.workers = map[string][]workerProcess{}
	defer func() {
		for _, workers := range r.workers {
			killWorkers(workers)
		}
	}()
	for _, w := range catalog.Workloads {
		if !r.Interfaces.MatchString(c.Cached.Name) || !r.Operations.MatchString(w.Name) {
			continue
		}
		for _, callers := range w.Callers {
			if err := alternate(r.Rounds, c.Interfaces(w), func(i catalog.Interface) error {
				values, err := r.sample(ctx, w, i, callers)
				if err != nil {
					return fmt.Errorf("%s: %w", w.Name, err)
				}
				r.section.AddOperation(w.Name, i.Name, callers, values)
				log.Printf("%-28s %-11s %3d %v", i.Name, w.Name, callers, values)
				return nil
			}); err != nil {
				return err
			}
		}
	}
	return nil
}

// processes returns n workers of an interface, and starts those that are missing.
func (r *cachedRun) processes(ctx context.Context, i catalog.Interface, n int) ([]workerProcess, error) {
	endpoints := r.holdfast.Addresses()
	if i.Backend == catalog.Redis {
		endpoints = r.redis.Addresses()
	}
	for len(r.workers[i.Name]) < n {
		w, err := r.startWorker(i, endpoints, r.holdfast.ClientEnv()...)
		if err != nil {
			return nil, err
		}
		var warmUp time.Duration
		if len(r.workers[i.Name]) == 0 { // In a language with a JIT compiler, a second process only visits.
			warmUp = sized(r.Suite, i.WarmUp()/3, 0)
		}
		r.workers[i.Name] = append(r.workers[i.Name], w)
		for _, callers := range []int{8, 1} {
			if _, err := w.call(ctx, catalog.Hot, callers, warmUp, r.uniqueName()); err != nil {
				return nil, err
			}
		}
	}
	return r.workers[i.Name][:n], nil
}

func (r *cachedRun) sample(ctx context.Context, w catalog.Workload, i catalog.Interface, callers int) (results.Values, error) {
	workers, err := r.processes(ctx, i, w.Processes)
	if err != nil {
		return nil, err
	}
	name, window, isRedis := r.uniqueName(), r.Window/2, i.Backend == catalog.Redis
	all := func(operation string, window time.Duration) (results.Values, error) {
		return together(workers, func(n int) (reply, error) { return workers[n].call(ctx, operation, callers, window, name) })
	}
	switch w.Name {
	case catalog.HotKey, catalog.Competing:
		return all(catalog.Hot, window)
	case catalog.FreshKeys:
		return all(catalog.Fresh, r.Window)
	case catalog.Alternating:
		return takeTurns(ctx, workers, window, name)
	case catalog.ZipfMix:
		return together(workers, func(n int) (reply, error) { return workers[n].call(ctx, catalog.Zipf, n, r.Window, name) })
	case catalog.Readers:
		if isRedis { // It has no shared locks.
			return together(workers, func(n int) (reply, error) {
				return workers[n].call(ctx, catalog.Hot, callers, window, fmt.Sprint(name, "-", n))
			})
		}
		period := sized(r.Suite, 5*time.Second, r.Window)
		return withVisits(ctx, r.visitor, name, period, 1, func(window time.Duration) (results.Values, error) { return all(catalog.Read, window) })
	case catalog.VisitedKey:
		visitor, period := r.visitor, sized(r.Suite, time.Second, r.Window)
		visits := max(1, int(2*r.Window/period))
		if isRedis { // Each library has its own format of keys. Only the throughput is reported, so one visit is enough.
			pair, err := r.processes(ctx, i, 2)
			if err != nil {
				return nil, err
			}
			visitor, visits = pair[1].visit, 1
		}
		return withVisits(ctx, visitor, name, period, visits, func(window time.Duration) (results.Values, error) { return all(catalog.Hot, window) })
	}
	return nil, errors.New("unknown workload")
}

// visit acquires and releases a lock once.
func (w workerProcess) visit(ctx context.Context, name string) (load.Release, error) {
	_, err := w.call(ctx, catalog.Hot, 1, 0, name)
	return func(context.Context) error { return nil }, err
}

// together runs a request in all workers at once. The rate counts from the first request to the last reply, because
// the processes of a busy machine do not start at the same time.
func together(workers []workerProcess, call func(n int) (reply, error)) (results.Values, error) {
	replies, start := make([]reply, len(workers)), time.Now()
	err := load.Each(len(workers), func(n int) (err error) {
		replies[n], err = call(n)
		return err
	})
	elapsed, steps := time.Since(start), 0
	for _, r := range replies {
		steps += r.steps
	}
	return results.Values{results.Uses: float64(steps) / elapsed.Seconds()}, err
}

// takeTurns lets each worker use a lock once after the previous one has released it, so no use can repeat a grant.
func takeTurns(ctx context.Context, workers []workerProcess, window time.Duration, name string) (results.Values, error) {
	var total reply
	for total.elapsed < window {
		r, err := workers[total.steps%len(workers)].call(ctx, catalog.Hot, 1, 0, name)
		if err != nil {
			return nil, err
		}
		total.steps, total.elapsed = total.steps+1, total.elapsed+r.elapsed
	}
	return results.Values{results.Uses: float64(total.steps) / total.elapsed.Seconds()}, nil
}

// withVisits runs a load for a number of periods, in the middle of each of which the visitor takes the lock. It adds the
// visitor's longest wait to the values.
func withVisits(ctx context.Context, visitor load.Acquire, name string, period time.Duration, visits int,
	run func(window time.Duration) (results.Values, error),
) (values results.Values, err error) {
	var waits load.Latencies
	done, start := make(chan error, 1), time.Now()
	visit := func(at time.Time) error {
		if err := load.Sleep(ctx, time.Until(at)); err != nil {
			return err
		}
		requested := time.Now()
		release, err := visitor(ctx, name)
		if err != nil {
			return err
		}
		waits = append(waits, time.Since(requested))
		return release(ctx)
	}
	go func() {
		var err error
		for n := 0; n < visits && err == nil; n++ {
			err = visit(start.Add(period/2 + time.Duration(n)*period))
		}
		done <- err
	}()
	values, err = run(time.Duration(visits) * period)
	if err := errors.Join(err, <-done); err != nil {
		return nil, err
	}
	slices.Sort(waits)
	values[results.AcquireMax], values[results.Visits] = waits.Millis(1), float64(len(waits))
	return values, nil
}
