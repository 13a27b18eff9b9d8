package router

import (
	"context"
	"math/rand/v2"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
)

const (
	initialBackoff = 5 * time.Millisecond
	maxBackoff     = 100 * time.Millisecond
)

// retrier holds the retry state of one request.
//
// It never reports that a request had no effect if an earlier attempt may have had one (HF-7.3).
// For example, suppose that the connection to the leader breaks during the first attempt, and all
// later attempts fail with NO_QUORUM. The first attempt may have committed, so the client receives
// OUTCOME_UNKNOWN.
type retrier struct {
	router   *Router
	commands []lockcmd.Command
	deadline time.Time
	backoff  time.Duration
	// leaderChanged was obtained before the latest attempt, so a change during it is not missed.
	leaderChanged <-chan struct{}
	// unknownOutcome is the most recent OUTCOME_UNKNOWN error, if any.
	unknownOutcome *v1.Error
}

// newRetrier must be called before the first attempt.
func (r *Router) newRetrier(commands ...lockcmd.Command) retrier {
	return retrier{
		router:        r,
		commands:      commands,
		deadline:      time.Now().Add(RequestTimeout),
		leaderChanged: r.Node.LeaderChanged(),
	}
}

// remaining returns the time until the request's deadline, or until the node will have been
// leaderless for RequestTimeout, whichever is sooner.
func (r *retrier) remaining() time.Duration {
	return min(time.Until(r.deadline), RequestTimeout-r.router.Node.Leaderless())
}

// next reports whether to retry after err. Before returning true, it waits for a new leader or for
// an exponential backoff with jitter.
func (r *retrier) next(ctx context.Context, err *v1.Error) bool {
	if err.GetReason() == apierror.OutcomeUnknown {
		r.unknownOutcome = err
		for _, command := range r.commands {
			if !command.Idempotent() { // HF-7.1
				return false
			}
		}
	} else if !isUnavailable(err) {
		return false
	}
	r.backoff = min(max(2*r.backoff, initialBackoff), maxBackoff)
	delay := r.backoff/2 + rand.N(r.backoff/2)
	if delay > r.remaining() || !r.wait(ctx, delay, err) {
		return false
	}
	r.leaderChanged = r.router.Node.LeaderChanged()
	return true
}

// wait returns true after delay or a change of leader. It does not poll while there is no leader, because
// thousands of requests doing so would delay the election. It first lets an attempt fail with NO_QUORUM, so
// that the client receives that error and not one about the former leader (HF-10.2).
func (r *retrier) wait(ctx context.Context, delay time.Duration, last *v1.Error) bool {
	timer := time.NewTimer(delay)
	defer timer.Stop()
	for {
		select {
		case <-r.leaderChanged:
			r.leaderChanged = r.router.Node.LeaderChanged()
		case <-timer.C:
			if last.GetReason() != apierror.NoQuorum {
				return true
			}
			remaining := r.remaining()
			if remaining <= 0 {
				return r.router.hasLeader()
			}
			timer.Reset(remaining)
		case <-ctx.Done():
			return false
		}
		if r.router.hasLeader() {
			return true
		}
	}
}

// finalError returns the error for the client, given the error of the last attempt.
func (r *retrier) finalError(last *v1.Error) *v1.Error {
	if r.unknownOutcome != nil && (isUnavailable(last) || isRefusal(last)) {
		return r.unknownOutcome
	}
	return last
}

// isRefusal reports whether an attempt was turned away regardless of the result of earlier attempts.
func isRefusal(err *v1.Error) bool {
	reason := err.GetReason()
	return reason == apierror.RateLimited || reason == apierror.Unauthenticated || reason == apierror.PermissionDenied
}

// isUnavailable reports whether an attempt had no effect because no leader accepted it. Such an
// attempt is always safe to retry.
func isUnavailable(err *v1.Error) bool {
	reason := err.GetReason()
	return reason == apierror.NotLeader || reason == apierror.NoQuorum || reason == apierror.ShuttingDown
}
