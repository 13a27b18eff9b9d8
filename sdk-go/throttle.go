package holdfast

import (
	"context"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

// awaitPause waits until the pause that an overloaded cluster has requested is over (HF-11.18). start is when
// the acquire began. It returns cfg with the rest of its wait limit, or ErrRateLimited if the pause outlasts that
// limit. A try-acquire waits for up to the call timeout.
func (c *Client) awaitPause(ctx context.Context, s *session.Session, cfg *acquireConfig, start time.Time, label string) (*acquireConfig, error) {
	throttle := s.Throttle()
	if !throttle.Busy() {
		return cfg, nil
	}
	limit := maxTimeout
	if cfg.WaitLimit > 0 {
		limit = cfg.WaitLimit - time.Since(start)
	} else if timeout := cfg.ResponseTimeout(ctx, c.cfg.callTimeout); timeout > 0 {
		limit = timeout
	}
	pause := throttle.Remaining()
	if pause > 0 {
		untilClose, done := cancelWith(ctx, c.closing)
		defer done()
		switch slept, err := clock.Sleep(untilClose, min(pause, limit)), pausedError(label, pause-limit); {
		case ctx.Err() != nil:
			return nil, contextError(ctx, label, err)
		case !slept: // a closing session still accepts an acquire under a held lock
			return cfg, nil
		case pause >= limit:
			return nil, err
		}
	}
	rest := *cfg
	if cfg.WaitLimit > 0 {
		rest.WaitLimit = max(limit-pause, time.Millisecond)
	}
	return &rest, nil
}

func pausedError(label string, remaining time.Duration) error {
	return &Error{Reason: ErrRateLimited, Message: label + ": the cluster is overloaded, and has asked this client to pause",
		Hint: "this attempt had no effect; retry later", RetryAfter: max(remaining, 0)}
}
