package suite

import (
	"context"
	"runtime"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/system"
)

// durability counts how many of X locks are still held after all nodes were killed.
func (s *Suite) durability(ctx context.Context) error {
	const locks = 1000
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	h := &system.Holdfast{}
	return s.with(ctx, h, func() error {
		client, err := h.Connect(ctx, 0, 16)
		if err != nil {
			return err
		}
		defer client.Close()
		releases := make([]load.Release, locks)
		defer runtime.KeepAlive(releases) // the SDK gives up locks whose handles are collected
		if err := hold(ctx, client.Callers, orders, releases, 0); err != nil {
			return err
		}
		if err := h.Crash(ctx); err != nil {
			return err
		}
		held, err := h.CountHeld(ctx)
		if err == nil {
			s.record(results.Holdfast, locks, results.Values{results.Surviving: float64(held)})
		}
		return err
	})
}
