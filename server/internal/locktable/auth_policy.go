package locktable

import (
	"sort"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// setPolicy replaces the policy (HF-15.4). An identical policy changes nothing.
func (t *Table) setPolicy(c *lockcmd.SetPolicy) {
	if !t.requireAdmin(c) {
		return
	}
	revision, unchanged := t.admission.Revision, c.Policy.Equal(t.admission.Policy.Document())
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
	t.installPolicy(compiled, &storedPolicy{revision: revision + 1, previous: t.admission.Policy.Document(), rolledBack: c.Rollback})
	t.succeed()
	t.result.Revision = t.admission.Revision
	t.abortDeniedWaits()
}

// PreviousPolicy returns the policy that the last lockcmd.SetPolicy replaced, and whether that command was a
// rollback (HF-15.4). The caller must not modify the document.
func (t *Table) PreviousPolicy() (previous policy.Document, rolledBack bool) {
	if t.policy == nil {
		return policy.Document{}, false
	}
	return t.policy.previous, t.policy.rolledBack
}

// installMovedPolicy installs the policy that results from the arrival or departure of a namespace. The
// previous policy gets the same entries for that namespace, so that a rollback does not undo the move.
func (t *Table) installMovedPolicy(p *policy.Policy, namespace string) {
	previous, rolledBack := t.PreviousPolicy()
	t.installPolicy(p, &storedPolicy{
		revision: t.admission.Revision + 1, previous: previous.Without(namespace).With(namespace, p.Document()), rolledBack: rolledBack,
	})
}

// installPolicy stores a policy in a new record, and updates the state that is derived from it.
func (t *Table) installPolicy(p *policy.Policy, record *storedPolicy) {
	if t.policy != nil {
		t.store.drop(t.policy)
	}
	if t.isV0() {
		record.previous = policy.Document{}
	}
	t.policy, record.document = record, p.Document()
	t.store.add(t.policy)
	t.admission = t.admission.Clone()
	t.admission.Policy, t.admission.Revision = p, record.revision
	t.cachedAccess = senderAccess{}
	t.updateQuotas()
}

// abortDeniedWaits ends the waits that the policy does not allow, in order of arrival (HF-15.3). All
// of them leave their queues before the backlog grants anything.
func (t *Table) abortDeniedWaits() {
	var denied []*request
	for _, ns := range t.namespaces {
		for r := ns.order.First; r != nil; r = r.order.Next {
			if firstDenied(t.accessOf(r.session.principal, r.groups), policy.Lock, ns.name, r.named) != "" {
				denied = append(denied, r)
			}
		}
	}
	sort.Slice(denied, func(i, j int) bool { return denied[i].arrival.Before(denied[j].arrival) })
	for _, r := range denied {
		t.abortWait(r, lockcmd.Revoked, lockcmd.NotEnded, t.inV0(accessWithdrawnV0))
		t.enqueueBacklog(r.ns, &backlogItem{kind: itemEndWait, arrival: r.arrival, request: r})
	}
}
