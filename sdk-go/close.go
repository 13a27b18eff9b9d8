package holdfast

import (
	"context"
	"slices"
	"time"
)

const (
	defaultCloseTimeout = 10 * time.Second
	maxNamesInWarning   = 16
)

// CloseOption configures [Client.Close].
type CloseOption func(*closeConfig)

type closeConfig struct{ release bool }

// ReleaseLocks makes [Client.Close] release all locks at once, even if work is still running under
// them. Their handles are lost with [LostClosed].
func ReleaseLocks() CloseOption { return func(c *closeConfig) { c.release = true } }

// Close waits for the client's locks to be released, and then closes its session (HF-11.9).
//
// New and waiting acquires fail with [ErrClosed], except those made under a lock that is still held.
// Watches end, and the function of [Election.Lead] is cancelled. Renewals and other calls continue
// until the wait is over. Detached grants are not affected.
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

	var s *session
	if future != nil {
		future.cancel()
		<-future.done
		s = future.s
	}
	var err error
	if s != nil && !cfg.release {
		s.refuseAcquires(draining)
		c.beginClosing()
		s.drain(block, deadline)
	}
	if s != nil {
		err = s.close(ctx)
	}
	c.cancel()
	c.wg.Wait()
	c.router.Close()
	return err
}

// closePhase determines which acquires a session still accepts.
type closePhase uint8

const (
	notClosing closePhase = iota
	draining              // only those made under a held lock
	drained               // none
)

// refuseAcquires enters a phase, and cancels the pending acquires that it does not admit.
func (s *session) refuseAcquires(phase closePhase) {
	s.lock()
	defer s.unlock()
	s.refuseAcquiresLocked(phase)
}

func (s *session) refuseAcquiresLocked(phase closePhase) {
	s.phase = phase
	for _, o := range s.pendingLocked() {
		if o.awaited && !s.admitsLocked(o) {
			o.err = errClosed()
			s.wakeLocked(o)
			s.abandonLocked(o)
		}
	}
}

func (s *session) admitsLocked(o *op) bool {
	if s.phase == notClosing || o.kind != opAcquire {
		return true
	}
	return s.phase == draining && (!o.owner.holds.empty() ||
		slices.ContainsFunc(o.cfg.listed, func(g listedGrant) bool { return g.hold != nil && s.holds[g.hold.id] == g.hold }))
}

// pendingLocked returns the operations that have not finished. The list may contain duplicates.
func (s *session) pendingLocked() []*op {
	ops := slices.Concat(s.newQueue, s.retryQueue)
	for o := s.unfinished.first; o != nil; o = s.unfinished.next(o) {
		ops = append(ops, o)
	}
	return slices.DeleteFunc(ops, func(o *op) bool { return o.finished })
}

// drain waits until the session holds nothing but block and the handles around it, at most until the
// deadline. If any lock is still held, it ends the session locally, so that the lock expires.
func (s *session) drain(block *Handle, deadline time.Time) {
	enclosing := map[*hold]bool{}
	for h := block; h != nil; h = h.outer {
		enclosing[h.hold] = true
	}
	s.lock()
	defer s.unlock()
	s.awaitLocked(deadline, func() bool {
		for _, h := range s.holds {
			if !enclosing[h] && h.refs > h.abandoned {
				return false
			}
		}
		return true
	})
	s.refuseAcquiresLocked(drained)
	if len(s.holds) > 0 {
		s.settleLocked()
	}
	if len(s.holds) == 0 {
		return
	}
	var names []string
	for _, h := range s.holds {
		names = append(names, h.name)
	}
	slices.Sort(names)
	s.warnLocked("the client was closed while it held locks; they expire with its session",
		"locks", names[:min(len(names), maxNamesInWarning)], "count", len(names), "ttl", s.ttl)
	s.endLocked(errClosed(), LostClosed, "the client was closed")
}

// settleTimeout bounds settleLocked.
const settleTimeout = 2 * time.Second

// settleLocked cancels the pending acquires, and waits for the results of releases and cancellations (HF-11.9).
// Otherwise, a grant that no caller received would keep its minimum hold, or last until the session expires.
func (s *session) settleLocked() {
	s.refuseAcquiresLocked(drained)
	s.awaitLocked(time.Now().Add(settleTimeout), func() bool {
		return !slices.ContainsFunc(s.pendingLocked(), func(o *op) bool { return o.mandatory() || o.abandoned })
	})
}

// awaitLocked releases the mutex until done returns true, the session ends or the deadline passes.
func (s *session) awaitLocked(deadline time.Time, done func() bool) {
	timeout := time.NewTimer(time.Until(deadline))
	defer timeout.Stop()
	for expired := false; !expired && s.ended == nil && !done(); {
		s.unlock()
		select {
		case <-s.progress:
		case <-s.ctx.Done():
		case <-timeout.C:
			expired = true
		}
		s.lock()
	}
}

// notifyCloseLocked wakes awaitLocked after a hold or an operation has ended.
func (s *session) notifyCloseLocked() {
	if s.phase == notClosing {
		return
	}
	select {
	case s.progress <- struct{}{}:
	default:
	}
}
