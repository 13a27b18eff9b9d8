package worker

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// Crowd is separate SDK clients with default settings, which start evenly over the first periods and lock once in each.
// Credentials are in the usual variables.
type Crowd struct {
	Endpoints []string
	Prefix    string // of each client's lock
	Clients   int
	Period    time.Duration
	Ramp      int // periods in which the clients start
	Periods   int // after those
}

// CrowdResult is the outcome of a Crowd.
type CrowdResult struct {
	Acquire      load.Latencies // unsorted, and without those of the ramp
	Failed       int            // acquires or releases
	LostSessions int
	FirstError   string
}

// Run does not close the clients, because the process exits and a wave of closes would disturb the other crowds.
func (c Crowd) Run(ctx context.Context) (CrowdResult, error) {
	var mu sync.Mutex
	var total CrowdResult
	start := time.Now()
	err := load.Each(c.Clients, func(i int) error {
		skipped := i % c.Ramp
		first := start.Add(c.Period*time.Duration(skipped) + c.Period*time.Duration(i)/time.Duration(c.Clients))
		r, err := c.runClient(ctx, fmt.Sprint(c.Prefix, i), first, c.Ramp-skipped)
		mu.Lock()
		defer mu.Unlock()
		total.Add(r)
		return err
	})
	return total, err
}

// Add merges another result into r.
func (r *CrowdResult) Add(other CrowdResult) {
	*r = CrowdResult{append(r.Acquire, other.Acquire...), r.Failed + other.Failed, r.LostSessions + other.LostSessions,
		cmp.Or(r.FirstError, other.FirstError)}
}

// runClient detects a lost session by the new one that replaces it.
func (c Crowd) runClient(ctx context.Context, name string, first time.Time, ramp int) (r CrowdResult, _ error) {
	client, err := holdfast.New(holdfast.Endpoints(c.Endpoints...))
	if err != nil {
		return r, err
	}
	var session uint64
	for period := range ramp + c.Periods {
		due := first.Add(time.Duration(period) * c.Period)
		if err := load.Sleep(ctx, time.Until(due)); err != nil {
			return r, err
		}
		attempt, cancel := context.WithTimeout(ctx, c.Period)
		err := client.Lock(name).Do(attempt, func(_ context.Context, h *holdfast.Handle) error {
			if period >= ramp {
				r.Acquire = append(r.Acquire, time.Since(due))
			}
			if session != 0 && session != h.SessionID() {
				r.LostSessions++
			}
			session = h.SessionID()
			return nil
		})
		cancel()
		if err != nil {
			r.Failed++
			r.FirstError = cmp.Or(r.FirstError, err.Error())
		}
	}
	return r, nil
}
