// Package scenario contains the workloads that only Holdfast runs, because they depend on its lock
// hierarchy, deadlock detection or protocols. A scenario checks its results, and a failed check is
// returned like any other error.
package scenario

import (
	"context"
	"errors"
	"fmt"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// root is the first segment of the lock names.
const root = "bench"

// Scenario is a workload that is ready to run in a load.Loop.
type Scenario struct {
	// Callers choose their own lock names, and ignore those of the loop.
	Callers []load.Acquire
	// Finish, if set, must be called after the loop. It cleans up, completes the checks, and adds the
	// scenario's own results to values.
	Finish func(ctx context.Context, values results.Values) error
}

// tokenChecker verifies that the fencing tokens of one caller increase.
type tokenChecker struct{ last int64 }

func (c *tokenChecker) granted(name string, token int64) error {
	if token <= c.last {
		return fmt.Errorf("%s was granted with token %d after token %d", name, token, c.last)
	}
	c.last = token
	return nil
}

// acquire acquires a lock and checks its token.
func (c *tokenChecker) acquire(ctx context.Context, client *holdfast.Client, name string) (*holdfast.Handle, error) {
	h, err := client.Lock(name).Acquire(ctx)
	if err != nil {
		return nil, err
	}
	return h, c.granted(name, h.Token())
}

// release also reports a lost lock, which Release alone does not.
func release(ctx context.Context, h *holdfast.Handle) error {
	return errors.Join(h.Check(), h.Release(ctx))
}

// countIterations replaces the throughput of a scenario in which a caller's acquire and release each
// consist of several operations.
func countIterations(values results.Values, as results.Metric) {
	values[as] = values[results.Throughput] / 2
	delete(values, results.Throughput)
}
