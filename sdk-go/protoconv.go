package holdfast

import (
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

// This file converts between protobuf messages and the types of this package.

var protoModes = [...]v1.Mode{
	Exclusive:                v1.Mode_MODE_EXCLUSIVE,
	Shared:                   v1.Mode_MODE_SHARED,
	IntentionShared:          v1.Mode_MODE_INTENTION_SHARED,
	IntentionExclusive:       v1.Mode_MODE_INTENTION_EXCLUSIVE,
	SharedIntentionExclusive: v1.Mode_MODE_SHARED_INTENTION_EXCLUSIVE,
}

// invalidEnumOffset is added to an invalid value, so that it is undefined in the protocol too.
const invalidEnumOffset = 100

// modeToProto maps an invalid mode to an undefined enum value, which the server rejects.
func modeToProto(m Mode) v1.Mode {
	if int(m) < len(protoModes) {
		return protoModes[m]
	}
	return v1.Mode(invalidEnumOffset + int32(m))
}

func modeFromProto(m v1.Mode) Mode {
	for mode, wire := range protoModes {
		if wire == m {
			return Mode(mode)
		}
	}
	if m >= invalidEnumOffset {
		return Mode(m - invalidEnumOffset)
	}
	return Exclusive
}

func publicClaim(c session.Claim) Claim {
	return Claim{Name: c.Name, Mode: modeFromProto(c.Mode), Permits: c.Permits, Take: c.Take, Numbered: c.Numbered}
}

func claimFromProto(c *v1.Claim) Claim {
	return Claim{Name: c.GetName(), Mode: modeFromProto(c.GetMode()), Permits: int(c.GetPermits()), Take: int(c.GetTake()),
		Numbered: c.GetNumbered()}
}

// nameField returns the field path of the name of claims[i] in an AcquireRequest.
func nameField(claims []session.Claim, i int) string {
	if len(claims) == 1 {
		return "name"
	}
	return fmt.Sprintf("claims[%d].name", i)
}

func claimsFromProto(claims []*v1.Claim) []Claim { return mapSlice(claims, claimFromProto) }

func deadlockActionToProto(a DeadlockAction) v1.DeadlockAction {
	switch a {
	case AbortWait:
		return v1.DeadlockAction_DEADLOCK_ACTION_UNSPECIFIED
	case ReleaseOwner:
		return v1.DeadlockAction_DEADLOCK_ACTION_RELEASE_OWNER
	}
	return v1.DeadlockAction(invalidEnumOffset + int32(a))
}

func endReasonFromProto(r v1.EndReason) EndReason {
	if r == v1.EndReason_END_REASON_UNSPECIFIED {
		return ""
	}
	return EndReason(strings.TrimPrefix(r.String(), "END_REASON_"))
}

// lostReasonOf maps the server's reason for ending a grant, which may be empty, to that of its loss.
func lostReasonOf(r EndReason) LostReason {
	return LostReason(session.LossReasonOf(v1.EndReason(v1.EndReason_value["END_REASON_"+string(r)])))
}

func outcomeFromProto(o v1.Outcome) Reason { return Reason(strings.TrimPrefix(o.String(), "OUTCOME_")) }

func stampFromProto(s *v1.Stamp) Stamp {
	return Stamp{Index: s.GetIndex(), Offset: s.GetOffset(),
		Time: time.Duration(s.GetTimeMs()) * time.Millisecond}
}

func blockersFromProto(blockers []*v1.Blocker) []Blocker {
	out := make([]Blocker, 0, len(blockers))
	for _, b := range blockers {
		out = append(out, blockerFromProto(b))
	}
	return out
}

func blockerFromProto(b *v1.Blocker) Blocker {
	kind := strings.TrimPrefix(b.GetKind().String(), "BLOCKER_KIND_")
	return Blocker{Kind: BlockerKind(strings.ToLower(kind)), Name: b.GetName(),
		Mode: modeFromProto(b.GetMode()), SessionID: b.GetSessionId(), Owner: b.GetOwner(),
		GrantID: b.GetGrantId(), RequestID: b.GetRequestId(), Reason: b.GetReason(), ExpiresIn: b.GetExpiresIn().AsDuration()}
}

func cycleFromProto(c *v1.Cycle) []CycleStep {
	var out []CycleStep
	for _, s := range c.GetSteps() {
		out = append(out, stepFromProto(s))
	}
	return out
}

func stepFromProto(s *v1.CycleStep) CycleStep {
	return CycleStep{SessionID: s.GetSessionId(), Owner: s.GetOwner(), RequestID: s.GetRequestId(),
		Claim: Claim{Name: s.GetName(), Mode: modeFromProto(s.GetMode())}}
}

func grantFromProto(g *v1.Grant) GrantInfo {
	info := GrantInfo{ID: g.GetId(), Token: g.GetToken(), Claims: claimsFromProto(g.GetClaims()),
		Depth: int(g.GetDepth()), ExpiresIn: g.GetExpiresIn().AsDuration(), Cached: g.GetCached()}
	for _, c := range g.GetClaims() {
		if !c.GetNumbered() {
			continue
		}
		if info.Slots == nil {
			info.Slots = map[string][]int{}
		}
		info.Slots[c.GetName()] = publicSlots(c.GetSlots())
	}
	return info
}

func publicSlots(slots []uint32) []int {
	return mapSlice(slots, func(slot uint32) int { return int(slot) })
}

func lockFromProto(l *v1.Lock) LockInfo {
	out := LockInfo{Name: l.GetName(), HoldersTotal: int(l.GetHoldersTotal()), CoveredBy: stepsFromProto(l.GetCoveredBy()),
		WaitersTotal: int(l.GetWaitersTotal()), Permits: int(l.GetPermits()), PermitsTaken: int(l.GetPermitsTaken())}
	if l.GetFreeze() != nil {
		out.Freeze = new(freezeFromProto(l.GetFreeze()))
	}
	for _, h := range l.GetHolders() {
		out.Holders = append(out.Holders, HolderInfo{SessionID: h.GetSessionId(), Owner: h.GetOwner(),
			Mode: modeFromProto(h.GetMode()), Implied: h.GetImplied(), Grant: grantFromProto(h.GetGrant()),
			Metadata: h.GetMetadata(), SessionMetadata: h.GetSessionMetadata(),
			Age: h.GetAge().AsDuration(), ParentGrantIDs: h.GetParentGrantIds(), Principal: h.GetPrincipal()})
	}
	for _, w := range l.GetWaiters() {
		out.Waiters = append(out.Waiters, waiterFromProto(w))
	}
	for _, g := range l.GetTombstones() {
		out.Tombstones = append(out.Tombstones, TombstoneInfo{GrantID: g.GetGrantId(), Mode: modeFromProto(g.GetMode()),
			ExpiresIn: g.GetExpiresIn().AsDuration(), MinHold: g.GetMinHold()})
	}
	return out
}

func freezeFromProto(f *v1.Freeze) Freeze {
	return Freeze{Prefix: f.GetPrefix(), Reason: f.GetReason(), Principal: f.GetPrincipal(), Age: f.GetAge().AsDuration()}
}

func waiterFromProto(w *v1.Waiter) WaiterInfo {
	return WaiterInfo{SessionID: w.GetSessionId(), Owner: w.GetOwner(), RequestID: w.GetRequestId(),
		Mode: modeFromProto(w.GetMode()), Claims: claimsFromProto(w.GetClaims()), Position: int(w.GetPosition()),
		Priority: int(w.GetPriority()), Age: w.GetAge().AsDuration(),
		WaitLeft: w.GetWaitLeft().AsDuration(), Metadata: w.GetMetadata(), Converts: w.GetConverts(),
		Principal: w.GetPrincipal()}
}

func sessionFromProto(s *v1.SessionInfo) SessionInfo {
	return SessionInfo{ID: s.GetSessionId(), Namespace: s.GetNamespace(), Metadata: s.GetMetadata(),
		TTL: s.GetTtl().AsDuration(), ExpiresIn: s.GetExpiresIn().AsDuration(),
		Age: s.GetAge().AsDuration(), Grants: int(s.GetGrants()), Waiting: int(s.GetWaiting()),
		Implicit: s.GetImplicit(), Principal: s.GetPrincipal()}
}

func lockEventFromProto(e *v1.WatchLocksResponse) LockEvent {
	out := LockEvent{Kind: LockEventKind(strings.TrimPrefix(e.GetKind().String(), "LOCK_EVENT_KIND_")),
		Claims: claimsFromProto(e.GetClaims()), SessionID: e.GetSessionId(), Owner: e.GetOwner(),
		RequestID: e.GetRequestId(), GrantID: e.GetGrantId(), Token: e.GetToken(),
		Ended: endReasonFromProto(e.GetEnded()), Cycle: cycleFromProto(e.GetCycle()), Detail: e.GetDetail(),
		Stamp: stampFromProto(e.GetStamp()), Cursor: e.GetCursor(), ParentGrantIDs: e.GetParentGrantIds(),
		MetadataChanged: e.GetMetadataChanged(), Cached: e.GetCached()}
	if e.GetOutcome() != v1.Outcome_OUTCOME_UNSPECIFIED {
		out.Outcome = outcomeFromProto(e.GetOutcome())
	}
	return out
}

func explanationFromProto(r *v1.ExplainWaitResponse) *Explanation {
	return &Explanation{Waiting: r.GetWaiting(), Waiter: waiterFromProto(r.GetWaiter()),
		Steps: stepsFromProto(r.GetSteps()), Stamp: stampFromProto(r.GetStamp())}
}

func stepsFromProto(steps []*v1.WaitStep) (out []WaitStep) {
	for _, s := range steps {
		out = append(out, WaitStep{Distance: int(s.GetDistance()),
			Blocker: blockerFromProto(s.GetBlocker()), Age: s.GetAge().AsDuration(),
			SessionMetadata:  s.GetSessionMetadata(),
			SessionExpiresIn: s.GetSessionExpiresIn().AsDuration(),
			SessionAtRisk:    s.GetSessionAtRisk()})
	}
	return out
}

func statusFromProto(s *v1.GetStatusResponse) *Status {
	var leaderURL string
	for _, m := range s.GetMembers() {
		if m.GetNodeId() == s.GetLeaderId() {
			leaderURL = m.GetClientUrl()
		}
	}
	return &Status{ClusterID: s.GetCluster().GetClusterId(), Epoch: s.GetCluster().GetEpoch(),
		NodeID: s.GetNodeId(), LeaderID: s.GetLeaderId(), LeaderURL: leaderURL, Term: s.GetTerm(),
		Stamp:     stampFromProto(s.GetStamp()),
		StateHash: s.GetStateHash(), SemanticsVersion: int(s.GetSemanticsVersion()),
		Sessions: s.GetSessions(), Grants: s.GetGrants(), Waiting: s.GetWaiting(),
		ServerVersion: s.GetServerVersion(), Uptime: s.GetUptime().AsDuration(),
		Healthy: s.GetHealthy(), Redacted: s.GetRedacted(), GraceRemaining: s.GetGraceRemaining().AsDuration()}
}

func durationToProto(d time.Duration) *durationpb.Duration {
	if d == 0 {
		return nil
	}
	return durationpb.New(d)
}

func mapSlice[A, B any](list []A, f func(A) B) []B {
	out := make([]B, 0, len(list))
	for _, a := range list {
		out = append(out, f(a))
	}
	return out
}
