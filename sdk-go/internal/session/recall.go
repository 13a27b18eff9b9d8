package session

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
)

const (
	minRecallDelay = 5 * time.Millisecond
	maxRecallDelay = 80 * time.Millisecond // shorter than the gap that a recalled holder leaves (HF-32.13)
	recallTimeout  = 2 * time.Second
)

// recallRetry repeats a request that only cached grants are blocking, while their holders give them up (HF-32.15).
type recallRetry struct {
	delay time.Duration // the last one; 0 before the first repetition
	until time.Time
}

// next returns the options with which to repeat a request that ended with err, after the delay. Otherwise it
// returns nil and the error to report.
func (r *recallRetry) next(ctx context.Context, opts *Options, err error) (*Options, error) {
	refusal, ok := errors.AsType[*Refusal](err)
	if !ok || !refusal.Recalling || !opts.HasLimit {
		return nil, err
	}
	if r.delay == 0 {
		r.until = time.Now().Add(recallTimeout)
	} else if !time.Now().Before(r.until) {
		return nil, err
	}
	r.delay = min(max(2*r.delay, minRecallDelay), maxRecallDelay)
	if !clock.Sleep(ctx, r.delay) {
		return nil, &Interrupted{Label: refusal.Label}
	}
	again := *opts
	again.WaitLimit = min(opts.WaitLimit, time.Millisecond)
	return &again, nil
}
