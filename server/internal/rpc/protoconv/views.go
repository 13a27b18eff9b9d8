package protoconv

import (
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// TableStamp returns the log position and cluster time of the table's current state.
func TableStamp(t locktable.Table) *v1.Stamp {
	return &v1.Stamp{Index: t.Index(), TimeMs: t.Time()}
}

// Lock converts a lock that was read at cluster time now.
func Lock(l *view.LockView, now lockcmd.Millis) *v1.Lock {
	out := &v1.Lock{
		Name:         l.Name,
		HoldersTotal: uint32(l.HoldersTotal),
		Permits:      l.Semaphore.Permits,
		PermitsTaken: l.Semaphore.Taken,
		WaitersTotal: uint32(l.WaitersTotal),
		Freeze:       Freeze(l.Freeze, now),

		TombstonesTotal:   uint32(l.TombstonesTotal),
		SubtreeLocksTotal: uint32(l.SubtreeLocks),
	}
	for i := range l.Holders {
		out.Holders = append(out.Holders, toHolder(&l.Holders[i], now))
	}
	for i := range l.Waiters {
		out.Waiters = append(out.Waiters, Waiter(&l.Waiters[i], now))
	}
	for _, tombstone := range l.Tombstones {
		out.Tombstones = append(out.Tombstones, &v1.Tombstone{
			GrantId: int64(tombstone.Grant), Mode: modes[tombstone.Mode], ExpiresIn: toDuration(max(tombstone.Until-now, 0)),
			MinHold: tombstone.MinHold,
			Take:    tombstone.Take, Slots: tombstone.Slots.List(), Principal: tombstone.Principal,
		})
	}
	return out
}

func toHolder(h *view.HolderView, now lockcmd.Millis) *v1.Holder {
	grant := toGrant(&h.Grant)
	SetExpiresIn(grant, now)
	if h.Ending { // The grant is about to be removed, regardless of its deadlines.
		grant.ExpiresIn = toDuration(0)
	}
	return &v1.Holder{
		SessionId:       uint64(h.Session),
		Principal:       h.Principal,
		Owner:           h.Owner,
		Mode:            modes[h.Mode],
		Implied:         h.Implied,
		Grant:           grant,
		Metadata:        h.Metadata,
		Age:             toDuration(now - h.GrantedAt),
		SessionMetadata: h.SessionMetadata,
		ParentGrantIds:  toGrantIDs(h.Grant.Parents),
		MinHoldLeft:     toOptionalDuration(h.MinHold),
	}
}

// Waiter converts a waiting request that was read at cluster time now.
func Waiter(w *view.WaiterView, now lockcmd.Millis) *v1.Waiter {
	return &v1.Waiter{
		SessionId: uint64(w.Session),
		Principal: w.Principal,
		Owner:     w.Owner,
		RequestId: w.Request,
		Mode:      modes[w.Mode],
		Claims:    toClaims(w.Claims),
		Position:  uint32(w.Position),
		Priority:  w.Priority,
		Age:       toDuration(now - w.ArrivedAt),
		WaitLeft:  toDuration(max(w.Until-now, 0)),
		Metadata:  w.Metadata,
		Converts:  int64(w.Converts),
		Deferred:  w.Deferred,
		Frozen:    w.Frozen,

		SessionMetadata: w.SessionMetadata,
	}
}

// WaitStep converts one blocker in the response of ExplainWait.
func WaitStep(step *view.WaitStep, now lockcmd.Millis) *v1.WaitStep {
	out := &v1.WaitStep{
		Distance:        uint32(step.Distance),
		Blocker:         toBlockers(step.Blocker)[0],
		SessionMetadata: step.SessionMetadata,
		Principal:       step.Principal,
		Metadata:        step.Metadata,
		Claims:          toClaims(step.Claims),
		BlocksStep:      uint32(step.Blocks),
		Waiting:         step.Waiting,
	}
	if step.Blocker.Kind == lockcmd.GracePeriod {
		return out // The blocker has the remaining time.
	}
	if step.Blocker.Kind == lockcmd.Tombstone {
		out.LockDelay = toDuration(max(step.Since-now, 0))
		return out // A tombstone has no session and no age.
	}
	if step.Blocker.Session == 0 { // a freeze, or a holder that Table.CoveredBy could not identify
		return out
	}
	if step.LockDelay > 0 {
		out.LockDelay = toDuration(step.LockDelay)
	}
	out.Age = toDuration(now - step.Since)
	remaining := max(step.SessionDeadline-now, 0)
	if step.SessionEnded {
		remaining = 0
	}
	out.SessionExpiresIn = toDuration(remaining)
	out.SessionAtRisk = 3*remaining < step.SessionTTL
	return out
}

// Session converts a session that was read at cluster time now.
func Session(s *view.SessionView, now lockcmd.Millis) *v1.SessionInfo {
	return &v1.SessionInfo{
		SessionId: uint64(s.ID),
		Principal: s.Principal,
		Namespace: s.Namespace,
		Metadata:  s.Metadata,
		Ttl:       toDuration(s.TTL),
		ExpiresIn: toDuration(max(s.Deadline-now, 0)),
		Age:       toDuration(now - s.OpenedAt),
		Grants:    uint32(s.Grants),
		Waiting:   uint32(s.Waiting),
		Implicit:  s.Implicit,
	}
}

// Deadlock converts a resolved deadlock that was read at cluster time now.
func Deadlock(d *view.DeadlockView, now lockcmd.Millis) *v1.Deadlock {
	out := &v1.Deadlock{Cycle: toCycle(d.Cycle), Stamp: toStamp(d.At, d.Time), Age: toDuration(now - d.Time)}
	for _, step := range d.Cycle {
		if d.Victim != (lockcmd.Index{}) && step.Arrival == d.Victim {
			out.Victim = toCycleStep(step)
		}
	}
	return out
}

// SuspectedDeadlock converts a suspected deadlock that was read at cluster time now.
func SuspectedDeadlock(d view.SuspectedDeadlock, now lockcmd.Millis) *v1.SuspectedDeadlock {
	out := &v1.SuspectedDeadlock{Age: toDuration(now - d.Since)}
	for i := range d.Sessions {
		s := &d.Sessions[i]
		claims := toClaims([]lockcmd.Claim{s.Held, s.Wanted})
		out.Sessions = append(out.Sessions, &v1.SuspectedSession{
			SessionId: uint64(s.ID), Principal: s.Principal, SessionMetadata: s.Metadata,
			Held: claims[0], GrantId: int64(s.Grant), HeldFor: toDuration(now - s.GrantedAt),
			Wanted: claims[1], Waited: toDuration(now - s.ArrivedAt), BehindWaiter: s.BehindWaiter,
		})
	}
	return out
}
