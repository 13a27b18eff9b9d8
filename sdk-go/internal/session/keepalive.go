package session

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/dial"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/jitter"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

const (
	minMargin = 50 * time.Millisecond
	// nanosPerClusterMS is the minimum local duration of 1ms of cluster time, given that clock
	// rates may differ by 1% (HF-2.9).
	nanosPerClusterMS = 990_000
	maxCheckInterval  = time.Second // timers stop during suspend, so deadlines are also polled
)

// keepAlive renews the session a third of its TTL after the last renewal, with 10% jitter, and
// retries sooner after a failure (HF-11.1). Every batch also counts as a renewal.
func (s *Session) keepAlive() {
	maxAttempt := max(100*time.Millisecond, s.ttl/6)
	opts := transport.CallOptions{Pool: transport.ControlPool, BypassBreaker: true, Sticky: true,
		Awaited: func() bool { return false }, Timeout: min(transport.AttemptTimeout, maxAttempt), MaxTimeout: maxAttempt}
	for failures := 0; ; {
		if !s.sleepUntilRenewal(failures) {
			return
		}
		if s.untilRenewal(failures) > s.ttl/10 {
			continue // a batch renewed the session in the meantime
		}
		s.lock()
		req := &v1.RenewSessionRequest{SessionId: s.id, Acked: s.ackedLocked(), KnownDeadlineMs: s.deadlineMS}
		deadline := time.Now().Add(s.validUntilLocked(s.deadlineMS) - s.clock.Now())
		s.unlock()
		resp, timing, err := transport.Once(s.ctx, s.transport, opts,
			func(ctx context.Context, svc *transport.Services) (*v1.RenewSessionResponse, error) {
				return svc.Session().RenewSession(dial.Urgent(ctx, deadline), req)
			})
		if s.ctx.Err() != nil {
			return
		}
		s.lock()
		s.renewalErr = err
		s.unlock()
		if err != nil {
			failures++
			s.checkSessionError(err)
			continue
		}
		failures = 0
		s.lock()
		s.anchorLocked(timing, resp.GetStamp(), resp.GetDeadlines())
		s.moveStreamLocked()
		s.unlock()
		s.checkEpoch(resp.GetCluster())
	}
}

// sleepUntilRenewal waits until a renewal is due, and returns false if the session has ended. It
// also wakes when the session becomes at risk, because its timer does not advance during suspend.
func (s *Session) sleepUntilRenewal(failures int) bool {
	var overdue <-chan struct{}
	if failures == 0 {
		s.lock()
		overdue = s.atRisk
		s.unlock()
	}
	due := time.NewTimer(s.untilRenewal(failures))
	defer due.Stop()
	select {
	case <-due.C:
	case <-overdue:
	case <-s.ctx.Done():
	}
	return s.ctx.Err() == nil
}

// untilRenewal returns the delay before the next renewal attempt.
func (s *Session) untilRenewal(failures int) time.Duration {
	if failures > 0 {
		return min(transport.Backoff(failures), jitter.Below(s.ttl/10))
	}
	s.lock()
	defer s.unlock()
	factor := 0.9 + 0.2*jitter.Fraction()
	due := s.renewedAt + time.Duration(float64(s.ttl/3)*factor)
	return due - s.clock.Now()
}

// checkDeadlines marks the session as at risk or lost, expires holds, and times out operations. It
// then schedules itself for the next deadline, or after maxCheckInterval.
func (s *Session) checkDeadlines() {
	s.lock()
	defer s.unlock()
	if s.ended != nil {
		return
	}
	now := s.clock.Now()
	if s.validUntilLocked(s.deadlineMS) <= now {
		s.expireLocked()
		return
	}
	if !s.isAtRisk && s.riskTimeLocked() <= now {
		s.isAtRisk = true
		close(s.atRisk)
		s.logLocked(slog.LevelWarn, "renewal is overdue; locks are at risk", "last", now-s.renewedAt, "err", s.cfg.Export(s.transport.LastError()))
	}
	next := min(now+maxCheckInterval, s.validUntilLocked(s.deadlineMS))
	if !s.isAtRisk {
		next = min(next, s.riskTimeLocked())
	}
	for len(s.timed) > 0 {
		if first := s.timed[0]; first.checkLocked() == nil { // otherwise checkLocked removed it from the heap
			next = min(next, first.validUntilLocked())
			break
		}
	}
	s.nextCheck = max(next, now+time.Millisecond)
	wait := s.nextCheck - now
	elapsed := s.elapsed()
	s.warnIfBlockedLocked(elapsed)
	s.expireAbandonedLocked()
	if next := s.timeOutOpsLocked(elapsed); next > 0 {
		wait = min(wait, max(next-elapsed, time.Millisecond))
	}
	s.nextCheckElapsed = elapsed + wait
	s.checkTimer.Reset(wait)
}

// ExpireIfDue does not wait for checkDeadlines, which runs late in a process that was frozen (HF-11.40). s may be nil.
func (s *Session) ExpireIfDue(now time.Duration) {
	if s == nil {
		return
	}
	s.lock()
	defer s.unlock()
	if s.validUntilLocked(s.deadlineMS) <= now {
		s.expireLocked()
	}
}

// expireLocked marks the session as lost because its local deadline has passed.
func (s *Session) expireLocked() {
	detail := "the session could not be renewed in time"
	if s.renewalErr != nil {
		detail += fmt.Sprintf(": %s: %v", reasonOf(s.renewalErr), s.cfg.Export(s.renewalErr))
	}
	s.markLostLocked(LostExpired, detail, true)
}

// anchorLocked uses a response to relate cluster time to the local clock (HF-2.9), and records the
// renewal that the response implies.
//
// Suppose a request is sent at local time 10s and is stamped with cluster time 5s. When it was
// sent, cluster time was at most 5s. A deadline of 35s is therefore safe until local time 10s +
// (35s - 5s) * 0.99 = 39.7s. In general, deadline D is safe until
//
//	(sent - stamp*0.99) + D*0.99
//
// The first term is the anchor. Every response yields a safe one, so the session keeps the largest.
func (s *Session) anchorLocked(timing transport.Timing, stamp *v1.Stamp, d *v1.Deadlines) {
	if stamp == nil {
		return
	}
	anchor := timing.Sent - LocalDuration(stamp.GetTimeMs())
	if s.anchor == 0 || anchor > s.anchor {
		s.anchor = anchor
	}
	s.rtt += (timing.RTT - s.rtt) / 8
	s.extendDeadlineLocked(d)
	if d.GetSessionMs() > 0 && timing.Sent >= s.renewedAt {
		s.renewedAt = timing.Sent
		s.clearRiskLocked()
	}
}

func (s *Session) extendDeadlineLocked(d *v1.Deadlines) {
	s.deadlineMS = max(s.deadlineMS, d.GetSessionMs())
}

// validUntilLocked converts a deadline in cluster time to local time, minus the margin of HF-11.2.
func (s *Session) validUntilLocked(deadlineMS int64) time.Duration {
	return s.anchor + LocalDuration(deadlineMS) - Margin(s.rtt) - s.cfg.SafetyMargin
}

// LocalDuration returns the least time that passes locally during the given milliseconds of cluster time.
func LocalDuration(clusterMS int64) time.Duration {
	return time.Duration(clusterMS * nanosPerClusterMS)
}

// Margin returns how long before a deadline the client stops trusting a grant (HF-11.2).
func Margin(rtt time.Duration) time.Duration { return max(minMargin, 2*rtt) }

// riskTimeLocked returns the local time at which the session becomes at risk unless it is renewed.
func (s *Session) riskTimeLocked() time.Duration { return s.renewedAt + s.ttl/2 }

func (s *Session) clearRiskLocked() {
	if s.isAtRisk {
		s.isAtRisk = false
		s.atRisk = make(chan struct{})
	}
}
