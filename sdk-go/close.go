package holdfast

import (
	"context"
	"fmt"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

const defaultCloseTimeout = 10 * time.Second

// CloseOption configures [Client.Close].
type CloseOption func(*closeConfig)

type closeConfig struct{ release bool }

// ReleaseLocks makes [Client.Close] release all locks at once, even if work is still running under
// them. Their handles are lost with [LostClosed].
func ReleaseLocks() CloseOption { return func(c *closeConfig) { c.release = true } }

// Close waits for the client's locks to be released, and then closes its session (HF-11.9).
//
// New and waiting acquires fail with [ErrClosed], except those made under a lock that is still held.
// Watches end, and the functions of [Election.Lead] and [Group.Run] are cancelled. Renewals and other calls
// continue until the wait is over. Detached grants are not affected, but [Client.Under] then reports its grant as lost.
//
// Close waits until the deadline of ctx, or for 10s if there is none. It ignores the cancellation of
// ctx, so a deferred Close works with the context that a signal has cancelled. It does not wait for
// the handles that enclose ctx. Handles that remain are lost with [LostClosed] and logged, and their
// locks expire with the session's TTL instead of being released; Close still returns nil.
//
// Close then tries to reach the server for at least 5s. Further calls wait until the first has
// finished or their deadline has passed, and return nil.
func (c *Client) Close(ctx context.Context, opts ...CloseOption) error {
	var cfg closeConfig
	for _, opt := range opts {
		opt(&cfg)
	}
	block := scopeOf(ctx, c).handle
	deadline, hasDeadline := ctx.Deadline()
	if !hasDeadline {
		deadline = time.Now().Add(defaultCloseTimeout)
	}

	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		var expired <-chan time.Time
		if hasDeadline {
			expired = time.After(time.Until(deadline))
		}
		select {
		case <-c.done:
		case <-expired:
		}
		return nil
	}
	defer close(c.done)
	c.closed = true
	future := c.current
	c.mu.Unlock()

	var s *session.Session
	if future != nil {
		future.cancel()
		<-future.done
		s = future.s
	}
	var err error
	if s != nil && !cfg.release {
		s.RefuseAcquires()
		c.cache.Load().Close()
		c.beginClosing()
		s.Drain(block.reference(), deadline)
	}
	if s != nil {
		err = c.closeSession(ctx, s)
	}
	c.cancel()
	c.wg.Wait()
	c.router.Close()
	return err
}

// closeSession ends s locally and at the server, which releases its grants.
func (c *Client) closeSession(ctx context.Context, s *session.Session) error {
	ctx, cancel := withReleaseGrace(ctx, c.cfg.callTimeout)
	defer cancel()
	return retryError(ctx, fmt.Sprintf("close session %d", s.ID()), s.Close(ctx))
}
