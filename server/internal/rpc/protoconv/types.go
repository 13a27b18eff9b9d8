package protoconv

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// API enum values, indexed by the corresponding lock table enum.
var (
	modes = [...]v1.Mode{
		lockcmd.None: v1.Mode_MODE_UNSPECIFIED,
		lockcmd.IS:   v1.Mode_MODE_INTENTION_SHARED,
		lockcmd.IX:   v1.Mode_MODE_INTENTION_EXCLUSIVE,
		lockcmd.S:    v1.Mode_MODE_SHARED,
		lockcmd.SIX:  v1.Mode_MODE_SHARED_INTENTION_EXCLUSIVE,
		lockcmd.X:    v1.Mode_MODE_EXCLUSIVE,
	}
	outcomes = [...]v1.Outcome{
		lockcmd.OutcomeNone:      v1.Outcome_OUTCOME_UNSPECIFIED,
		lockcmd.Done:             v1.Outcome_OUTCOME_UNSPECIFIED,
		lockcmd.Rejected:         v1.Outcome_OUTCOME_UNSPECIFIED,
		lockcmd.Granted:          v1.Outcome_OUTCOME_GRANTED,
		lockcmd.Queued:           v1.Outcome_OUTCOME_QUEUED,
		lockcmd.Held:             v1.Outcome_OUTCOME_HELD,
		lockcmd.WaitLimitReached: v1.Outcome_OUTCOME_WAIT_LIMIT_REACHED,
		lockcmd.Cancelled:        v1.Outcome_OUTCOME_CANCELLED,
		lockcmd.DeadlockVictim:   v1.Outcome_OUTCOME_DEADLOCK_VICTIM,
		lockcmd.SessionEnded:     v1.Outcome_OUTCOME_SESSION_ENDED,
		lockcmd.Revoked:          v1.Outcome_OUTCOME_REVOKED,
		lockcmd.Suspended:        v1.Outcome_OUTCOME_SUSPENDED,
	}
	endReasons = [...]v1.EndReason{
		lockcmd.NotEnded:          v1.EndReason_END_REASON_UNSPECIFIED,
		lockcmd.Released:          v1.EndReason_END_REASON_RELEASED,
		lockcmd.Closed:            v1.EndReason_END_REASON_CLOSED,
		lockcmd.Abandoned:         v1.EndReason_END_REASON_ABANDONED,
		lockcmd.SessionTTLExpired: v1.EndReason_END_REASON_SESSION_EXPIRED,
		lockcmd.LeaseExpired:      v1.EndReason_END_REASON_LEASE_EXPIRED,
		lockcmd.MaxHoldExpired:    v1.EndReason_END_REASON_MAX_HOLD_REACHED,
		lockcmd.RevokedByOperator: v1.EndReason_END_REASON_REVOKED,
		lockcmd.VictimReleased:    v1.EndReason_END_REASON_DEADLOCK_VICTIM,
		lockcmd.Restored:          v1.EndReason_END_REASON_RESTORED,
		lockcmd.Moved:             v1.EndReason_END_REASON_MOVED,
		lockcmd.SearchLimit:       v1.EndReason_END_REASON_UNSPECIFIED, // the detail explains it
	}
	blockerKinds = [...]v1.BlockerKind{
		lockcmd.Holder:       v1.BlockerKind_BLOCKER_KIND_HOLDER,
		lockcmd.Tombstone:    v1.BlockerKind_BLOCKER_KIND_TOMBSTONE,
		lockcmd.Frozen:       v1.BlockerKind_BLOCKER_KIND_FREEZE,
		lockcmd.WaiterAhead:  v1.BlockerKind_BLOCKER_KIND_WAITER,
		lockcmd.CompetingJob: v1.BlockerKind_BLOCKER_KIND_DECLARATION,
		lockcmd.GracePeriod:  v1.BlockerKind_BLOCKER_KIND_GRACE_PERIOD,
	}
)

func toDuration(ms lockcmd.Millis) *durationpb.Duration {
	return durationpb.New(time.Duration(ms) * time.Millisecond)
}

func toOptionalDuration(ms lockcmd.Millis) *durationpb.Duration {
	if ms == 0 {
		return nil
	}
	return toDuration(ms)
}

func toStamp(index lockcmd.Index, now lockcmd.Millis) *v1.Stamp {
	return &v1.Stamp{Index: index.Entry, Offset: index.Offset, TimeMs: now}
}

func toDeadlines(d lockcmd.Deadlines) *v1.Deadlines {
	if d == (lockcmd.Deadlines{}) {
		return nil
	}
	return &v1.Deadlines{SessionMs: d.Session, LeaseMs: d.Lease, MaxHoldMs: d.MaxHold}
}

// SetExpiresIn sets grant.ExpiresIn to the time from cluster time now until the grant's earliest
// deadline, less 1% to allow for clock drift between leader and client (HF-2.6). It does nothing if
// grant is nil or has no deadline.
func SetExpiresIn(grant *v1.Grant, now lockcmd.Millis) {
	d := grant.GetDeadlines()
	var earliest lockcmd.Millis
	for _, deadline := range [...]lockcmd.Millis{d.GetSessionMs(), d.GetLeaseMs(), d.GetMaxHoldMs(), grant.GetReleaseRequested().GetDeadlineMs()} {
		earliest = lockcmd.EarlierDeadline(earliest, deadline)
	}
	if earliest != 0 {
		grant.ExpiresIn = toDuration(max(earliest-now, 0) * 99 / 100)
	}
}

func toClaims(claims []lockcmd.Claim) []*v1.Claim {
	if len(claims) == 0 {
		return nil
	}
	backing := make([]v1.Claim, len(claims))
	out := make([]*v1.Claim, len(claims))
	for i := range claims {
		out[i] = fillClaim(&backing[i], &claims[i])
	}
	return out
}

func fillClaim(out *v1.Claim, c *lockcmd.Claim) *v1.Claim {
	out.Name, out.Mode, out.Permits, out.Take = c.Name, modes[c.Mode], c.Permits, c.Take
	if c.Numbered {
		out.Numbered, out.Slots = true, c.Slots.List()
	}
	return out
}

// grantStorage holds a single-claim Grant and its submessages in one allocation.
type grantStorage struct {
	grant     v1.Grant
	deadlines v1.Deadlines
	claim     v1.Claim
	claims    [1]*v1.Claim
}

// toGrant converts a grant. It returns nil for the zero GrantInfo.
func toGrant(g *lockcmd.GrantInfo) *v1.Grant {
	if g.ID == 0 {
		return nil
	}
	return new(grantStorage).fill(g)
}

// fill is like toGrant, but builds the message in s.
func (s *grantStorage) fill(g *lockcmd.GrantInfo) *v1.Grant {
	if g.ID == 0 {
		return nil
	}
	out := &s.grant
	out.Id, out.Token, out.Depth = int64(g.ID), int64(g.Token), g.Depth
	out.ReleaseRequested, out.Cached = toReleaseNotice(g.Notice), g.Cached
	if g.Deadlines != (lockcmd.Deadlines{}) {
		out.Deadlines = &s.deadlines
		s.deadlines.SessionMs, s.deadlines.LeaseMs = g.Deadlines.Session, g.Deadlines.Lease
		s.deadlines.MaxHoldMs = g.Deadlines.MaxHold
	}
	if len(g.Claims) == 1 {
		s.claims[0] = fillClaim(&s.claim, &g.Claims[0])
		out.Claims = s.claims[:]
	} else {
		out.Claims = toClaims(g.Claims)
	}
	return out
}

func toBlockers(blockers ...lockcmd.Blocker) []*v1.Blocker {
	if len(blockers) == 0 {
		return nil
	}
	backing := make([]v1.Blocker, len(blockers))
	out := make([]*v1.Blocker, len(blockers))
	for i, b := range blockers {
		backing[i] = v1.Blocker{
			Name:      b.Name,
			Mode:      modes[b.Mode],
			Take:      b.Take,
			Kind:      blockerKinds[b.Kind],
			SessionId: uint64(b.Session),
			Owner:     b.Owner,
			Reason:    b.Reason,
			GrantId:   int64(b.Grant),
			RequestId: b.Request,
			Cached:    b.Cached,
		}
		if b.ForMove {
			backing[i].Reason = activity.MoveReason
		}
		if b.Kind == lockcmd.GracePeriod {
			backing[i].Reason = activity.GraceReason(b.Grace)
		}
		if b.Remaining > 0 {
			backing[i].ExpiresIn = toDuration(b.Remaining)
		}
		out[i] = &backing[i]
	}
	return out
}

// toRetryAfter returns the time until the cause of the outcome Suspended ends, or nil if that is unknown or past.
func toRetryAfter(outcome lockcmd.Outcome, cause *lockcmd.Cause, now lockcmd.Millis) *durationpb.Duration {
	if outcome != lockcmd.Suspended || cause.Numbers[0] <= now {
		return nil
	}
	return toDuration(cause.Numbers[0] - now)
}

func toCycleStep(s lockcmd.CycleStep) *v1.CycleStep {
	return &v1.CycleStep{
		SessionId: uint64(s.Session),
		Owner:     s.Owner,
		Name:      s.Name,
		Mode:      modes[s.Mode],
		RequestId: s.Request,
	}
}

func toCycle(steps []lockcmd.CycleStep) *v1.Cycle {
	if len(steps) == 0 {
		return nil
	}
	out := &v1.Cycle{Steps: make([]*v1.CycleStep, len(steps))}
	for i, s := range steps {
		out.Steps[i] = toCycleStep(s)
	}
	return out
}

func toGrantIDs(ids []lockcmd.GrantID) (out []int64) {
	for _, id := range ids {
		out = append(out, int64(id))
	}
	return out
}
