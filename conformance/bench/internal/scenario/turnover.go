package scenario

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

// randomLockParents is the number of parent names that random locks are spread across.
const randomLockParents = 100

// randomLock returns a name with no locality, like that of a row with a random ID.
func randomLock() string {
	id := rand.Uint64()
	return fmt.Sprintf("%s/%d/%x", root, id%randomLockParents, id)
}

// Turnover acquires the given number of locks, but at least one per caller. Each caller then repeatedly
// acquires a new lock and releases a random older one. This models applications that lock each job or
// order for minutes.
func Turnover(ctx context.Context, clients []*holdfast.Client, callers, locks int) (Scenario, error) {
	total := len(clients) * callers
	s, held := Scenario{Callers: make([]load.Acquire, total)}, make([][]*holdfast.Handle, total)
	s.Finish = func(ctx context.Context, _ results.Values) error {
		return load.Each(total, func(i int) (err error) {
			for j := 0; j < len(held[i]) && err == nil; j++ {
				err = release(ctx, held[i][j])
			}
			return err
		})
	}
	err := load.Each(total, func(i int) error {
		var tokens tokenChecker // each name is used once, but tokens increase across all names
		client := clients[i%len(clients)]
		for n := i; n < max(locks, total); n += total {
			h, err := tokens.acquire(ctx, client, randomLock())
			if err != nil {
				return err
			}
			held[i] = append(held[i], h)
		}
		s.Callers[i] = func(ctx context.Context, _ string) (load.Release, error) {
			h, err := tokens.acquire(ctx, client, randomLock())
			if err != nil {
				return nil, err
			}
			slot := &held[i][rand.IntN(len(held[i]))]
			old := *slot
			*slot = h
			return func(ctx context.Context) error { return release(ctx, old) }, nil
		}
		return nil
	})
	return s, err
}
