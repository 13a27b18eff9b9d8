// Package session is the client side of a server session. It batches operations, renews the session and
// tracks grants (HF-11.1 to HF-11.6). It knows nothing of package holdfast, which uses it through three types:
//
//	Session    is opened, drained and closed, and creates owners
//	Owner      acquires a grant from the server, or re-enters one without an RPC
//	Reference  is one acquire's share of a grant, which it checks, renews, converts and releases
//
// All three are safe for concurrent use. A grant is released with its last reference, unless it is cached. Package
// cache binds new references to such a grant through the type Grant.
//
// Errors are of type *Interrupted, *Refusal or *apierror.Error, or come from transport.Retry or Config.Export.
package session

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// Config configures a Session. Namespace, Metadata and SafetyMargin are optional.
type Config struct {
	Namespace    string
	Metadata     string
	TTL          time.Duration
	SafetyMargin time.Duration // subtracted from every deadline
	CallTimeout  time.Duration
	Clock        clock.Clock
	Collector    *Collector // nil except in tests

	Logger   *slog.Logger
	Warnings func() *slog.Logger // for likely bugs in the program

	// Context bounds the life of the session's goroutines, which Go starts.
	Context context.Context
	Go      func(func())

	// Export converts an error that reaches the application without being returned to the API first, such as
	// the cause of a context or the text of a log record. It is called once for each *Loss.
	// Export, OnLoss and OnRecall may run under the session's mutex, so they must not use the session.
	Export func(error) error
	// OnLoss is called for each grant that is lost.
	OnLoss func(LossReason)
	// OnRecall is called for each cached grant that is recalled before it is confirmed.
	OnRecall func()
}

// Session is the client side of one server session: its deadline, grants and operations. It runs
// the goroutines keepAlive, eventLoop and up to two of sendLoop, and a timer calls checkDeadlines.
//
// mu guards the fields below it, and the session's ops, holds, owners and references. It is locked
// after the API's mutexes and before those of the transport. It is never held during an RPC.
type Session struct {
	cfg       Config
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
	ops       opPool

	batcher
	eventState
}

// Open opens a session and starts its goroutines. All retries use the same nonce, so a lost
// response does not create a second session (HF-7.4).
func Open(ctx context.Context, router transport.Target, cfg Config) (*Session, error) {
	req := &v1.OpenSessionRequest{Namespace: cfg.Namespace, Ttl: durationToProto(cfg.TTL),
		Metadata: cfg.Metadata, Nonce: NewNonce()}
	opts := transport.CallOptions{Pool: transport.ControlPool, Timeout: transport.AttemptTimeout, StartsWork: true, Sticky: true}
	clock.Sleep(ctx, router.Current().Throttle.Remaining()) // a previous attempt may have been refused
	var home *transport.Transport
	resp, timing, err := transport.Retry(ctx, router, opts,
		func(ctx context.Context, svc *transport.Services) (*v1.OpenSessionResponse, error) {
			home = svc.Transport()
			return svc.Session().OpenSession(ctx, req)
		})
	if e, ok := errors.AsType[*apierror.Error](err); ok && e.Reason == apierror.SessionExpired {
		return Open(ctx, router, cfg) // a retry found that the session of a lost response has ended (HF-11.40)
	}
	if err != nil {
		return nil, err
	}
	s := &Session{cfg: cfg, transport: home, clusterID: resp.GetCluster().GetClusterId(), clock: cfg.Clock,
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
		s.ttl = cfg.TTL
	}
	s.ctx, s.cancel = context.WithCancel(cfg.Context)
	s.rtt = min(timing.RTT, s.ttl/10) // the first call also had to connect (HF-11.2)
	s.anchorLocked(timing, resp.GetStamp(), resp.GetDeadlines())
	s.lock()
	s.checkTimer = time.AfterFunc(0, s.checkDeadlines)
	s.unlock()
	cfg.Go(s.keepAlive)
	cfg.Go(s.eventLoop)
	return s, nil
}

// ID returns the server's ID of the session.
func (s *Session) ID() uint64 { return s.id }

// Throttle returns the pause that the session's cluster has requested (HF-11.18).
func (s *Session) Throttle() *transport.Throttle { return &s.transport.Throttle }

// Err returns nil while the session is live, and then the error of all further operations.
func (s *Session) Err() error {
	if !s.done.Load() {
		return nil
	}
	s.lock()
	defer s.unlock()
	return s.ended
}

// AtRisk returns a channel that is closed while a renewal is overdue. A renewal then replaces it.
func (s *Session) AtRisk() <-chan struct{} {
	s.lock()
	defer s.unlock()
	return s.atRisk
}

// lock and unlock must be used instead of s.mu. unlock wakes callers after releasing the mutex, so
// that they do not immediately block on it.
func (s *Session) lock() { s.mu.Lock() }

func (s *Session) unlock() {
	wakeups := s.wakeups
	s.wakeups = nil
	s.mu.Unlock()
	for _, wake := range wakeups {
		wake <- struct{}{}
	}
}

// logLocked logs in a goroutine, so that a blocked handler cannot delay renewals or loss
// notifications.
func (s *Session) logLocked(level slog.Level, message string, args ...any) {
	s.cfg.Go(func() { s.cfg.Logger.With("session", s.id).Log(context.Background(), level, message, args...) })
}

// checkSessionError marks the session as lost if an RPC error shows that it no longer exists.
func (s *Session) checkSessionError(err error) {
	e := asError(err)
	if e == nil {
		return
	}
	s.lock()
	defer s.unlock()
	switch e.Reason {
	case apierror.SessionExpired:
		s.endedByServerLocked(e.Ended, e.Message)
	case apierror.SessionNotFound:
		s.markLostLocked(LostForked, e.Message, false)
	}
}

// ObserveEpoch is checkEpoch for the response to a call outside the session, which may come from another cluster.
func (s *Session) ObserveEpoch(ref *v1.ClusterRef) {
	if s.clusterID == ref.GetClusterId() {
		s.checkEpoch(ref)
	}
}

// checkEpoch marks the session as lost if the cluster has been restored since it was opened
// (HF-6.2).
func (s *Session) checkEpoch(ref *v1.ClusterRef) {
	if ref.GetClusterId() == "" || ref.GetEpoch() <= s.epoch {
		return
	}
	s.lock()
	defer s.unlock()
	s.markLostLocked(LostForked, fmt.Sprintf("the cluster was restored and is now in epoch %d", ref.GetEpoch()), false)
}

// endedByServerLocked handles the server's report that the session has ended.
func (s *Session) endedByServerLocked(ended v1.EndReason, detail string) {
	if ended != v1.EndReason_END_REASON_MOVED {
		s.markLostLocked(LossReasonOf(ended), detail, false)
	} else if s.ended == nil {
		const moved = "the namespace is moving to another cluster"
		s.endLocked(&apierror.Error{Reason: apierror.SessionExpired, Ended: ended,
			Message: fmt.Sprintf("session %d has ended: %s", s.id, moved)}, LostRevoked, moved)
		s.logLocked(slog.LevelInfo, moved)
	}
}

// markLostLocked ends the session permanently. With notifyServer it also abandons the session at
// the server, so that waiters need not wait for its TTL (HF-11.3).
func (s *Session) markLostLocked(reason LossReason, detail string, notifyServer bool) {
	if s.ended != nil {
		return
	}
	s.endLocked(&apierror.Error{Reason: apierror.SessionExpired, Idle: reason == LostExpired && !s.holdsAnythingLocked(),
		Message: fmt.Sprintf("session %d is lost: %s: %s", s.id, reason, detail)}, reason, detail)
	if reason != LostClosed {
		s.logLocked(slog.LevelError, "session is lost", "reason", reason, "detail", detail)
	}
	if notifyServer {
		s.cfg.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), ReleaseGrace) // not cfg.Context: closing the client must let it finish
			defer cancel()
			_ = s.closeAtServer(ctx, true) // on failure, the session expires with its TTL
		})
	}
}

// endLocked ends the session locally: its holds are lost, its operations fail with err, and its
// goroutines stop.
func (s *Session) endLocked(err error, reason LossReason, detail string) {
	s.ended = err
	s.done.Store(true)
	for _, h := range s.holds {
		h.markLostLocked(reason, detail)
	}
	s.failAllLocked(err)
	s.checkTimer.Stop()
	s.cancel()
}
