package session

import (
	"context"
	"crypto/rand"
	"strings"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// maxWaitLimit is the longest wait that the server allows. An unlimited wait is resubmitted when it
// expires.
const maxWaitLimit = 24 * time.Hour

// Options are those of an acquire, a conversion or a renewal. They must not be modified once the session has them.
type Options struct {
	WaitLimit        time.Duration
	HasLimit         bool // WaitLimit applies, even if it is 0
	Background       bool // the caller expects to wait for the session's own locks, so that is not logged
	NotifyContention bool
	Cached           bool // asks the server to mark the grant, which then outlives its references; see Grant
	Priority         int32
	OnDeadlock       v1.DeadlockAction
	Lease            time.Duration
	MaxHold          time.Duration
	LockDelay        time.Duration
	MinHold          time.Duration
	Metadata         string
	SetMetadata      bool         // a renewal replaces the grant's metadata
	Declaration      *Declaration // may be nil

	Parents   []GrantRef   // grants that the request enters
	Enclosing []GrantRef   // grants that merely surround it
	Around    []*Reference // those of both lists that belong to this session
}

// noOptions must not be modified.
var noOptions Options

// GrantRef identifies a grant. SessionID is 0 for one of the requesting session.
type GrantRef struct {
	SessionID uint64
	GrantID   int64
}

// Declaration is the immutable set of maximum claims of one run of a job (HF-11.28).
type Declaration struct {
	ID     string
	Claims []Claim
}

// Trace is the W3C trace context of one operation (HF-22.1).
type Trace struct{ Parent, State string }

// ResponseTimeout returns the client-side timeout of a request, or 0 for none. The server enforces
// the wait limit, so without this timeout the request would hang while the cluster is unreachable.
func (o *Options) ResponseTimeout(ctx context.Context, callTimeout time.Duration) time.Duration {
	if _, ok := ctx.Deadline(); ok || !o.HasLimit {
		return 0
	}
	return o.WaitLimit + callTimeout
}

// ServerWaitLimit returns the wait limit to send: the caller's, or else one that outlasts ctx by a
// second.
func (o *Options) ServerWaitLimit(ctx context.Context) time.Duration {
	if o.HasLimit {
		return o.WaitLimit
	}
	if deadline, ok := ctx.Deadline(); ok {
		return min(time.Until(deadline), maxWaitLimit-time.Second) + time.Second
	}
	return maxWaitLimit
}

// NewNonce returns a random idempotency key.
func NewNonce() string { return strings.ToLower(rand.Text()) }
