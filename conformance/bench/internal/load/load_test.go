package load

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

// fake returns a caller whose nth acquire calls do, and whose releases take 2 ms.
func fake(do func(n int) error) Acquire {
	n := 0
	return func(context.Context, string) (Release, error) {
		n++
		return func(ctx context.Context) error { return Sleep(ctx, 2*time.Millisecond) }, do(n)
	}
}

func taking(d time.Duration) Acquire {
	return fake(func(int) error { return Sleep(context.Background(), d) })
}

func runForSecond(t *testing.T, callers ...Acquire) (r Result, err error) {
	synctest.Test(t, func(t *testing.T) {
		r, err = Loop{Callers: callers, Name: strconv.Itoa, WarmUp: 101 * time.Millisecond,
			Window: func() error { return Sleep(t.Context(), time.Second) }}.Run(t.Context())
	})
	return r, err
}

func TestLoopCountsOnlyTheWindowButReportsStarvedCallers(t *testing.T) {
	r, err := runForSecond(t, taking(8*time.Millisecond), taking(5*time.Second))
	if err != nil {
		t.Fatal(err)
	}
	got := [...]float64{float64(r.Operations), r.Elapsed.Seconds(), r.Acquire.Millis(0.5), r.Acquire.Millis(1), r.Release.Millis(1)}
	if want := [...]float64{200, 1, 8, 5000, 2}; got != want {
		t.Errorf("got operations, seconds and latencies %v, want %v", got, want)
	}
}

func TestLoopReportsFailures(t *testing.T) {
	refused := errors.New("refused")
	failLater := func(n int) error {
		if n > 1 {
			return refused
		}
		return nil
	}
	if r, err := runForSecond(t, taking(8*time.Millisecond), fake(failLater)); err != nil || r.Failed != 1 || r.Operations != 200 {
		t.Errorf("got %d failures, %d operations and %v, want 1, 200 and no error", r.Failed, r.Operations, err)
	}
	if _, err := runForSecond(t, fake(failLater)); !errors.Is(err, refused) {
		t.Errorf("got %v when all callers failed, want %v", err, refused)
	}
}

func TestFirstGrantDoesNotWaitForLostRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		recovery := time.Now().Add(295 * time.Millisecond)
		got, err := FirstGrant(t.Context(), func(ctx context.Context, _ string) (Release, error) {
			if time.Now().Before(recovery) {
				<-ctx.Done()
			}
			return nil, ctx.Err()
		}, "probe")
		if err != nil || got != 300*time.Millisecond {
			t.Errorf("got %v, %v, want 300ms", got, err)
		}
	})
}
