package holdfast

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// session is the client side of one server session: its deadline, grants and operations. It runs
// the goroutines keepAlive, eventLoop and up to two of sendLoop, and a timer calls checkDeadlines.
//
// mu guards the fields below it, and the session's ops, holds, owners and handles. It is locked
// after Client.mu, and before runScope.mu and the transport's mutexes. It is never held during an
// RPC.
type session struct {
	c         *Client
	transport *transport.Transport // of the cluster that opened the session; it follows no redirects
	clusterID string
	clock     clock.Clock
	id        uint64
	ttl       time.Duration
	epoch     uint32
	start     time.Time

	ctx    context.Context // cancelled when the session ends
	cancel context.CancelFunc

	mu               sync.Mutex
	ended            error         // the error for further operations; nil while the session is live
	done             atomic.Bool   // ended != nil, readable without mu
	anchor           time.Duration // maps cluster time to local time; see anchorLocked
	deadlineMS       int64         // in cluster time; never decreases
	renewedAt        time.Duration // send time of the last request known to have renewed the session
	renewalErr       error         // result of the last RenewSession call
	rtt              time.Duration // smoothed round-trip time
	atRisk           chan struct{} // closed while a renewal is overdue
	isAtRisk         bool
	checkTimer       *time.Timer   // calls checkDeadlines
	nextCheck        time.Duration // when lock deadlines are checked next, on s.clock
	nextCheckElapsed time.Duration // when checkTimer fires, in s.elapsed time
	nextBlockedCheck time.Duration // when warnIfBlockedLocked may run next, in s.elapsed time
	phase            closePhase
	progress         chan struct{} // capacity 1; see notifyCloseLocked

	lastOwner atomic.Uint64
	holds     map[int64]*hold
	timed     deadlineHeap
	// earlyEvents holds, by grant ID, the last LOST or RELEASE_REQUESTED event, which may have
	// overtaken the response with the grant.
	earlyEvents map[int64]*v1.EventsResponse
	// pendingReleases counts, by grant ID, the releases owed for lost or abandoned grants. The
	// entry is dropped when the server reports the grant's end; otherwise see releasePendingLocked.
	pendingReleases map[int64]int
	downgrades      map[int64]*downgrade // by grant ID
	// pruneDowngradesAt is the size of downgrades at which obsolete entries are next removed.
	pruneDowngradesAt int

	collected collectedHandles

	batcher
	eventState
}

// openSession opens a session and starts its goroutines. All retries use the same nonce, so a lost
// response does not create a second session (HF-7.4).
func openSession(ctx context.Context, c *Client) (*session, error) {
	req := &v1.OpenSessionRequest{Namespace: c.cfg.namespace, Ttl: durationToProto(c.cfg.ttl),
		Metadata: c.cfg.metadata, Nonce: newNonce()}
	opts := transport.CallOptions{Pool: transport.ControlPool, Timeout: transport.AttemptTimeout, StartsWork: true, Sticky: true}
	clock.Sleep(ctx, c.router.Current().Throttle.Remaining()) // a previous attempt may have been refused
	var home *transport.Transport
	resp, timing, err := callWithRetry(ctx, c.router, opts, "open session",
		func(ctx context.Context, svc *transport.Services) (*v1.OpenSessionResponse, error) {
			home = svc.Transport()
			return svc.Session().OpenSession(ctx, req)
		})
	if err != nil {
		return nil, err
	}
	s := &session{c: c, transport: home, clusterID: resp.GetCluster().GetClusterId(), clock: c.cfg.clock,
		id: resp.GetSessionId(), ttl: resp.GetTtl().AsDuration(),
		epoch:       resp.GetCluster().GetEpoch(),
		atRisk:      make(chan struct{}),
		progress:    make(chan struct{}, 1),
		holds:       make(map[int64]*hold),
		earlyEvents: make(map[int64]*v1.EventsResponse), pendingReleases: make(map[int64]int),
		downgrades: make(map[int64]*downgrade)}
	s.batcher.init()
	s.responded = make(chan struct{}, 1)
	s.start = time.Now()
	if s.ttl <= 0 {
		s.ttl = c.cfg.ttl
	}
	s.ctx, s.cancel = context.WithCancel(c.ctx)
	s.rtt = min(timing.RTT, s.ttl/10) // the first call also had to connect (HF-11.2)
	s.anchorLocked(timing, resp.GetStamp(), resp.GetDeadlines())
	s.lock()
	s.checkTimer = time.AfterFunc(0, s.checkDeadlines)
	s.unlock()
	c.wg.Go(s.keepAlive)
	c.wg.Go(s.eventLoop)
	return s, nil
}

// lock and unlock must be used instead of s.mu. unlock wakes callers after releasing the mutex, so
// that they do not immediately block on it.
func (s *session) lock() { s.mu.Lock() }

func (s *session) unlock() {
	wakeups := s.wakeups
	s.wakeups = nil
	s.mu.Unlock()
	for _, wake := range wakeups {
		wake <- struct{}{}
	}
}

func (s *session) hasEnded() bool {
	s.lock()
	defer s.unlock()
	return s.ended != nil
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
	case ErrSessionExpired:
		s.endedByServerLocked(e.Ended, e.Message)
	case ErrSessionNotFound:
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

// endedByServerLocked handles the server's report that the session has ended.
func (s *session) endedByServerLocked(ended EndReason, detail string) {
	if ended != endedMoved {
		s.markLostLocked(lostReasonOf(ended), detail, false)
	} else if s.ended == nil {
		const moved = "the namespace is moving to another cluster"
		s.endLocked(&Error{Reason: ErrSessionExpired, Ended: ended,
			Message: fmt.Sprintf("session %d has ended: %s", s.id, moved)}, LostRevoked, moved)
		s.logLocked(slog.LevelInfo, moved)
	}
}

// endedMoved is the end reason of the sessions of a namespace that leaves its cluster (HF-11.31).
const endedMoved EndReason = "MOVED"

func endedByMove(err error) bool {
	return reasonOf(err) == ErrSessionExpired && asError(err).Ended == endedMoved
}

// expiredIdle reports whether err is the expiry of a session that held no lock (HF-11.40).
func expiredIdle(err error) bool { return reasonOf(err) == ErrSessionExpired && asError(err).idle }

// markLostLocked ends the session permanently. With notifyServer it also abandons the session at
// the server, so that waiters need not wait for its TTL (HF-11.3).
func (s *session) markLostLocked(reason LostReason, detail string, notifyServer bool) {
	if s.ended != nil {
		return
	}
	s.endLocked(&Error{Reason: ErrSessionExpired, idle: reason == LostExpired && len(s.holds) == 0,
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
	ctx, cancel := withReleaseGrace(ctx, s.c.cfg.callTimeout)
	defer cancel()
	s.lock()
	s.settleLocked()
	ended := s.ended != nil
	if !ended {
		s.endLocked(errClosed(), LostClosed, "the client was closed")
	}
	s.unlock()
	if ended {
		return nil
	}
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
	case ErrSessionExpired, ErrSessionNotFound:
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
