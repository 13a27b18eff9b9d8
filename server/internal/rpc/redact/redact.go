// Package redact removes from responses what a caller may not read (HF-15.8).
//
// A hidden entry keeps its place, so that counts, queue positions and the length of a cycle stay
// meaningful. Its name becomes Name, and everything that identifies or describes its owner is cleared.
// For example, a caller that may read only "billing" sees a deadlock as:
//
//	session 7 waits for billing/1; session 0 waits for $redacted
package redact

import (
	"slices"

	"google.golang.org/protobuf/proto"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Name replaces a hidden lock name. It is reserved, so no lock has it (HF-1.1).
const Name = "$redacted"

// Filter redacts the responses about one namespace for one caller.
type Filter struct {
	Access    *policy.Access
	Namespace string
}

// Visible reports whether the caller may read a lock. The empty name stands for the whole namespace.
func (f Filter) Visible(name string) bool { return f.Access.Allows(policy.Read, f.Namespace, name) }

// Subtrees returns the roots of the visible subtrees at or below prefix.
func (f Filter) Subtrees(prefix string) []string {
	if f.Visible(prefix) {
		return []string{prefix}
	}
	return slices.DeleteFunc(f.Access.Prefixes(policy.Read, f.Namespace), func(root string) bool {
		return !lockname.InSubtree(root, prefix)
	})
}

// Response redacts a response in place. The grant in the response to a command, or in a session event,
// is the caller's own and is never hidden.
func (f Filter) Response(response proto.Message) {
	if f.Visible("") {
		return
	}
	switch r := response.(type) {
	case *peerv1.Reply:
		f.result(r.GetOperation())
		for _, result := range r.GetExecute().GetResults() {
			f.result(result)
		}
	case *v1.OperationResult:
		f.result(r)
	case *v1.GetLockResponse:
		f.lock(r.GetLock())
	case *v1.ListLocksResponse:
		for _, lock := range r.GetLocks() {
			f.lock(lock)
		}
	case *v1.ExplainWaitResponse:
		f.explanation(r)
	case *v1.ListDeadlocksResponse:
		for _, deadlock := range r.GetDeadlocks() {
			f.cycle(deadlock.GetCycle())
			f.step(deadlock.GetVictim())
		}
		for _, suspected := range r.GetSuspected() {
			for _, session := range suspected.GetSessions() {
				f.suspectedSession(session)
			}
		}
	case *v1.WatchLocksResponse:
		f.lockEvent(r)
	case *v1.EventsResponse:
		f.cycle(r.GetCycle())
	default:
		f.browse(r)
	}
}

// Matches reports whether a watch of prefix may receive the event. One name must be both visible and
// under the prefix; otherwise a caller could probe for the hidden claims of a visible grant.
func (f Filter) Matches(event *v1.WatchLocksResponse, prefix string) bool {
	matches := func(name string) bool { return lockname.InSubtree(name, prefix) && f.Visible(name) }
	return slices.ContainsFunc(event.GetClaims(), func(c *v1.Claim) bool { return matches(c.GetName()) }) ||
		event.GetKind() == v1.LockEventKind_LOCK_EVENT_KIND_DEADLOCK &&
			slices.ContainsFunc(event.GetCycle().GetSteps(), func(s *v1.CycleStep) bool { return matches(s.GetName()) })
}

func (f Filter) result(r *v1.OperationResult) {
	f.blockers(r.GetAcquire().GetBlockers()...)
	f.blockers(r.GetConvert().GetBlockers()...)
	f.cycle(r.GetAcquire().GetCycle())
	f.cycle(r.GetConvert().GetCycle())
	f.cycle(r.GetCancel().GetCycle())
}

// lock redacts a visible lock. Access extends to descendants, so even an implied holder has a visible
// claim. Metadata describes all claims of a request, so one hidden claim hides it.
func (f Filter) lock(lock *v1.Lock) {
	for _, holder := range lock.GetHolders() {
		f.holder(holder)
	}
	for _, waiter := range lock.GetWaiters() {
		f.waiter(waiter)
	}
	f.waitSteps(lock.GetCoveredBy())
}

func (f Filter) holder(holder *v1.Holder) {
	if f.claims(holder.GetGrant().GetClaims()) > 0 {
		holder.Metadata = ""
		if notice := holder.GetGrant().GetReleaseRequested(); notice != nil {
			notice.Reason = ""
		}
	}
}

// waiter redacts a waiter and reports whether any of its claims is visible.
func (f Filter) waiter(waiter *v1.Waiter) bool {
	hidden := f.claims(waiter.GetClaims())
	if hidden > 0 {
		waiter.Metadata = ""
	}
	return hidden < len(waiter.GetClaims())
}

func (f Filter) explanation(r *v1.ExplainWaitResponse) {
	if !f.waiter(r.GetWaiter()) {
		r.Waiting, r.Waiter, r.Steps = false, nil, nil
	}
	f.waitSteps(r.GetSteps())
}

func (f Filter) waitSteps(steps []*v1.WaitStep) {
	for i, step := range steps {
		if !f.Visible(step.GetBlocker().GetName()) {
			f.blockers(step.GetBlocker())
			steps[i] = &v1.WaitStep{Distance: step.GetDistance(), Blocker: step.GetBlocker(), BlocksStep: step.GetBlocksStep()}
		} else if f.claims(step.GetClaims()) > 0 {
			step.Metadata = ""
		}
	}
}

func (f Filter) lockEvent(e *v1.WatchLocksResponse) {
	f.cycle(e.GetCycle())
	hidden := f.claims(e.GetClaims())
	if hidden > 0 {
		e.Detail = ""
	}
	if hidden == len(e.GetClaims()) { // a deadlock whose victim waited for hidden locks
		*e = v1.WatchLocksResponse{
			Kind: e.GetKind(), Claims: e.GetClaims(), Cycle: e.GetCycle(), Stamp: e.GetStamp(), Cursor: e.GetCursor(), Cluster: e.GetCluster(),
		}
	}
}

// claims redacts the hidden claims and returns their number. It moves them to the end, because their
// position in name order would hint at their names.
func (f Filter) claims(claims []*v1.Claim) (hidden int) {
	visible := 0
	for i, claim := range claims {
		if f.Visible(claim.GetName()) {
			claims[visible], claims[i] = claim, claims[visible]
			visible++
		} else {
			*claim = v1.Claim{Name: Name, Mode: claim.GetMode()}
		}
	}
	return len(claims) - visible
}

func (f Filter) blockers(blockers ...*v1.Blocker) {
	for _, b := range blockers {
		if !f.Visible(b.GetName()) {
			*b = v1.Blocker{Name: Name, Mode: b.GetMode(), Kind: b.GetKind()}
		}
	}
}

func (f Filter) cycle(cycle *v1.Cycle) {
	for _, step := range cycle.GetSteps() {
		f.step(step)
	}
}

func (f Filter) step(step *v1.CycleStep) {
	if step != nil && !f.Visible(step.GetName()) {
		*step = v1.CycleStep{Name: Name, Mode: step.GetMode()}
	}
}

// suspectedSession keeps what the caller could also learn by reading the visible locks.
func (f Filter) suspectedSession(s *v1.SuspectedSession) {
	heldHidden, wantedHidden := f.claims([]*v1.Claim{s.GetHeld()}) > 0, f.claims([]*v1.Claim{s.GetWanted()}) > 0
	if heldHidden {
		s.GrantId, s.HeldFor = 0, nil
	}
	if wantedHidden {
		s.Waited, s.BehindWaiter = nil, false
	}
	if heldHidden && wantedHidden {
		s.SessionId, s.Principal, s.SessionMetadata = 0, "", ""
	}
}

// Status returns the part of a status that a caller without the monitor action may see, which is
// enough to find a working node. It copies the allowed fields, so a new field starts out hidden.
func Status(full *v1.GetStatusResponse) *v1.GetStatusResponse {
	status := &v1.GetStatusResponse{
		Redacted: true,
		Cluster:  full.GetCluster(),
		NodeId:   full.GetNodeId(),
		LeaderId: full.GetLeaderId(),
		Term:     full.GetTerm(),
		Stamp:    full.GetStamp(),
		Healthy:  full.GetHealthy(),

		GraceRemaining: full.GetGraceRemaining(),
		GraceCause:     full.GetGraceCause(),
	}
	for _, m := range full.GetMembers() {
		status.Members = append(status.Members, &v1.Member{
			NodeId: m.GetNodeId(), Name: m.GetName(), ClientUrl: m.GetClientUrl(), Role: m.GetRole(), Kind: m.GetKind(), Reachable: m.GetReachable(),
		})
	}
	return status
}
