package holdfast

import (
	"context"
	"errors"
	"testing"
	"time"
)

func TestTextsThatAreNotUTF8(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		held := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		calls := f.count("Execute")
		const bad = "caf\xe9"
		for _, r := range []struct {
			name   string
			do     func(ctx context.Context) error
			reason error
			field  string
		}{
			{"name", func(ctx context.Context) error {
				_, err := c.Lock(bad).Acquire(ctx)
				return err
			}, ErrInvalidName, "name"},
			{"one of two names", func(ctx context.Context) error {
				_, err := c.LockAll(ctx, c.Lock("b"), c.Lock(bad))
				return err
			}, ErrInvalidName, "claims[1].name"},
			{"metadata", func(ctx context.Context) error {
				_, err := c.Lock("b").Acquire(ctx, WithMetadata(bad))
				return err
			}, ErrInvalidArgument, "metadata"},
			{"conversion", func(ctx context.Context) error { return held.Convert(ctx, bad, Shared) },
				ErrInvalidName, "name"},
			{"detached", func(ctx context.Context) error {
				_, err := c.AcquireDetached(ctx, c.Lock(bad))
				return err
			}, ErrInvalidName, "name"},
			{"read", func(ctx context.Context) error {
				_, err := c.GetLock(ctx, bad)
				return err
			}, ErrInvalidArgument, ""},
			{"watch", func(ctx context.Context) (last error) {
				for _, err := range c.WatchLocks(ctx, bad) {
					last = err
				}
				return last
			}, ErrInvalidArgument, ""},
		} {
			start := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			err := r.do(ctx)
			cancel()
			var e *Error
			if !errors.Is(err, r.reason) || !errors.As(err, &e) || e.Field != r.field {
				t.Errorf("%s: %v", r.name, err)
			}
			if took := time.Since(start); took > 0 {
				t.Errorf("%s: took %v", r.name, took)
			}
		}
		if n := f.count("Execute"); n != calls {
			t.Errorf("%d batches were sent", n-calls)
		}
		if err := held.Release(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// An operation that escapes validation but cannot be encoded does not fail the rest of its batch.
func TestBatchThatCannotBeSent(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		held := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		s := held.hold.s
		acquire := func(name string) *op {
			return &op{kind: opAcquire, owner: new(ownerBinding).ownerLocked(s), claims: []Claim{{Name: name}}, cfg: &noOptions, hold: &hold{}}
		}
		bad, good := acquire("caf\xe9"), acquire("b")
		s.lock()
		err := errors.Join(s.submitLocked(bad, time.Minute), s.submitLocked(good, time.Minute))
		s.unlock()
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range []*op{bad, good} {
			if err := s.wait(t.Context(), o); err != nil {
				t.Fatal(err)
			}
		}
		wantErr(t, bad.err, ErrInvalidArgument)
		if good.err != nil {
			t.Error(good.err)
		}
	})
}
