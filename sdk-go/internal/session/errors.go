package session

import (
	"errors"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// UpgradeHint is the hint of an error that shows that the cluster has ignored a field.
const UpgradeHint = "upgrade the cluster to semantics version 4 or later"

// LossReason explains why a grant was lost. Its values are those of holdfast.LostReason.
type LossReason string

// Reasons for losing a grant (HF-11.3).
const (
	LostExpired LossReason = "expired"
	LostRevoked LossReason = "revoked"
	LostVictim  LossReason = "victim"
	LostClosed  LossReason = "closed"
	LostForked  LossReason = "forked"
)

// LossReasonOf maps the server's reason for ending a grant or session to a LostReason.
func LossReasonOf(r v1.EndReason) LossReason {
	switch r {
	case v1.EndReason_END_REASON_REVOKED, v1.EndReason_END_REASON_MOVED:
		return LostRevoked
	case v1.EndReason_END_REASON_DEADLOCK_VICTIM:
		return LostVictim
	case v1.EndReason_END_REASON_CLOSED, v1.EndReason_END_REASON_RELEASED:
		return LostClosed
	case v1.EndReason_END_REASON_RESTORED:
		return LostForked
	}
	return LostExpired
}

// Loss describes the loss of a grant. Only Config.Export sees it.
type Loss struct {
	Name   string
	Token  int64
	Reason LossReason
	Detail string

	exported error // the result of Config.Export, which all references report
}

func (l *Loss) Error() string { return l.Name + " was lost: " + string(l.Reason) }

// Queue is the last known place of a request in the wait queue.
type Queue struct {
	Position      uint32
	Blockers      []*v1.Blocker
	BlockersTotal uint32
}

// Refusal is the final outcome of an acquire or conversion that was not granted.
type Refusal struct {
	Label      string
	Claims     []Claim // nil for a conversion
	Outcome    v1.Outcome
	Ended      v1.EndReason
	Cycle      *v1.Cycle
	Detail     string
	RetryAfter time.Duration
	Recalling  bool // only cached grants are in the way
	Queue      Queue
}

func (r *Refusal) Error() string { return r.Label + ": " + r.Outcome.String() }

// endsWaitLimit reports whether err is an outcome that a request gets when its wait limit expires.
func endsWaitLimit(err error) bool {
	r, ok := errors.AsType[*Refusal](err)
	return ok && (r.Outcome == v1.Outcome_OUTCOME_WAIT_LIMIT_REACHED || r.Outcome == v1.Outcome_OUTCOME_SUSPENDED)
}

// Interrupted reports that a caller stopped waiting for an operation, which the session settles in the background.
type Interrupted struct {
	Label    string
	TimedOut bool   // the operation's own timeout expired; otherwise the caller's context is done
	Last     error  // failure of the last attempt; may be nil
	Queue    *Queue // nil unless the request was queued at the server
	// Unknown is true if the operation has had no response but may have taken effect (HF-11.7). UnknownErr is then
	// the failure of the first attempt that may have been executed, or nil if that is still in flight.
	Unknown    bool
	UnknownErr error
}

func (i *Interrupted) Error() string { return i.Label + ": interrupted" }

func errClosed() error {
	return &apierror.Error{Reason: apierror.Closed, Message: "the client is closed"}
}

// asError returns the first *apierror.Error in the chain of err, or nil.
func asError(err error) *apierror.Error {
	e, _ := errors.AsType[*apierror.Error](err)
	return e
}

// reasonOf returns the reason of err, or "" if it has none.
func reasonOf(err error) apierror.Reason {
	if e := asError(err); e != nil {
		return e.Reason
	}
	return ""
}

// retryable reports whether err is an RPC error after which the same request may still succeed.
func retryable(err error) bool {
	e := asError(err)
	return e != nil && e.Retryable()
}

// retryDelay returns how long to wait after err, the last of a number of consecutive failures.
func retryDelay(failures int, err error) time.Duration {
	if e := asError(err); e != nil {
		return transport.RetryDelay(failures, e.RetryAfter)
	}
	return transport.Backoff(failures)
}
