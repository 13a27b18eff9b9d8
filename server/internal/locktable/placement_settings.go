package locktable

import (
	"errors"
	"fmt"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/encoding"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Export and import of the policy entries and freezes of a namespace (HF-30.7). Clusters do not share cluster
// time, so an export has only durations. Tombstones are in placement_tombstones.go.

// A format starts each page of an export. Exports are stored in the log, so a new format needs a new semantics
// version. A page has the lowest format that can represent it, so that a target need not have been upgraded.
const (
	exportFormat1 = 1
	exportFormat2 = 2 // has a resized semaphore or a numbered claim; needs lockcmd.Version4
)

func exportFormat(needsVersion4 bool) uint64 {
	if needsVersion4 {
		return exportFormat2
	}
	return exportFormat1
}

// isImportable reports whether a page has the right format for its contents, and a semantics version accepts it.
func isImportable(format uint64, needsVersion4 bool, version uint32) bool {
	return format == exportFormat(needsVersion4) && (!needsVersion4 || version >= lockcmd.Version4)
}

var errMalformedExport = errors.New("the export is malformed, or comes from a newer version")

// importPlan is an export that has been validated against the table.
type importPlan struct {
	policy  *policy.Policy // the whole policy after the import
	freezes []*state.FrozenPrefix
}

func (t *engine) ExportSettings(namespace string) []byte {
	e, entries := &encoding.Encoder{}, t.state.Admission.Policy.Extract(namespace)
	e.Uint(exportFormat(entries.Resizes()))
	e.Text(namespace)
	encoding.EncodeList(e, t.state.Freezes[namespace], func(e *encoding.Encoder, f *state.FrozenPrefix) {
		e.Text(f.Prefix)
		e.Text(f.Reason)
		e.Text(f.Principal)
		e.Int(t.state.Globals.Time - f.Since)
	})
	e.Document(entries)
	return e.Encoder
}

// ReplaceExportedPolicy returns a result of ExportSettings with other policy entries, and the same freezes.
func ReplaceExportedPolicy(settings []byte, entries policy.Document) ([]byte, error) {
	d, e := encoding.NewDecoder(string(settings)), &encoding.Encoder{}
	format := d.Uint()
	e.Uint(exportFormat(entries.Resizes()))
	e.Text(d.Text())
	freezes := encoding.DecodeList(d, func(d *encoding.Decoder) lockcmd.FreezeView {
		return lockcmd.FreezeView{Prefix: d.Text(), Reason: d.Text(), Principal: d.Text(), Since: d.Int()}
	})
	encoding.EncodeList(e, freezes, func(e *encoding.Encoder, f lockcmd.FreezeView) {
		e.Text(f.Prefix)
		e.Text(f.Reason)
		e.Text(f.Principal)
		e.Int(f.Since)
	})
	if replaced := d.Document(); !d.Done() || format != exportFormat(replaced.Resizes()) {
		return nil, errMalformedExport
	}
	e.Document(entries)
	return e.Encoder, nil
}

func (t *engine) CheckImport(namespace string, settings []byte) error {
	_, err := t.planImport(t.state.Globals.Version, namespace, settings)
	return err
}

func (t *engine) planImport(version uint32, namespace string, settings []byte) (*importPlan, error) {
	d, now := encoding.NewDecoder(string(settings)), t.state.Globals.Time
	format := d.Uint()
	if !isImportable(format, format == exportFormat2, version) {
		return nil, errMalformedExport
	}
	if of := d.Text(); of != namespace {
		return nil, fmt.Errorf("the settings are those of namespace %.64q", of)
	}
	plan := &importPlan{}
	plan.freezes = encoding.DecodeList(d, func(d *encoding.Decoder) *state.FrozenPrefix {
		return &state.FrozenPrefix{Namespace: namespace, FreezeView: lockcmd.FreezeView{Prefix: d.Text(), Reason: d.Text(), Principal: d.Text(), Since: now - d.Int()}}
	})
	entries := d.Document()
	if !d.Done() || !isImportable(format, entries.Resizes(), version) || !plan.isWellFormed() || len(plan.freezes) > admit.FreezeCeiling(version, lockcmd.MaxFreezesPerNamespace) {
		return nil, errMalformedExport
	}
	if n, limit := t.state.FreezeCount-len(t.state.Freezes[namespace])+len(plan.freezes), admit.FreezeCeiling(version, lockcmd.MaxFreezes); n > limit {
		return nil, fmt.Errorf("the cluster would have %d freezes; at most %d", n, limit)
	}
	// The entries of a namespace that is Away were written for its arrival. Any others are an outdated copy.
	document := t.state.Admission.Policy.Document()
	if t.Placement(namespace).State != lockcmd.Away {
		document = document.Without(namespace)
	}
	var err error
	if plan.policy, err = policy.Compile(document.With(namespace, entries)); err != nil {
		return nil, fmt.Errorf("the combined policy would be invalid: %w", err)
	}
	return plan, nil
}

// isWellFormed checks what the table's data structures rely on, because an export comes from another cluster.
func (p *importPlan) isWellFormed() bool {
	for i := 1; i < len(p.freezes); i++ {
		if p.freezes[i-1].Prefix >= p.freezes[i].Prefix {
			return false
		}
	}
	return true
}

// policyWithout returns the policy that remains when a namespace has left.
func (t *engine) policyWithout(namespace string) (*policy.Policy, error) {
	rest, err := policy.Compile(t.state.Admission.Policy.Document().Without(namespace))
	if err != nil {
		return nil, fmt.Errorf("the policy would be invalid without the namespace: %w", err)
	}
	return rest, nil
}

// replaceSettings installs a policy, and replaces the freezes of a namespace. The caller must then call
// reviewAndServe.
func (t *engine) replaceSettings(namespace string, p *policy.Policy, freezes []*state.FrozenPrefix) {
	for _, f := range t.state.Freezes[namespace] {
		t.state.FreezeCount--
		t.state.Store.Drop(f)
	}
	delete(t.state.Freezes, namespace)
	for _, f := range freezes {
		t.state.AddFreeze(f)
	}
	if !p.Document().Equal(t.state.Admission.Policy.Document()) {
		t.installMovedPolicy(p, namespace)
		t.result.Policy, t.result.Revision = p, t.state.Admission.Revision
		t.abortDeniedWaits()
		t.resizeSemaphores()
	}
}
