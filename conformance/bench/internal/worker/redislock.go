package worker

import (
	"context"
	"errors"
	"time"

	"github.com/bsm/redislock"
	"github.com/redis/go-redis/v9"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/load"
)

const (
	redisLockTTL = 30 * time.Second
	// redisRetryInterval is long enough that waiters do not slow the holder down.
	redisRetryInterval = 10 * time.Millisecond
)

// redislockClient has only exclusive locks.
type redislockClient struct{ redis *redis.Client }

func newRedislockClient(ctx context.Context, endpoints []string) (client, error) {
	c := redis.NewClient(&redis.Options{Addr: endpoints[0]})
	return redislockClient{c}, c.Ping(ctx).Err()
}

func (c redislockClient) acquire(ctx context.Context, _ request, name string) (context.Context, load.Release, error) {
	lock, err := redislock.Obtain(ctx, c.redis, name, redisLockTTL, &redislock.Options{RetryStrategy: redislock.LinearBackoff(redisRetryInterval)})
	if err != nil {
		return nil, nil, err
	}
	return ctx, lock.Release, nil
}

func (redislockClient) watch(context.Context, string) (func() error, error) {
	return nil, errors.ErrUnsupported
}

func (redislockClient) count(context.Context, string) (int, error) { return 0, errors.ErrUnsupported }

func (c redislockClient) close(context.Context) error { return c.redis.Close() }
