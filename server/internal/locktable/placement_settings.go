package locktable

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Export and import of what a namespace takes to another cluster (HF-30.7). Clusters do not share cluster
// time, so an export has only durations.

const (
	// exportFormat starts an export. Exports are stored in the log, so a new format needs a new semantics version.
	exportFormat = 1

	maxExportedTombstones = 1000
	maxExportedBytes      = 256 << 10 // of encoded tombstones

	// maxExportedDuration exceeds every lock delay and minimum hold, and rules out an overflow.
	maxExportedDuration Millis = 366 * 24 * 3600 * 1000
)

var errMalformedExport = errors.New("the export is malformed, or comes from a newer version")

// importPlan is an export that has been validated against the table.
type importPlan struct {
	namespace  string
	policy     *policy.Policy // the whole policy after the import
	freezes    []*frozenPrefix
	tombstones []*tombstone // without IDs
}

// tombstonesIn returns the unexpired tombstones of a namespace in no particular order.
func (t *Table) tombstonesIn(namespace string) (all []*tombstone) {
	for _, ts := range t.tombstones {
		if ts.namespace == namespace && !ts.expired && len(ts.claims) > 0 {
			all = append(all, ts)
		}
	}
	return all
}

func fitInExport(tombstones []*tombstone) bool {
	if len(tombstones) > maxExportedTombstones {
		return false
	}
	size := 0
	for _, ts := range tombstones {
		size += len(ts.encode(nil))
	}
	return size <= maxExportedBytes
}

// ExportSettings encodes the policy entries, freezes and tombstones of a namespace. The result is never
// empty. It is certain to have all tombstones only if the namespace is Sealed.
func (t *Table) ExportSettings(namespace string) []byte {
	e := &encoder{}
	e.Uint(exportFormat)
	e.Text(namespace)
	encodeList(e, t.freezes[namespace], func(e *encoder, f *frozenPrefix) {
		e.Text(f.Prefix)
		e.Text(f.Reason)
		e.Text(f.Principal)
		e.Int(t.globals.time - f.Since)
	})
	tombstones := t.tombstonesIn(namespace)
	if !fitInExport(tombstones) {
		tombstones = nil
	}
	slices.SortFunc(tombstones, func(a, b *tombstone) int { return cmp.Compare(a.grant, b.grant) })
	encodeList(e, tombstones, func(e *encoder, ts *tombstone) {
		e.Text(ts.principal)
		e.claims(ts.claims)
		e.Int(ts.deadline - t.globals.time)
		e.Bool(ts.minHold)
		e.Bool(ts.imposed)
	})
	e.document(t.admission.Policy.Extract(namespace))
	return e.Encoder
}

// CheckImport returns the reason why a SetPlacement with these settings would be refused now, or nil.
func (t *Table) CheckImport(namespace string, settings []byte) error {
	_, err := t.planImport(namespace, settings)
	return err
}

func (t *Table) planImport(namespace string, settings []byte) (*importPlan, error) {
	d, now := newDecoder(string(settings)), t.globals.time
	if d.Uint() != exportFormat {
		return nil, errMalformedExport
	}
	if of := d.Text(); of != namespace {
		return nil, fmt.Errorf("the settings are those of namespace %.64q", of)
	}
	plan := &importPlan{namespace: namespace}
	plan.freezes = decodeList(d, func(d *decoder) *frozenPrefix {
		return &frozenPrefix{namespace: namespace, FreezeView: FreezeView{d.Text(), d.Text(), d.Text(), now - d.Int()}}
	})
	plan.tombstones = decodeList(d, func(d *decoder) *tombstone {
		return &tombstone{namespace: namespace, principal: d.Text(), claims: d.claims(), deadline: now + d.Int(), minHold: d.Bool(), imposed: d.Bool()}
	})
	entries := d.document()
	if !d.Done() || !plan.isWellFormed(now) {
		return nil, errMalformedExport
	}
	if n := t.freezeCount - len(t.freezes[namespace]) + len(plan.freezes); n > MaxFreezes {
		return nil, fmt.Errorf("the cluster would have %d freezes; at most %d", n, MaxFreezes)
	}
	// The entries of a namespace that is Away were written for its arrival. Any others are an outdated copy.
	document := t.admission.Policy.Document()
	if t.Placement(namespace).State != Away {
		document = document.Without(namespace)
	}
	var err error
	if plan.policy, err = policy.Compile(document.With(namespace, entries)); err != nil {
		return nil, fmt.Errorf("the combined policy would be invalid: %w", err)
	}
	return plan, nil
}

// isWellFormed checks what the table's data structures rely on, because an export comes from another cluster.
func (p *importPlan) isWellFormed(now Millis) bool {
	for i := 1; i < len(p.freezes); i++ {
		if p.freezes[i-1].Prefix >= p.freezes[i].Prefix {
			return false
		}
	}
	return len(p.freezes) <= MaxFreezesPerNamespace && len(p.tombstones) <= maxExportedTombstones &&
		!slices.ContainsFunc(p.tombstones, func(ts *tombstone) bool {
			return ts.deadline <= now || ts.deadline > now+maxExportedDuration || !areValidClaims(ts.claims)
		})
}

// areValidClaims reports whether claims are valid, sorted and distinct. They need not include their
// ancestors: the tombstone of a waiting conversion has only the claims that would change (HF-23.2).
func areValidClaims(claims []Claim) bool {
	for i, c := range claims {
		if c.Mode == None || c.Take > c.Permits || lockname.Validate(c.Name) != nil || i > 0 && claims[i-1].Name >= c.Name {
			return false
		}
	}
	return len(claims) > 0
}

// importSettings must precede the change of placement. The caller must then call reviewAndServe.
func (t *Table) importSettings(p *importPlan) {
	t.replaceSettings(p.namespace, p.policy, p.freezes)
	if t.admission.Serves(p.namespace) { // the tombstones were imported when it arrived
		return
	}
	for _, ts := range p.tombstones {
		for i, c := range ts.claims {
			// A semaphore has one size. If a local tombstone has fixed another, block the whole name.
			if l := t.ensureNamespace(p.namespace).find(c.Name); c.takesPermits() && l != nil && l.semaphore != nil && l.semaphore.permits != c.Permits {
				ts.claims[i] = Claim{Name: c.Name, Mode: X}
			}
		}
		ts.grant = GrantID(t.nextToken())
		t.attachTombstone(ts)
		t.store.add(ts)
	}
}

// policyWithout returns the policy that remains when a namespace has left.
func (t *Table) policyWithout(namespace string) (*policy.Policy, error) {
	rest, err := policy.Compile(t.admission.Policy.Document().Without(namespace))
	if err != nil {
		return nil, fmt.Errorf("the policy would be invalid without the namespace: %w", err)
	}
	return rest, nil
}

// deleteSettings removes what a namespace leaves behind. Tombstones stay unless an export has carried them.
func (t *Table) deleteSettings(namespace string, rest *policy.Policy, exported bool) {
	t.replaceSettings(namespace, rest, nil)
	if exported {
		for _, ts := range t.tombstonesIn(namespace) {
			t.deadlines.remove(&ts.timer)
			t.dropTombstone(ts)
		}
	}
}

func (t *Table) replaceSettings(namespace string, p *policy.Policy, freezes []*frozenPrefix) {
	for _, f := range t.freezes[namespace] {
		t.freezeCount--
		t.store.drop(f)
	}
	delete(t.freezes, namespace)
	for _, f := range freezes {
		t.addFreeze(f)
	}
	if !p.Document().Equal(t.admission.Policy.Document()) {
		t.installMovedPolicy(p, namespace)
		t.result.Policy, t.result.Revision = p, t.admission.Revision
		t.abortDeniedWaits()
	}
}
