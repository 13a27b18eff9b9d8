package members

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

func (c *cluster) newClient(endpoints ...string) *holdfast.Client {
	client, err := holdfast.New(holdfast.Endpoints(endpoints...), holdfast.WithTLS(c.TLSConfig()),
		holdfast.WithAuthToken(c.AdminToken), holdfast.WithTTL(2*time.Minute), holdfast.WithCallTimeout(time.Minute),
		holdfast.WithLogger(slog.New(slog.DiscardHandler)))
	check(c.t, err)
	c.t.Cleanup(func() { client.Close(c.t.Context(), holdfast.ReleaseLocks()) })
	return client
}

// startLoad holds 20 locks and has two clients contend for another. The returned function checks that
// the contention still makes progress, ends it, and checks that all 20 locks are still held.
func (c *cluster) startLoad() (verify func()) {
	ctx := c.t.Context()
	holder, other := c.newClient(c.endpoints()...), c.newClient(c.endpoints()...)
	var held []*holdfast.Handle
	for i := range 20 {
		h, err := holder.Lock(fmt.Sprint("held/", i)).Acquire(ctx)
		check(c.t, err)
		held = append(held, h)
	}
	var token atomic.Int64
	var done atomic.Bool
	var wg sync.WaitGroup
	c.t.Cleanup(wg.Wait)
	for _, client := range []*holdfast.Client{holder, other} {
		wg.Go(func() {
			for !done.Load() && ctx.Err() == nil {
				err := client.Lock("contended").Do(ctx, func(_ context.Context, h *holdfast.Handle) error { return write(&token, h.Token()) })
				if err != nil && ctx.Err() == nil {
					c.t.Errorf("contended lock: %v", err)
					return
				}
			}
		})
	}
	return func() {
		c.t.Helper()
		before := token.Load()
		c.eventually("further grants", func() bool { return token.Load() > before+2 })
		done.Store(true)
		wg.Wait()
		for _, h := range held {
			if _, ok, err := other.Lock(h.Name()).TryAcquire(ctx); ok || err != nil || h.Check() != nil {
				c.t.Fatalf("%s: another client got %v, %v, and the holder has %v; want it still held", h.Name(), ok, err, h.Check())
			}
			check(c.t, h.Release(ctx))
		}
	}
}

// write fails unless tokens increase and no other holder writes at the same time.
func write(latest *atomic.Int64, token int64) error {
	before := latest.Swap(token)
	time.Sleep(20 * time.Millisecond)
	if after := latest.Load(); before >= token || after != token {
		return fmt.Errorf("the holder of token %d saw %d before and %d after its write", token, before, after)
	}
	return nil
}
