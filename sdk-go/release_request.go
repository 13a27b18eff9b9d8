package holdfast

import (
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// ReleaseCause is the origin of a [ReleaseRequest].
type ReleaseCause string

// Causes of release requests.
const (
	CauseContention ReleaseCause = "contention" // another owner has waited for the lock; see WithNotifyContention
	CauseOperator   ReleaseCause = "operator"   // an operator asked for the release
)

// ReleaseRequest asks a holder to finish its work and release its lock (HF-11.27).
type ReleaseRequest struct {
	Cause    ReleaseCause
	Reason   string    // the operator's explanation; may be empty
	Deadline time.Time // when the lock is lost with LostRevoked; zero if the request is only advisory
}

// ReleaseRequested returns a channel that is closed when the holder is first asked to release the
// lock: by an operator or, with [WithNotifyContention], by a waiter. The lock is still held at that
// point, and the request is never withdrawn (HF-11.27).
func (h *Handle) ReleaseRequested() <-chan struct{} { return h.ref.ReleaseRequested() }

// ReleaseRequest returns the most urgent release request so far. ok is false if there has been none.
func (h *Handle) ReleaseRequest() (r ReleaseRequest, ok bool) {
	notice, deadline := h.ref.ReleaseRequest()
	if notice == nil {
		return r, false
	}
	r = ReleaseRequest{Cause: CauseContention, Reason: notice.GetReason(), Deadline: deadline}
	if notice.GetCause() == v1.ReleaseCause_RELEASE_CAUSE_OPERATOR {
		r.Cause = CauseOperator
	}
	return r, true
}
