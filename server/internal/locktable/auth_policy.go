package locktable

import (
	"sort"

	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// setPolicy replaces the policy (HF-15.4). An identical policy changes nothing.
func (t *Table) setPolicy(c *SetPolicy) {
	if !t.requireAdmin(c) {
		return
	}
	revision, unchanged := t.admission.Revision, c.Policy.Equal(t.admission.Policy.Document())
	t.result.Revision = revision
	isRetry := unchanged && revision > 0 && c.ExpectedRevision == revision-1
	if c.CheckRevision && c.ExpectedRevision != revision && !isRetry {
		t.reject(RevisionMismatch)
		return
	}
	if unchanged {
		t.succeed()
		return
	}
	compiled, err := policy.Compile(c.Policy)
	if err != nil {
		t.reject(InvalidPolicy)
		t.result.Err = err
		return
	}
	t.installPolicy(compiled, revision+1)
	t.succeed()
	t.result.Revision = t.admission.Revision
	t.abortDeniedWaits()
}

// installPolicy stores a policy and updates the state that is derived from it.
func (t *Table) installPolicy(p *policy.Policy, revision uint64) {
	if t.policy != nil {
		t.store.drop(t.policy)
	}
	t.policy = &storedPolicy{revision: revision, document: p.Document()}
	t.store.add(t.policy)
	t.admission = t.admission.clone()
	t.admission.Policy, t.admission.Revision = p, revision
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
	sort.Slice(denied, func(i, j int) bool { return denied[i].arrival.before(denied[j].arrival) })
	for _, r := range denied {
		t.abortWait(r, Revoked, NotEnded, "")
		t.enqueueBacklog(r.ns, &backlogItem{kind: itemEndWait, arrival: r.arrival, request: r})
	}
}
