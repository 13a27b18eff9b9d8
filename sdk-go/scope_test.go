package holdfast

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// A client finds its own scope in a context even if another client's scope is nested in it.
func TestScopesOfTwoClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		one, two := f.client(nil), f.client(nil)
		defer f.stop(one, two)
		a := must[*Handle](t)(one.Lock("a").Acquire(t.Context()))
		b := must[*Handle](t)(two.Lock("b").Acquire(a.Context()))
		again := must[*Handle](t)(one.Lock("a").Acquire(b.Context(), WithWaitLimit(time.Second)))
		if again.GrantID() != a.GrantID() {
			t.Error("the acquire did not re-enter the grant")
		}
	})
}

// Bind must not modify the scope chain of the handle's own context.
func TestBindWithinItsOwnContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		one, two := f.client(nil), f.client(nil)
		defer f.stop(one, two)
		b := must[*Handle](t)(two.Lock("b").Acquire(t.Context()))
		a := must[*Handle](t)(one.Lock("a").Acquire(b.Context()))
		for _, ctx := range []context.Context{a.Context(), t.Context()} {
			bound, cancel := a.Bind(ctx)
			defer cancel()
			_ = must[*Handle](t)(two.Lock("c").Acquire(bound)).Release(t.Context())
			again := must[*Handle](t)(two.Lock("b").Acquire(a.Context(), WithWaitLimit(time.Second)))
			if again.GrantID() != b.GrantID() {
				t.Error("the acquire did not re-enter the grant")
			}
		}
	})
}

// Hand-over-hand locking releases the outer lock while the inner one is held.
func TestOuterLockMayBeReleasedFirst(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		a := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		b := must[*Handle](t)(c.Lock("b").Acquire(a.Context()))
		if err := a.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if b.Context().Err() != nil || b.Check() != nil {
			t.Fatal(context.Cause(b.Context()))
		}
	})
}
