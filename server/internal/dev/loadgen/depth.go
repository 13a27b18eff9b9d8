package loadgen

import (
	"context"
	"fmt"
)

// Level holds the results for one name depth.
type Level struct {
	Depth     int      `json:"depth"`
	PerSecond float64  `json:"operations_per_second"`
	Started   int64    `json:"started_unix_ms"`
	Seconds   float64  `json:"seconds"`
	Acquire   *Latency `json:"acquire"`
	Release   *Latency `json:"release"`
}

// runDepth runs the uncontended workload at each depth from 1 to maxDepth. The duration and the
// warm-up are split evenly between the depths.
func runDepth(ctx context.Context, c Config) (*Report, error) {
	clients, err := openClients(ctx, c)
	if err != nil {
		return nil, err
	}
	defer clients.close()
	c.notifyReady(Ready{Event: "open", Sessions: c.Clients, OpenSeconds: round3(clients.openTime.Seconds())})
	violations := &violationLog{}
	total := newReport(c)
	part := c
	part.Duration, part.WarmUp = c.Duration/maxDepth, c.WarmUp/maxDepth
	for depth := 1; depth <= maxDepth && ctx.Err() == nil && total.Unfinished == 0; depth++ {
		part.Depth = depth
		r := runUncontended(ctx, part, clients, newKeyspace(part, violations))
		total.merge(r)
		total.Levels = append(total.Levels, Level{Depth: depth, PerSecond: r.PerSecond, Started: r.Started,
			Seconds: r.Seconds, Acquire: r.Acquire, Release: r.Release})
	}
	total.PerSecond = perSecond(total.Operations, total.Seconds)
	total.Generator.CPUPerOperation = 0
	if total.Operations > 0 {
		total.Generator.CPUPerOperation = round3(1e6 * total.Generator.CPUSeconds / float64(total.Operations))
	}
	total.setViolations(violations)
	return total, nil
}

// merge adds the counters of a partial run to r.
func (r *Report) merge(part *Report) {
	if r.Started == 0 {
		r.Started = part.Started
	}
	r.Seconds = round3(r.Seconds + part.Seconds)
	r.Operations += part.Operations
	r.Interrupted = r.Interrupted || part.Interrupted
	r.NotStarted += part.NotStarted
	r.Unfinished += part.Unfinished
	r.Saturated = r.Saturated || part.Saturated
	for _, reason := range part.SaturationReasons {
		r.SaturationReasons = append(r.SaturationReasons, fmt.Sprintf("depth %d: %s", part.Depth, reason))
	}
	for reason, n := range part.Errors {
		r.Errors[reason] += n
	}
	if r.firstError == nil {
		r.firstError, r.FirstError = part.firstError, part.FirstError
	}
	r.Checks.Grants += part.Checks.Grants
	r.Checks.Releases += part.Checks.Releases
	r.Checks.Lost += part.Checks.Lost
	r.Checks.LeftHeld += part.Checks.LeftHeld
	r.Generator.CPUSeconds = round3(r.Generator.CPUSeconds + part.Generator.CPUSeconds)
	r.Generator.HeapBytes, r.Generator.GOMAXPROCS = part.Generator.HeapBytes, part.Generator.GOMAXPROCS
}
