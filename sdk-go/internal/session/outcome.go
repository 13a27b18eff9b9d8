package session

import (
	"errors"
	"strings"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
)

// outcome is the state of an acquire or conversion. It has the fields that AcquireResponse,
// ConvertResponse, CancelResponse and EventsResponse have in common.
type outcome struct {
	kind       v1.Outcome
	grant      *v1.Grant
	ended      v1.EndReason
	cycle      *v1.Cycle
	detail     string
	retryAfter time.Duration
	recalling  bool
	stamp      *v1.Stamp
	queue      Queue
}

// applyResultLocked applies one non-error result of a batch.
func (s *Session) applyResultLocked(o *op, r *v1.OperationResult) {
	s.markRespondedLocked(o)
	o.lastErr = nil
	if o.finished {
		return // an event delivered the outcome first
	}
	switch o.kind {
	case opAcquire:
		a := r.GetAcquire()
		s.applyOutcomeLocked(o, outcome{kind: a.GetOutcome(), grant: a.GetGrant(), ended: a.GetEnded(),
			cycle: a.GetCycle(), detail: a.GetDetail(), retryAfter: a.GetRetryAfter().AsDuration(), stamp: a.GetStamp(),
			recalling: a.GetRecalling(), queue: Queue{a.GetPosition(), a.GetBlockers(), a.GetBlockersTotal()}})
	case opConvert:
		c := r.GetConvert()
		s.applyOutcomeLocked(o, outcome{kind: c.GetOutcome(), grant: c.GetGrant(), ended: c.GetEnded(),
			cycle: c.GetCycle(), detail: c.GetDetail(), retryAfter: c.GetRetryAfter().AsDuration(), stamp: c.GetStamp(),
			recalling: c.GetRecalling(), queue: Queue{c.GetPosition(), c.GetBlockers(), c.GetBlockersTotal()}})
	case opCancel:
		c := r.GetCancel()
		s.finishLocked(o, nil)
		if !o.target.finished {
			s.applyOutcomeLocked(o.target, outcome{kind: c.GetOutcome(), grant: c.GetGrant(),
				ended: c.GetEnded(), cycle: c.GetCycle(), stamp: c.GetStamp()})
		}
	case opRenew:
		o.hold.updateLocked(r.GetRenew().GetGrant(), r.GetRenew().GetStamp())
		var err error
		if o.cfg.SetMetadata && !r.GetRenew().GetMetadataSet() {
			err = &apierror.Error{Reason: apierror.Internal, Permanent: true, Hint: UpgradeHint,
				Message: o.label + ": the cluster cannot change the metadata of a grant"}
		}
		s.finishLocked(o, err)
		if o.hold.lost != nil {
			s.releasePendingLocked(o.owner, o.hold.id, o.label)
		}
	case opRelease:
		s.finishLocked(o, nil)
	}
}

// applyOutcomeLocked applies the outcome of an acquire or conversion. Every outcome except QUEUED
// is final.
func (s *Session) applyOutcomeLocked(o *op, out outcome) {
	switch out.kind {
	case v1.Outcome_OUTCOME_QUEUED:
		o.waiting, o.queuedAt = true, out.stamp.GetIndex()
		s.waits[o.id] = o
		o.queue = out.queue
		if s.streamStarted && o.queuedAt <= s.streamStart {
			s.enqueueLocked(o) // the wait may have ended before the event stream started
		}
	case v1.Outcome_OUTCOME_GRANTED:
		s.applyGrantLocked(o, out)
	case v1.Outcome_OUTCOME_SESSION_ENDED:
		s.endedByServerLocked(out.ended, "the session ended while waiting for "+o.label)
	default:
		if o.kind == opConvert && out.ended != v1.EndReason_END_REASON_UNSPECIFIED {
			o.hold.markLostLocked(LossReasonOf(out.ended), out.detail) // do not wait for the LOST event
		}
		s.finishLocked(o, o.refusal(out))
	}
}

// applyGrantLocked delivers a grant to the caller. It releases the grant instead if the caller has
// stopped waiting or has to retry.
func (s *Session) applyGrantLocked(o *op, out outcome) {
	if o.kind == opConvert {
		s.applyConversionLocked(o, out)
		return
	}
	err := s.outdatedLocked(o, out.grant.GetId())
	if err == nil && s.reenteredExpiringLocked(o, out.grant) {
		err = errGrantExpiring
	}
	if o.finished || o.abandoned {
		err = &apierror.Error{Reason: apierror.Cancelled, Message: o.label}
	}
	if err != nil {
		s.finishLocked(o, err)
		if out.ended == v1.EndReason_END_REASON_UNSPECIFIED {
			s.releaseUnusedLocked(o, out.grant)
		}
		return
	}
	o.hold = s.addGrantLocked(o, out.grant, out.stamp)
	if out.ended != v1.EndReason_END_REASON_UNSPECIFIED {
		o.hold.markLostLocked(LossReasonOf(out.ended), out.detail)
	}
	s.finishLocked(o, nil)
}

// releaseUnusedLocked releases a grant that its caller will not receive. That waives the minimum hold,
// unless the acquire re-entered a grant that may have been used (HF-11.26).
func (s *Session) releaseUnusedLocked(o *op, g *v1.Grant) {
	release := releaseOp(o.owner, g.GetId(), o.label)
	release.unused = g.GetDepth() == 1
	s.enqueueLocked(release)
	s.releasePendingLocked(o.owner, g.GetId(), o.label)
}

// errGrantExpiring makes Owner.Acquire retry the acquire.
var errGrantExpiring = errors.New("the re-entered grant is about to expire")

// reenteredExpiringLocked reports whether o re-entered a grant that the client no longer tracks,
// without extending its deadline. This happens because the client expires a grant slightly before
// the server does. The new handle would be lost almost immediately.
func (s *Session) reenteredExpiringLocked(o *op, g *v1.Grant) bool {
	if g.GetDepth() < 2 || s.holds[g.GetId()] != nil {
		return false
	}
	return g.GetReleaseRequested().GetDeadlineMs() > 0 ||
		g.GetDeadlines().GetMaxHoldMs() > 0 || g.GetDeadlines().GetLeaseMs() > 0 && o.cfg.Lease == 0
}

// releasePendingLocked sends the releases that s.pendingReleases records for a grant. It is called
// when the server turns out to hold the grant still, for example after a late renewal or a
// re-entry.
func (s *Session) releasePendingLocked(own *Owner, grant int64, name string) {
	for range s.pendingReleases[grant] {
		s.enqueueLocked(releaseOp(own, grant, name))
	}
	delete(s.pendingReleases, grant)
	s.flushLocked()
}

// applyConversionLocked applies a granted conversion. An abandoned upgrade is rolled back, unless
// another acquire has re-entered the grant since and may rely on the stronger mode.
func (s *Session) applyConversionLocked(o *op, out outcome) {
	o.hold.updateLocked(out.grant, out.stamp)
	if out.ended != v1.EndReason_END_REASON_UNSPECIFIED {
		o.hold.markLostLocked(LossReasonOf(out.ended), out.detail)
	}
	held := !o.finished && o.hold.lost == nil && !o.hold.released
	switch {
	case held && o.abandoned && o.upgrades() && !o.hold.reentered:
		s.chainDowngradeLocked(o, o.oldMode)
	case held && !o.abandoned && o.viaSIX && o.hold.refs == 1: // other handles would rely on the old mode
		s.chainDowngradeLocked(o, o.targetMode)
		o.downgrade = s.downgrades[o.hold.id]
	}
	s.finishLocked(o, nil) // from here on a caller that is still waiting cannot abandon it
}

// chainDowngradeLocked follows a granted conversion with a downgrade, which precedes any other
// conversion of the hold.
func (s *Session) chainDowngradeLocked(o *op, mode v1.Mode) {
	o.passesPermit = true
	s.beginDowngradeLocked(o.hold.id)
	next := convertOp(o.hold, Conversion{Name: o.convert.GetName(), Mode: mode, Label: o.label}, &noOptions, 0)
	next.oldMode, next.internal = o.convert.GetMode(), true
	s.enqueueLocked(next)
	s.flushLocked()
}

// refusal returns the error for a final outcome other than GRANTED.
func (o *op) refusal(out outcome) *Refusal {
	if len(out.queue.Blockers) > 0 {
		o.queue = out.queue
	}
	return &Refusal{Label: o.label, Claims: o.claims, Outcome: out.kind, Ended: out.ended, Cycle: out.cycle,
		Detail: out.detail, RetryAfter: out.retryAfter, Recalling: out.recalling, Queue: o.queue}
}

// stripBatchPath rewrites a field path such as "operations[3].acquire.name" to "name", because
// batches are invisible to the caller.
func stripBatchPath(err error) error {
	e := asError(err)
	if e == nil || !strings.HasPrefix(e.Field, "operations[") {
		return err
	}
	clean := *e
	if _, rest, ok := strings.Cut(e.Field, "]."); ok {
		if _, field, ok := strings.Cut(rest, "."); ok {
			rest = field
		}
		clean.Message = strings.Replace(e.Message, e.Field, rest, 1)
		clean.Field = rest
	}
	return &clean
}
