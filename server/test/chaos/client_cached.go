package chaos

import (
	"context"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
)

const (
	// cachedNamespace has no audit rule, because the server does not let clients cache audited names.
	cachedNamespace = "cached"
	cachedRoot      = "hot"
	usesPerStep     = 8
)

// cachedStep uses a lock several times in a row. That is usually the process's own, so that there are hits. Otherwise
// it is another client's or the common parent, so that there are recalls.
func (c *client) cachedStep(ctx context.Context, sdk *holdfast.Client) error {
	use, uses := lockUse{Client: c.config.Name, Name: cachedRoot + "/" + c.config.Name, Shared: rand.IntN(6) == 0}, usesPerStep
	switch rand.IntN(24) {
	case 0:
		use.Name, uses = cachedRoot, 2
	case 1, 2:
		own, _ := strconv.Atoi(strings.TrimPrefix(c.config.Name, "c")) // the running clients have nearby numbers
		use.Name, uses = cachedRoot+"/c"+strconv.Itoa(own-numClients+1+rand.IntN(2*numClients-1)), 2
	}
	lock := sdk.Lock(use.Name)
	if use.Shared {
		lock = lock.Shared()
	}
	options := []holdfast.AcquireOption{holdfast.WithWaitLimit([]time.Duration{0, time.Millisecond, maxWait, maxWait, maxWait, maxWait}[rand.IntN(6)])}
	if rand.IntN(16) == 0 {
		uses = 1
	} else {
		options = append(options, holdfast.WithCached())
	}
	for range uses {
		if err := c.useLock(ctx, lock, use, options); err != nil {
			return err
		}
	}
	return nil
}

// useLock holds a lock briefly, or now and then beyond the reuse period. It reports the use if the handle was valid throughout.
func (c *client) useLock(ctx context.Context, lock *holdfast.Lock, use lockUse, options []holdfast.AcquireOption) error {
	use.Requested = now()
	h, err := lock.Acquire(ctx, options...)
	if err != nil {
		return err
	}
	use.Start, use.Token = now(), h.Token()
	length := rand.N(4 * time.Millisecond)
	if rand.IntN(1000) == 0 {
		length += reusePeriod
	}
	c.sleep(length)
	use.End = now()
	if h.Check() == nil {
		c.reporter.report(message{LockUse: &use})
	}
	return h.Release(context.WithoutCancel(ctx))
}
