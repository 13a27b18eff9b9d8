package session

import (
	"context"
	"slices"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

const maxNamesInWarning = 16

// closePhase determines which acquires a session still accepts.
type closePhase uint8

const (
	notClosing closePhase = iota
	draining              // only those made under a held lock
	drained               // none
)

// RefuseAcquires fails new and pending acquires with CLOSED, except those made under a held lock.
func (s *Session) RefuseAcquires() {
	s.lock()
	defer s.unlock()
	s.refuseAcquiresLocked(draining)
}

// refuseAcquiresLocked enters a phase, and cancels the pending acquires that it does not admit.
func (s *Session) refuseAcquiresLocked(phase closePhase) {
	s.phase = phase
	for _, h := range s.holds {
		h.retireLocked()
	}
	for _, o := range s.pendingLocked() {
		if o.awaited && !s.admitsLocked(o) {
			o.err = errClosed()
			s.wakeLocked(o)
			s.abandonLocked(o)
		}
	}
}

func (s *Session) admitsLocked(o *op) bool {
	if s.phase == notClosing || o.kind != opAcquire {
		return true
	}
	return s.phase == draining && (!o.owner.holds.empty() ||
		slices.ContainsFunc(o.cfg.Around, func(r *Reference) bool { return s.holds[r.hold.id] == r.hold }))
}

// pendingLocked returns the operations that have not finished. The list may contain duplicates.
func (s *Session) pendingLocked() []*op {
	ops := slices.Concat(s.newQueue, s.retryQueue)
	for o := s.unfinished.first; o != nil; o = s.unfinished.next(o) {
		ops = append(ops, o)
	}
	return slices.DeleteFunc(ops, func(o *op) bool { return o.finished })
}

// Drain waits until the session holds nothing but block, which may be nil, and the references around it, at most until the
// deadline. If any lock is still held, it ends the session locally, so that the lock expires.
func (s *Session) Drain(block *Reference, deadline time.Time) {
	enclosing := map[*hold]bool{}
	for r := block; r != nil; r = r.outer {
		enclosing[r.hold] = true
	}
	s.lock()
	defer s.unlock()
	s.awaitLocked(deadline, func() bool {
		for _, h := range s.holds {
			if !enclosing[h] && h.inUseLocked() && h.refs > h.abandoned {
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
		if h.inUseLocked() {
			names = append(names, h.name)
		}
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
func (s *Session) settleLocked() {
	s.refuseAcquiresLocked(drained)
	s.awaitLocked(time.Now().Add(settleTimeout), func() bool {
		return !slices.ContainsFunc(s.pendingLocked(), func(o *op) bool { return o.mandatory() || o.abandoned })
	})
}

// awaitLocked releases the mutex until done returns true, the session ends or the deadline passes.
func (s *Session) awaitLocked(deadline time.Time, done func() bool) {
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
func (s *Session) notifyCloseLocked() {
	if s.phase == notClosing {
		return
	}
	select {
	case s.progress <- struct{}{}:
	default:
	}
}

// Close ends the session locally and at the server, which releases its grants.
func (s *Session) Close(ctx context.Context) error {
	s.lock()
	s.settleLocked()
	live := s.ended == nil
	if live {
		s.endLocked(errClosed(), LostClosed, "the client was closed")
	}
	s.unlock()
	if live {
		return s.closeAtServer(ctx, false)
	}
	return nil
}

func (s *Session) closeAtServer(ctx context.Context, abandon bool) error {
	opts := transport.CallOptions{Pool: transport.ControlPool, BypassBreaker: true,
		Timeout: transport.AttemptTimeout}
	req := &v1.CloseSessionRequest{SessionId: s.id, Abandon: abandon}
	_, _, err := transport.Retry(ctx, s.transport, opts,
		func(ctx context.Context, svc *transport.Services) (*v1.CloseSessionResponse, error) {
			return svc.Session().CloseSession(ctx, req)
		})
	switch reasonOf(err) {
	case apierror.SessionExpired, apierror.SessionNotFound:
		return nil // already ended
	}
	return err
}
