package protoconv

import (
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/journal/watch"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// SessionState returns the STATE message of a session's event stream, or nil if the session is not
// open.
func SessionState(t locktable.Table, id lockcmd.SessionID) *v1.EventsResponse {
	session, found := view.Session(t, id)
	if !found {
		return nil
	}
	return &v1.EventsResponse{
		Kind:      v1.SessionEventKind_SESSION_EVENT_KIND_STATE,
		Deadlines: toDeadlines(lockcmd.Deadlines{Session: session.Deadline}),
		Stamp:     TableStamp(t),
	}
}

// SessionEvent converts an event from a session subscription.
func SessionEvent(item *watch.Item) *v1.EventsResponse {
	e := &item.Event
	return &v1.EventsResponse{
		Kind:       sessionEventKind(e),
		RequestId:  e.Request,
		Outcome:    outcomes[e.Outcome],
		Grant:      toGrant(&e.Grant),
		Ended:      endReasons[e.Ended],
		Cycle:      toCycle(e.Cycle),
		Detail:     activity.EventReason(e),
		RetryAfter: toRetryAfter(e.Outcome, e.Cause, item.Time),
		Recalling:  lockcmd.IsRecalling(e.Cause),
		Error:      failureError(e.Outcome, e.Cause),
		Stamp:      toStamp(e.At, item.Time),
		Cursor:     item.Cursor(),
		Cluster:    toClusterRef(item.Incarnation),
	}
}

func sessionEventKind(e *lockcmd.Event) v1.SessionEventKind {
	switch e.Kind {
	case lockcmd.EventOutcome:
		return v1.SessionEventKind_SESSION_EVENT_KIND_OUTCOME
	case lockcmd.EventSessionEnded:
		return v1.SessionEventKind_SESSION_EVENT_KIND_ENDED
	case lockcmd.EventGrantEnded:
		return v1.SessionEventKind_SESSION_EVENT_KIND_LOST
	case lockcmd.EventReleaseRequested:
		return v1.SessionEventKind_SESSION_EVENT_KIND_RELEASE_REQUESTED
	}
	return v1.SessionEventKind_SESSION_EVENT_KIND_UNSPECIFIED
}

func toClusterRef(h watch.Incarnation) *v1.ClusterRef {
	return &v1.ClusterRef{ClusterId: h.ClusterID, Epoch: h.Epoch}
}

// LockEvent converts an event for WatchLocks. It returns nil if the event does not concern a lock.
func LockEvent(item *watch.Item) *v1.WatchLocksResponse {
	e := &item.Event
	kind := lockEventKind(e)
	if kind == v1.LockEventKind_LOCK_EVENT_KIND_UNSPECIFIED {
		return nil
	}
	claims := e.Claims
	if len(claims) == 0 {
		claims = e.Grant.Claims
	}
	return &v1.WatchLocksResponse{
		Kind:            kind,
		Claims:          toClaims(claims),
		SessionId:       uint64(e.Session),
		Owner:           e.Owner,
		RequestId:       e.Request,
		GrantId:         int64(e.Grant.ID),
		Token:           int64(e.Grant.Token),
		ParentGrantIds:  toGrantIDs(e.Grant.Parents),
		MetadataChanged: e.Kind == lockcmd.EventMetadataChanged,
		Cached:          e.Grant.WasCached,
		Outcome:         outcomes[e.Outcome],
		Ended:           endReasons[e.Ended],
		Cycle:           toCycle(e.Cycle),
		Detail:          activity.EventReason(e),
		Stamp:           toStamp(e.At, item.Time),
		Cursor:          item.Cursor(),
		Cluster:         toClusterRef(item.Incarnation),
	}
}

func lockEventKind(e *lockcmd.Event) v1.LockEventKind {
	switch e.Kind {
	case lockcmd.EventQueued:
		return v1.LockEventKind_LOCK_EVENT_KIND_QUEUED
	case lockcmd.EventGranted:
		return v1.LockEventKind_LOCK_EVENT_KIND_GRANTED
	case lockcmd.EventConverted, lockcmd.EventMetadataChanged:
		return v1.LockEventKind_LOCK_EVENT_KIND_CONVERTED
	case lockcmd.EventDeadlock:
		return v1.LockEventKind_LOCK_EVENT_KIND_DEADLOCK
	case lockcmd.EventReleaseRequested:
		return v1.LockEventKind_LOCK_EVENT_KIND_RELEASE_REQUESTED
	case lockcmd.EventOutcome:
		switch {
		case e.Outcome == lockcmd.Revoked:
			return v1.LockEventKind_LOCK_EVENT_KIND_REVOKED
		case e.Outcome != lockcmd.Granted:
			return v1.LockEventKind_LOCK_EVENT_KIND_CANCELLED
		case e.Converts != 0:
			return v1.LockEventKind_LOCK_EVENT_KIND_CONVERTED
		}
		return v1.LockEventKind_LOCK_EVENT_KIND_GRANTED
	case lockcmd.EventGrantEnded:
		return grantEndKind(e.Ended)
	}
	return v1.LockEventKind_LOCK_EVENT_KIND_UNSPECIFIED
}

// grantEndKind classifies the end of a grant as a release, a revocation or an expiry.
func grantEndKind(reason lockcmd.EndReason) v1.LockEventKind {
	switch reason {
	case lockcmd.Released, lockcmd.Closed:
		return v1.LockEventKind_LOCK_EVENT_KIND_RELEASED
	case lockcmd.RevokedByOperator, lockcmd.VictimReleased, lockcmd.Restored, lockcmd.Moved:
		return v1.LockEventKind_LOCK_EVENT_KIND_REVOKED
	}
	return v1.LockEventKind_LOCK_EVENT_KIND_EXPIRED
}
