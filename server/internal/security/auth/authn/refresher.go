package authn

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/security/auth"
)

const (
	refreshTimeout = 10 * time.Second
	// maxRefreshWait bounds the time that a request waits for a refresh.
	maxRefreshWait = 3 * time.Second
)

// refresher updates a local copy of remote state, on demand and on a schedule. Callers share
// refreshes, and refreshes are rate limited, so forged credentials can neither overload the source
// nor use up a budget that valid callers need.
type refresher struct {
	refresh     func(context.Context) error
	minInterval time.Duration
	// schedule returns the time until the next unrequested refresh, given the result of the last.
	schedule func(error) time.Duration

	wake chan struct{}
	next atomic.Pointer[refreshRound] // has not started yet
}

type refreshRound struct {
	done chan struct{} // closed after err is set
	err  error
}

func newRefresher(refresh func(context.Context) error, minInterval time.Duration, schedule func(error) time.Duration) *refresher {
	r := &refresher{refresh: refresh, minInterval: minInterval, schedule: schedule, wake: make(chan struct{}, 1)}
	r.next.Store(&refreshRound{done: make(chan struct{})})
	return r
}

// trigger requests a refresh without waiting for it.
func (r *refresher) trigger() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// wait returns the result of a refresh that starts after the call. One that is already in flight
// could miss the change that the caller is looking for.
func (r *refresher) wait(ctx context.Context) error {
	round := r.next.Load()
	r.trigger()
	done, ok := auth.BeginWait(ctx)
	if !ok {
		return errors.New("too many requests are waiting to be authenticated")
	}
	defer done()
	select {
	case <-round.done:
		return round.err
	case <-time.After(maxRefreshWait):
		return context.DeadlineExceeded
	case <-ctx.Done():
		return ctx.Err()
	}
}

// run refreshes once immediately, and then as needed until ctx is done.
func (r *refresher) run(ctx context.Context) {
	for ctx.Err() == nil {
		cooldown := time.After(r.minInterval)
		err := r.runRound(ctx)
		select {
		case <-cooldown:
		case <-ctx.Done():
		}
		select {
		case <-r.wake:
		case <-time.After(r.schedule(err)):
		case <-ctx.Done():
		}
	}
	last := r.next.Load()
	last.err = ctx.Err()
	close(last.done)
}

func (r *refresher) runRound(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	round := r.next.Swap(&refreshRound{done: make(chan struct{})})
	round.err = r.refresh(ctx)
	close(round.done)
	return round.err
}
