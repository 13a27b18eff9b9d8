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
	// nanosPerClusterMS is how many nanoseconds of the client's clock a millisecond of cluster time lasts at
	// least: 0.99 of one, since the clocks may differ by 1 % (HF-2.9).
	nanosPerClusterMS = 990_000
	maxCheckInterval  = time.Second // how often deadlines are looked at, in case the machine slept
)

// session is one session: its life, what it holds and what it asks for. Everything behind mu may
// be touched by any goroutine; those of its own are keepAlive, listen and sender, and a timer calls inspect.
type session struct {
	c         *Client
	transport *transport.Transport
	clock     clock.Clock
	id        uint64
	ttl       time.Duration
	epoch     uint32
	start     time.Time

	ctx    context.Context // ends with the session
	cancel context.CancelFunc

	mu               sync.Mutex
	ended            error       // why the session is over; nil while it lives
	done             atomic.Bool // whether it is
	lost             LostReason
	anchor           time.Duration // the greatest of sent - T x 0.99 over all anchors
	deadlineMS       int64         // deadline in cluster time, ms
	renewedAt        time.Duration // when the last command was sent that is known to have renewed it
	rtt              time.Duration // smoothed round trip
	atRisk           chan struct{} // closed while a renewal is overdue
	isAtRisk         bool
	checkTimer       *time.Timer   // calls inspect
	nextCheck        time.Duration // when it looks at the deadlines next
	nextCheckElapsed time.Duration // the same by ticks

	lastOwner   atomic.Uint64
	holds       map[int64]*hold
	timed       deadlineHeap
	earlyLosses map[int64]*v1.EventsResponse
	// pendingReleases are the uses of grants that nobody has any more, until the service says that it has ended them.
	pendingReleases map[int64]int
	downgrades      map[int64]*downgrade // by grant
	// pruneDowngradesAt is how many there may be before those are forgotten that no answer can be about any more.
	pruneDowngradesAt int

	batcher
	eventState
}

// openSession opens a session. It is retried with one nonce until ctx ends, so that a lost answer
// leaves no second session behind.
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
	c.wg.Go(s.keepAlive) // Close waits for the goroutines of every session there was
	c.wg.Go(s.eventLoop)
	return s, nil
}

// anchorLocked takes an answer to a command as an anchor: at the instant it was sent, cluster time
// had not passed its stamp (HF-2.9). Every anchor bounds every deadline from below, so only the
// greatest is kept.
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

// extendDeadlineLocked notes a deadline of the session; deadlines only rise.
func (s *session) extendDeadlineLocked(d *v1.Deadlines) {
	s.deadlineMS = max(s.deadlineMS, d.GetSessionMs())
}

// validUntilLocked is until when a deadline in cluster time may be relied on.
func (s *session) validUntilLocked(deadlineMS int64) time.Duration {
	margin := max(minMargin, 2*s.rtt) + s.c.cfg.safetyMargin
	return s.anchor + time.Duration(deadlineMS*nanosPerClusterMS) - margin
}

func (s *session) hasEnded() bool {
	s.lock()
	defer s.unlock()
	return s.ended != nil
}

// riskTimeLocked is when a renewal counts as overdue.
func (s *session) riskTimeLocked() time.Duration { return s.renewedAt + s.ttl/2 }

func (s *session) clearRiskLocked() {
	if s.isAtRisk {
		s.isAtRisk = false
		s.atRisk = make(chan struct{})
	}
}

// keepAlive renews the session at a third of its ttl after the last command that renewed it, with
// 10 % of jitter, and sooner again after a failure (HF-11.1).
func (s *session) keepAlive() {
	maxAttempt := max(100*time.Millisecond, s.ttl/6)
	opts := transport.CallOptions{Pool: transport.ControlPool, BypassBreaker: true,
		Timeout: min(transport.AttemptTimeout, maxAttempt), MaxTimeout: maxAttempt}
	for failures := 0; ; {
		if !s.sleepUntilRenewal(failures) {
			return
		}
		if s.untilRenewal(failures) > s.ttl/10 {
			continue // another command has renewed it meanwhile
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

// sleepUntilRenewal waits for the time of the next renewal, and says whether the session still lives. Its timer stands still while the
// machine sleeps; inspect notices that.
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

// untilRenewal is how long to wait before the next renewal.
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

// checkDeadlines raises the alarm when a renewal is overdue, and ends what has passed its deadline. It looks again
// after a second at the latest, because timers stand still while the machine sleeps.
func (s *session) checkDeadlines() {
	s.lock()
	defer s.unlock()
	if s.ended != nil {
		return
	}
	now := s.clock.Now()
	if s.validUntilLocked(s.deadlineMS) <= now {
		s.markLostLocked(LostExpired, "no renewal got through in time", true)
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
		if first := s.timed[0]; first.checkLocked() == nil { // otherwise it is lost, and has left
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

// logLocked logs beside the session: a handler that blocks must not keep it from renewing, nor from telling a loss.
func (s *session) logLocked(level slog.Level, message string, args ...any) {
	s.c.wg.Go(func() { s.c.log.With("session", s.id).Log(context.Background(), level, message, args...) })
}

// checkSessionError looks at the error of any call of the session: some say that the session is over.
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

// checkEpoch ends the session if the cluster was restored since it was opened (HF-6.2).
func (s *session) checkEpoch(ref *v1.ClusterRef) {
	if ref.GetClusterId() == "" || ref.GetEpoch() <= s.epoch {
		return
	}
	s.lock()
	defer s.unlock()
	s.markLostLocked(LostForked, fmt.Sprintf("epoch %d began", ref.GetEpoch()), false)
}

// lostReasonOf is why what the session held was lost, by the reason of its end.
func lostReasonOf(ended EndReason) LostReason {
	return lostReasonFromProto(v1.EndReason(v1.EndReason_value["END_REASON_"+string(ended)]))
}

// markLostLocked ends the session for good: what it held is lost, what it asked for fails, and if the
// server may not know yet it is told, so that the next in line need not wait for the deadline.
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
			ctx, cancel := context.WithTimeout(context.Background(), releaseGrace) // Close waits for it
			defer cancel()
			_ = s.closeAtServer(ctx, true) // it ends by its deadline otherwise
		})
	}
}

// endLocked stops everything of the session in this process.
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

// close ends the session and gives everything back.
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
		return nil // it is over, which is what was wanted
	}
	return err
}

// withReleaseGrace is the context of a release: the caller's; but if that ends sooner, 5 s from now (HF-11.9).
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
