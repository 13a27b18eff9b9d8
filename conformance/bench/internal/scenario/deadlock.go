package scenario

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// Deadlock repeatedly creates cycles of 2 to longest owners, in which each owner holds one lock and
// waits for the next owner's. Exactly one owner per cycle must be the victim, and all others must be
// granted. Each caller runs one cycle at a time. The times to resolve them include the warm-up.
func Deadlock(clients []*holdfast.Client, owners, longest int) Scenario {
	var s Scenario
	var rings []*ring
	first := 0
	for _, length := range cycleLengths(owners, longest) {
		r := &ring{clients: clients, first: first, length: length}
		first += length
		rings = append(rings, r)
		s.Callers = append(s.Callers, func(ctx context.Context, _ string) (load.Release, error) {
			return func(context.Context) error { return nil }, r.cycle(ctx)
		})
	}
	s.Finish = func(_ context.Context, values results.Values) error {
		var resolve load.Latencies
		for _, r := range rings {
			resolve = append(resolve, r.resolve...)
		}
		if len(resolve) == 0 {
			return errors.New("no cycle was resolved")
		}
		slices.Sort(resolve)
		countIterations(values, results.Cycles)
		for _, ofWholeCycle := range []results.Metric{results.AcquireP50, results.AcquireP99, results.ReleaseP99} {
			delete(values, ofWholeCycle)
		}
		values[results.ResolveP50], values[results.ResolveP99] = resolve.Millis(0.5), resolve.Millis(0.99)
		return nil
	}
	return s
}

// cycleLengths partitions the owners into cycles, rotating through the lengths from 2 to longest. A
// single remaining owner is unused.
func cycleLengths(owners, longest int) (lengths []int) {
	for left := owners; left >= 2; left -= lengths[len(lengths)-1] {
		lengths = append(lengths, min(2+len(lengths)%(longest-1), left))
	}
	return lengths
}

// ring is a group of owners that form one cycle at a time.
type ring struct {
	clients       []*holdfast.Client
	first, length int             // the range of its owners
	resolve       []time.Duration // from the start of each cycle's last wait until the victim's error
}

// wait is an owner's second acquire, which is part of the cycle.
type wait struct {
	start, end time.Time
	victim     bool
}

// cycle creates one deadlock and checks how it is resolved.
func (r *ring) cycle(ctx context.Context) error {
	waits := make([]wait, r.length)
	var holding sync.WaitGroup
	holding.Add(r.length)
	if err := load.Each(r.length, func(i int) error { return r.runOwner(ctx, i, &holding, &waits[i]) }); err != nil {
		return err
	}
	last := slices.MaxFunc(waits, func(a, b wait) int { return a.start.Compare(b.start) })
	victims := slices.DeleteFunc(waits, func(w wait) bool { return !w.victim })
	if len(victims) != 1 {
		return fmt.Errorf("a cycle of %d owners had %d victims", r.length, len(victims))
	}
	r.resolve = append(r.resolve, victims[0].end.Sub(last.start))
	return nil
}

// runOwner acquires owner i's lock, waits until the whole ring holds theirs, and then acquires the
// next owner's lock.
func (r *ring) runOwner(ctx context.Context, i int, holding *sync.WaitGroup, w *wait) error {
	client := r.clients[(r.first+i)%len(r.clients)]
	lockOf := func(owner int) *holdfast.Lock { return client.Lock(fmt.Sprintf("%s/%d", root, r.first+owner%r.length)) }
	own, err := lockOf(i).Acquire(ctx)
	holding.Done()
	if err != nil {
		return err
	}
	holding.Wait()

	bound, cancel := own.Bind(ctx)
	defer cancel()
	w.start = time.Now()
	next, err := lockOf(i+1).Acquire(bound, holdfast.WithOwner(own.Owner()))
	w.end = time.Now()
	switch {
	case errors.Is(err, holdfast.ErrDeadlockVictim):
		w.victim, err = true, nil
	case err == nil:
		err = release(ctx, next)
	}
	return errors.Join(err, release(ctx, own))
}
