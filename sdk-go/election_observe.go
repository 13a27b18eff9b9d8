package holdfast

import (
	"context"
	"errors"
	"iter"
	"slices"
)

// Observe yields the current leader, if any, and then each new leader and each value that a leader proclaims. If
// a leader that it has yielded goes without a successor, it yields a [Leader] with Vacant set. It may skip states
// that were very short (HF-11.46). The sequence ends with an error when ctx is done or the client is closed.
func (e *Election) Observe(ctx context.Context) iter.Seq2[Leader, error] {
	return func(yield func(Leader, error) bool) {
		var last observation
		for event, err := range e.c.WatchLocks(ctx, e.name) {
			if err != nil && reasonOf(err) != ErrCompacted {
				yield(Leader{}, err)
				return
			}
			if !last.mayChangeWith(event, e.name) {
				continue
			}
			leader, grantID, err := e.readLeader(ctx, nil)
			if (reasonOf(err).unavailable() || errors.Is(err, ErrRateLimited)) && ctx.Err() == nil {
				continue // the next event or heartbeat triggers another read
			}
			if err != nil {
				yield(Leader{}, err)
				return
			}
			if !last.differsFrom(leader, grantID) {
				continue
			}
			last = observation{token: max(last.token, leader.Token), grantID: grantID, value: leader.Value}
			leader.Vacant = grantID == 0
			if !yield(leader, nil) {
				return
			}
		}
	}
}

// observation is what Observe has last yielded.
type observation struct {
	token   int64 // of the last leader, even during a vacancy
	grantID int64 // 0 before the first leader and during a vacancy
	value   string
}

// mayChangeWith reports whether the leader must be read again after event. That is the case for a newer grant,
// for a change to the leader's, and wherever events may have been missed.
func (o observation) mayChangeWith(event LockEvent, name string) bool {
	concerned := slices.ContainsFunc(event.Claims, func(c Claim) bool { return c.Name == name })
	switch event.Kind {
	case EventProgress, EventMoved, "":
		return true
	case EventGranted:
		return concerned && event.Token > o.token
	case EventConverted:
		return concerned && event.Token >= o.token
	}
	return event.Kind.endsGrant() && concerned && o.grantID != 0 && event.Token >= o.token
}

// differsFrom reports whether the result of readLeader is news. A nested grant that outlasts the leader's is not,
// although it has its token and another value.
func (o observation) differsFrom(leader Leader, grantID int64) bool {
	if grantID == 0 {
		return o.grantID != 0
	}
	return leader.Token > o.token || grantID == o.grantID && leader.Value != o.value
}
