package integration

import (
	"context"
	"slices"
	"testing"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
)

// HF-11.41, HF-27.10
func TestPools(t *testing.T) {
	t.Parallel()
	c := newClient(t, holdfast.Endpoints(holdfasttest.Start(t).URL()))
	ctx := testContext(t)

	t.Run("hand out each item once, and prefer the last", func(t *testing.T) {
		items := []string{"a", "b"}
		mine, theirs := holdfast.NewPool(c, "phones", items), holdfast.NewPool(c, "phones", items)
		items[1] = "changed"
		first, held, err := theirs.Acquire(ctx)
		wantErr(t, err, nil)
		second, h, ok, err := mine.TryAcquire(ctx)
		if first != "a" || second != "b" || !ok {
			t.Fatalf("got %q and %q, %v; want a and b", first, second, err)
		}
		if item, _, ok, err := mine.TryAcquire(ctx); ok || err != nil {
			t.Fatalf("an exhausted pool gave %q, %v", item, err)
		}
		release(t, held)
		release(t, h)
		wantErr(t, mine.Do(ctx, func(ctx context.Context, item string, _ *holdfast.Handle) error {
			if item != "b" {
				t.Errorf("got %q, want b again", item)
			}
			return mine.Do(ctx, func(ctx context.Context, _ string, _ *holdfast.Handle) error {
				_, _, err := mine.Acquire(ctx)
				return err
			})
		}), holdfast.ErrDeadlockVictim)
	})

	t.Run("give a waiter the item that is released", func(t *testing.T) {
		acquire(t, c.All(c.Semaphore("ids", 2).Numbered()))
		held := acquire(t, c.All(c.Semaphore("ids", 2).Numbered()))
		got := make(chan int, 1)
		done := start(func() error {
			return holdfast.NewPool(c, "ids", []int{10, 11}).Do(ctx, func(_ context.Context, id int, _ *holdfast.Handle) error {
				got <- id
				return nil
			})
		})
		waitFor(t, func() bool { return waiters(t, c, "ids") == 1 })
		release(t, held)
		wantErr(t, <-done, nil)
		if id := <-got; id != 11 {
			t.Errorf("got %d, want 11", id)
		}
	})

	t.Run("report the slots of each claim", func(t *testing.T) {
		h := acquire(t, c.All(c.Lock("job"), c.Semaphore("gpus", 4).Numbered(3).Take(2), c.Semaphore("ports", 9).Numbered(7)))
		if !slices.Equal(h.Slots(), []int{0, 3}) || !slices.Equal(h.SlotsOf("ports"), []int{7}) || h.SlotsOf("job") != nil {
			t.Errorf("slots are %v, %v and %v; want [0 3], [7] and none", h.Slots(), h.SlotsOf("ports"), h.SlotsOf("job"))
		}
		d, err := c.AcquireDetached(ctx, c.Semaphore("gpus", 4).Numbered(3))
		wantErr(t, err, nil)
		wantErr(t, c.Under(ctx, d.Ref(), func(_ context.Context, g *holdfast.BorrowedGrant) error {
			if !slices.Equal(d.Slots["gpus"], []int{1}) || !slices.Equal(g.Slots(), []int{1}) {
				t.Errorf("slots are %v and %v, want [1]", d.Slots, g.Slots())
			}
			return nil
		}), nil)
	})

	t.Run("reject a repeated item", func(t *testing.T) {
		repeated := holdfast.NewPool(c, "repeated", []string{"a", "b", "a"})
		_, _, err := repeated.Acquire(ctx)
		wantErr(t, err, holdfast.ErrInvalidArgument)
		_, err = repeated.Semaphore().Acquire(ctx)
		wantErr(t, err, holdfast.ErrInvalidArgument)
		_, h, err := holdfast.NewPool(c, "incomparable", []any{[]int{1}, []int{2}, nil}).Acquire(ctx)
		wantErr(t, err, nil)
		release(t, h)
	})

	t.Run("reject bad input", func(t *testing.T) {
		empty := holdfast.NewPool[string](c, "empty", nil)
		wantErr(t, empty.Do(ctx, nil), holdfast.ErrInvalidArgument)
		for _, s := range []*holdfast.Semaphore{empty.Semaphore(), c.Semaphore("s", 2).Numbered(-1), c.Semaphore("s", 99).Numbered().Take(65)} {
			_, err := s.Acquire(ctx)
			wantErr(t, err, holdfast.ErrInvalidArgument)
		}
	})
}
