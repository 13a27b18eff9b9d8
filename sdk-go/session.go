package holdfast

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

const (
	minMargin = 50 * time.Millisecond
	// nanosPerClusterMS is the minimum local duration of 1ms of cluster time, given that clock
	// rates may differ by 1% (HF-2.9).
	nanosPerClusterMS = 990_000
	maxCheckInterval  = time.Second // timers stop during suspend, so deadlines are also polled
)

// session is the client side of one server session: its deadline, grants and operations. It runs
// the goroutines keepAlive, eventLoop and up to two of sendLoop, and a timer calls checkDeadlines.
//
// mu guards the fields below it, and the session's ops, holds, owners and handles. It is locked
// after Client.mu and runScope.mu and before the transport's mutexes, and is never held during an
// RPC.
type session struct {
	c         *Client
	transport *transport.Transport
	clock     clock.Clock
	id        uint64
	ttl       time.Duration
	epoch     uint32
	start     time.Time

	ctx    context.Context // cancelled when the session ends
	cancel context.CancelFunc

	mu               sync.Mutex
	ended            error       // the error for further operations; nil while the session is live
	done             atomic.Bool // ended != nil, readable without mu
	lost             LostReason
	anchor           time.Duration // maps cluster time to local time; see anchorLocked
	deadlineMS       int64         // in cluster time; never decreases
	renewedAt        time.Duration // send time of the last request known to have renewed the session
	rtt              time.Duration // smoothed round-trip time
	atRisk           chan struct{} // closed while a renewal is overdue
	isAtRisk         bool
	checkTimer       *time.Timer   // calls checkDeadlines
	nextCheck        time.Duration // when lock deadlines are checked next, on s.clock
	nextCheckElapsed time.Duration // when checkTimer fires, in s.elapsed time

	lastOwner atomic.Uint64
	holds     map[int64]*hold
	timed     deadlineHeap
	// earlyLosses holds, by grant ID, the LOST events that may have overtaken the response with the
	// grant.
	earlyLosses map[int64]*v1.EventsResponse
	// pendingReleases counts, by grant ID, the releases owed for lost or abandoned grants. The
	// entry is dropped when the server reports the grant's end; otherwise see releasePendingLocked.
	pendingReleases map[int64]int
	downgrades      map[int64]*downgrade // by grant ID
	// pruneDowngradesAt is the size of downgrades at which obsolete entries are next removed.
	pruneDowngradesAt int

	batcher
	eventState
}

// openSession opens a session and starts its goroutines. All retries use the same nonce, so a lost
// response does not create a second session (HF-7.4).
func openSession(ctx context.Context, c *Client) (*session, error) {
	req := &v1.OpenSessionRequest{Namespace: c.cfg.namespace, Ttl: durationToProto(c.cfg.ttl),
		Metadata: c.cfg.metadata, Nonce: newNonce()}
	opts := transport.CallOptions{Pool: transport.ControlPool, Timeout: transport.AttemptTimeout}
	resp, timing, err := callWithRetry(ctx, c.transport, opts, "open session",
		func(ctx context.Context, svc *transport.Services) (*v1.OpenSessionResponse, error) {
			return svc.Session().OpenSession(ctx, req)
		})
	if err != nil {
		return nil, err
	}
	s := &session{c: c, transport: c.transport, clock: c.cfg.clock,
		id: resp.GetSessionId(), ttl: resp.GetTtl().AsDuration(),
		epoch:       resp.GetCluster().GetEpoch(),
		atRisk:      make(chan struct{}),
		holds:       make(map[int64]*hold),
		earlyLosses: make(map[int64]*v1.EventsResponse), pendingReleases: make(map[int64]int),
		downgrades: make(map[int64]*downgrade)}
	s.batcher.init()
	s.start = time.Now()
	if s.ttl <= 0 {
		s.ttl = c.cfg.ttl
	}
	s.ctx, s.cancel = context.WithCancel(c.ctx)
	s.rtt = timing.RTT
	s.anchorLocked(timing, resp.GetStamp(), resp.GetDeadlines())
	s.lock()
	s.checkTimer = time.AfterFunc(0, s.checkDeadlines)
	s.unlock()
	c.wg.Go(s.keepAlive)
	c.wg.Go(s.eventLoop)
	return s, nil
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
func (s *session) anchorLocked(timing transport.Timing, stamp *v1.Stamp, d *v1.Deadlines) {
	if stamp == nil {
		return
	}
	anchor := timing.Sent - time.Duration(stamp.GetTimeMs()*nanosPerClusterMS)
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

func (s *session) extendDeadlineLocked(d *v1.Deadlines) {
	s.deadlineMS = max(s.deadlineMS, d.GetSessionMs())
}

// validUntilLocked converts a deadline in cluster time to local time, minus the margin of HF-11.2.
func (s *session) validUntilLocked(deadlineMS int64) time.Duration {
	margin := max(minMargin, 2*s.rtt) + s.c.cfg.safetyMargin
	return s.anchor + time.Duration(deadlineMS*nanosPerClusterMS) - margin
}

func (s *session) hasEnded() bool {
	s.lock()
	defer s.unlock()
	return s.ended != nil
}

// riskTimeLocked returns the local time at which the session becomes at risk unless it is renewed.
func (s *session) riskTimeLocked() time.Duration { return s.renewedAt + s.ttl/2 }

func (s *session) clearRiskLocked() {
	if s.isAtRisk {
		s.isAtRisk = false
		s.atRisk = make(chan struct{})
	}
}

// keepAlive renews the session a third of its TTL after the last renewal, with 10% jitter, and
// retries sooner after a failure (HF-11.1). Every batch also counts as a renewal.
func (s *session) keepAlive() {
	maxAttempt := max(100*time.Millisecond, s.ttl/6)
	opts := transport.CallOptions{Pool: transport.ControlPool, BypassBreaker: true,
		Timeout: min(transport.AttemptTimeout, maxAttempt), MaxTimeout: maxAttempt}
	for failures := 0; ; {
		if !s.sleepUntilRenewal(failures) {
			return
		}
		if s.untilRenewal(failures) > s.ttl/10 {
			continue // a batch renewed the session in the meantime
		}
		s.lock()
		req := &v1.RenewSessionRequest{SessionId: s.id, Acked: s.ackedLocked()}
		s.unlock()
		resp, timing, err := callOnce(s.ctx, s.transport, opts,
			func(ctx context.Context, svc *transport.Services) (*v1.RenewSessionResponse, error) {
				return svc.Session().RenewSession(ctx, req)
			})
		if s.ctx.Err() != nil {
			return
		}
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
func (s *session) sleepUntilRenewal(failures int) bool {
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
func (s *session) untilRenewal(failures int) time.Duration {
	if failures > 0 {
		return min(transport.Backoff(failures), time.Duration(rand.Int64N(int64(s.ttl/10))))
	}
	s.lock()
	defer s.unlock()
	jitter := 0.9 + 0.2*rand.Float64()
	due := s.renewedAt + time.Duration(float64(s.ttl/3)*jitter)
	return due - s.clock.Now()
}

// checkDeadlines marks the session as at risk or lost, expires holds, and times out operations. It
// then schedules itself for the next deadline, or after maxCheckInterval.
func (s *session) checkDeadlines() {
	s.lock()
	defer s.unlock()
	if s.ended != nil {
		return
	}
	now := s.clock.Now()
	if s.validUntilLocked(s.deadlineMS) <= now {
		s.markLostLocked(LostExpired, "the session could not be renewed in time", true)
		return
	}
	if !s.isAtRisk && s.riskTimeLocked() <= now {
		s.isAtRisk = true
		close(s.atRisk)
		s.logLocked(slog.LevelWarn, "renewal is overdue; locks are at risk", "last", now-s.renewedAt, "err", s.c.lastError())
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
	if next := s.timeOutOpsLocked(elapsed); next > 0 {
		wait = min(wait, max(next-elapsed, time.Millisecond))
	}
	s.nextCheckElapsed = elapsed + wait
	s.checkTimer.Reset(wait)
}

// logLocked logs in a goroutine, so that a blocked handler cannot delay renewals or loss
// notifications.
func (s *session) logLocked(level slog.Level, message string, args ...any) {
	s.c.wg.Go(func() { s.c.log.With("session", s.id).Log(context.Background(), level, message, args...) })
}

// checkSessionError marks the session as lost if an RPC error shows that it no longer exists.
func (s *session) checkSessionError(err error) {
	e := asError(err)
	if e == nil {
		return
	}
	s.lock()
	defer s.unlock()
	switch e.Reason {
	case ReasonSessionExpired:
		s.markLostLocked(lostReasonOf(e.Ended), e.Message, false)
	case ReasonSessionNotFound:
		s.markLostLocked(LostForked, e.Message, false)
	}
}

// checkEpoch marks the session as lost if the cluster has been restored since it was opened
// (HF-6.2).
func (s *session) checkEpoch(ref *v1.ClusterRef) {
	if ref.GetClusterId() == "" || ref.GetEpoch() <= s.epoch {
		return
	}
	s.lock()
	defer s.unlock()
	s.markLostLocked(LostForked, fmt.Sprintf("the cluster was restored and is now in epoch %d", ref.GetEpoch()), false)
}

// lostReasonOf is lostReasonFromProto for the public EndReason.
func lostReasonOf(ended EndReason) LostReason {
	return lostReasonFromProto(v1.EndReason(v1.EndReason_value["END_REASON_"+string(ended)]))
}

// markLostLocked ends the session permanently. With notifyServer it also abandons the session at
// the server, so that waiters need not wait for its TTL (HF-11.3).
func (s *session) markLostLocked(reason LostReason, detail string, notifyServer bool) {
	if s.ended != nil {
		return
	}
	s.lost = reason
	s.endLocked(&Error{Reason: ReasonSessionExpired,
		Message: fmt.Sprintf("session %d is lost: %s: %s", s.id, reason, detail)}, reason, detail)
	if reason != LostClosed {
		s.logLocked(slog.LevelError, "session is lost", "reason", reason, "detail", detail)
	}
	if notifyServer {
		s.c.wg.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), releaseGrace) // not c.ctx: Close must let it finish
			defer cancel()
			_ = s.closeAtServer(ctx, true) // on failure, the session expires with its TTL
		})
	}
}

// endLocked ends the session locally: its holds are lost, its operations fail with err, and its
// goroutines stop.
func (s *session) endLocked(err error, reason LostReason, detail string) {
	s.ended = err
	s.done.Store(true)
	for _, h := range s.holds {
		h.markLostLocked(reason, detail)
	}
	s.failAllLocked(err)
	s.checkTimer.Stop()
	s.cancel()
}

// close ends the session locally and at the server, which releases its grants.
func (s *session) close(ctx context.Context) error {
	s.lock()
	ended := s.ended != nil
	if !ended {
		s.endLocked(errClosed(), LostClosed, "the client was closed")
	}
	s.unlock()
	if ended {
		return nil
	}
	ctx, cancel := withReleaseGrace(ctx, s.c.cfg.callTimeout)
	defer cancel()
	return s.closeAtServer(ctx, false)
}

func (s *session) closeAtServer(ctx context.Context, abandon bool) error {
	opts := transport.CallOptions{Pool: transport.ControlPool, BypassBreaker: true,
		Timeout: transport.AttemptTimeout}
	req := &v1.CloseSessionRequest{SessionId: s.id, Abandon: abandon}
	_, _, err := callWithRetry(ctx, s.transport, opts, fmt.Sprintf("close session %d", s.id),
		func(ctx context.Context, svc *transport.Services) (*v1.CloseSessionResponse, error) {
			return svc.Session().CloseSession(ctx, req)
		})
	switch reasonOf(err) {
	case ReasonSessionExpired, ReasonSessionNotFound:
		return nil // already ended
	}
	return err
}

// withReleaseGrace returns a context for a release. It ignores the cancellation of ctx for the
// first 5s (HF-11.9), and expires after timeout or 5s, whichever is longer.
func withReleaseGrace(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), max(timeout, releaseGrace))
	grace, expire := context.WithCancelCause(grace)
	start := time.Now()
	stop := context.AfterFunc(ctx, func() {
		if clock.Sleep(grace, releaseGrace-time.Since(start)) {
			expire(context.DeadlineExceeded)
		}
	})
	return grace, func() {
		stop()
		cancel()
	}
}
