package holdfast

import (
	"context"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
)

// awaitThrottle waits until the pause that an overloaded cluster has requested is over (HF-11.18). It
// returns cfg with the rest of its wait limit, or ErrRateLimited if the pause outlasts that limit. A
// try-acquire waits for up to the call timeout.
func (c *Client) awaitThrottle(ctx context.Context, cfg *acquireConfig, label string) (*acquireConfig, error) {
	pause := c.router.Current().Throttle.Remaining()
	if pause == 0 {
		return cfg, nil
	}
	limit := maxTimeout
	if cfg.waitLimit > 0 {
		limit = cfg.waitLimit
	} else if timeout := c.responseTimeout(ctx, cfg); timeout > 0 {
		limit = timeout
	}
	ctx, done := cancelWith(ctx, c.closing)
	defer done()
	err := &Error{Reason: ErrRateLimited, Message: label + ": the cluster is overloaded, and has asked this client to pause",
		Hint: "this attempt had no effect; retry later", RetryAfter: max(pause-limit, 0)}
	if !clock.Sleep(ctx, min(pause, limit)) {
		return nil, contextError(ctx, label, err)
	}
	if pause >= limit {
		return nil, err
	}
	rest := *cfg
	if cfg.waitLimit > 0 && cfg.nonce == "" { // a request with a nonce must be repeatable (HF-7.1)
		rest.waitLimit = max(limit-pause, time.Millisecond)
	}
	return &rest, nil
}
