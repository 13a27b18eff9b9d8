package locktable

import (
	"sort"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

func (t *engine) setLimits(c *lockcmd.SetLimits) {
	t.state.Globals.Limits = c.Limits
	t.succeed()
}

func (t *engine) setMemoryFull(c *lockcmd.SetMemoryFull) {
	t.state.Globals.MemoryFull = c.Full
	t.succeed()
}

func (t *engine) setCapacity(c *lockcmd.SetCapacity) {
	const maxBytes = 1 << 56 // rules out an overflow
	if t.state.IsV0() {      // 810b1277 has continued the log
		t.leaveV0()
	}
	t.state.Globals.Capacity = lockcmd.Capacity{Bytes: min(c.Bytes, maxBytes), MinShare: min(c.MinShare, maxBytes/admit.MinShares)}
	t.succeed()
}

// versionFor returns the semantics version under which a batch is applied. A feature must be active
// in the table and also declared by the entry, because an older node relies on the entry's version
// to detect that it cannot apply it.
func (t *engine) versionFor(b *lockcmd.Batch) uint32 {
	return max(min(b.Version, t.state.Globals.Version), lockcmd.InitialVersion)
}

// setSemantics activates a version. The leader proposes it once every member supports it (HF-10.7).
func (t *engine) setSemantics(c *lockcmd.SetSemantics) {
	if c.Version < max(t.state.Globals.Version, lockcmd.InitialVersion) || c.Version > lockcmd.MaxSemanticsVersion {
		t.reject(lockcmd.InvalidVersion)
		return
	}
	if t.state.IsV0() {
		t.leaveV0()
		t.state.Globals.TokenCounter = max(t.state.Globals.TokenCounter, state.MinTokenFloor)
	}
	t.state.Globals.Version = c.Version
	t.succeed()
}

// setPolicy replaces the policy (HF-15.4). An identical policy changes nothing.
func (t *engine) setPolicy(c *lockcmd.SetPolicy) {
	if !t.require(admit.Admin(t.state, c)) {
		return
	}
	revision, unchanged := t.state.Admission.Revision, c.Policy.Equal(t.state.Admission.Policy.Document())
	t.result.Revision = revision
	isRetry := unchanged && revision > 0 && c.ExpectedRevision == revision-1
	if c.CheckRevision && c.ExpectedRevision != revision && !isRetry {
		t.reject(lockcmd.RevisionMismatch)
		return
	}
	if unchanged {
		t.succeed()
		return
	}
	compiled, err := policy.Compile(c.Policy)
	if err != nil {
		t.reject(lockcmd.InvalidPolicy)
		t.result.Err = err
		return
	}
	t.state.InstallPolicy(compiled, &state.StoredPolicy{Revision: revision + 1, Previous: t.state.Admission.Policy.Document(), RolledBack: c.Rollback})
	t.succeed()
	t.result.Revision = t.state.Admission.Revision
	t.abortDeniedWaits()
	for _, ns := range t.resizeSemaphores() {
		t.grantWaitersOrDefer(ns)
	}
}

func (t *engine) PreviousPolicy() (previous policy.Document, rolledBack bool) {
	if t.state.Policy == nil {
		return policy.Document{}, false
	}
	return t.state.Policy.Previous, t.state.Policy.RolledBack
}

// installMovedPolicy installs the policy that results from the arrival or departure of a namespace. The
// previous policy gets the same entries for that namespace, so that a rollback does not undo the move.
func (t *engine) installMovedPolicy(p *policy.Policy, namespace string) {
	previous, rolledBack := t.PreviousPolicy()
	t.state.InstallPolicy(p, &state.StoredPolicy{
		Revision: t.state.Admission.Revision + 1, Previous: previous.Without(namespace).With(namespace, p.Document()), RolledBack: rolledBack,
	})
}

// abortDeniedWaits ends the waits that the policy does not allow, in order of arrival (HF-15.3). All
// of them leave their queues before the backlog grants anything.
func (t *engine) abortDeniedWaits() {
	var denied []*state.Request
	for _, ns := range t.state.Namespaces {
		for r := ns.Order.First; r != nil; r = r.Order.Next {
			if admit.FirstDenied(t.state.AccessOf(r.Session.Principal, r.Groups), policy.Lock, ns.Name, r.Named) != "" {
				denied = append(denied, r)
			}
		}
	}
	sort.Slice(denied, func(i, j int) bool { return denied[i].Arrival.Before(denied[j].Arrival) })
	for _, r := range denied {
		t.abortWait(r, lockcmd.Revoked, lockcmd.NotEnded, t.inV0(accessWithdrawnV0))
		t.state.EnqueueBacklog(r.NS, &state.BacklogItem{Kind: state.ItemEndWait, Arrival: r.Arrival, Request: r})
	}
}
