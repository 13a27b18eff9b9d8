package locktable

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/encoding"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// The rules of semantics version 0 that need more than a condition; see v0.go. They must never change.

// admitDeferredV0 examines each deferred request once per batch.
func (t *engine) admitDeferredV0() {
	due := slices.DeleteFunc(t.state.NamespacesByName(), func(ns *state.Namespace) bool { return len(ns.Declarations.Deferred) == 0 })
	for _, ns := range due {
		t.examineDeferred(ns, lockcmd.Index{}, true)
	}
	t.drainBacklog()
	for _, ns := range t.state.AdmissionDue {
		ns.Declarations.Changed, ns.Declarations.Due = false, false
	}
	t.state.AdmissionDue = nil
}

// limitResultsV0 evicts one result for each limit, whatever its size.
func (t *engine) limitResultsV0(s *state.Session) {
	if s.Dedup.Len > uint32(t.state.Tuning.DedupEntries) {
		t.evictOldestEntry(s)
		return
	}
	for _, a := range &s.Tenant {
		if t.state.Tuning.MaxResults > 0 && admit.HasTooManyResults(t.state, a) {
			t.evictOldestEntry(t.state.OldestInPool(a))
		}
	}
}

// setPlacementV0 imports and drops all tombstones at once, and orders Lapsed before Revoking.
func (t *engine) setPlacementV0(c *lockcmd.SetPlacement) {
	next, previous := c.Placement, t.Placement(c.Placement.Namespace)
	if !next.After(lockcmd.Placement{Generation: previous.Generation, State: state.SwapStateV0(previous.State)}) {
		t.succeed()
		return
	}
	namespace := strings.Clone(next.Namespace)
	next = lockcmd.Placement{Namespace: namespace, Generation: next.Generation, State: state.SwapStateV0(next.State), Home: strings.Clone(next.Home)}
	settings, tombstones := decodeExportV0(c.Settings)
	var imported *importPlan
	var err error
	switch {
	case next.State > lockcmd.Away || lockname.ValidateNamespace(namespace) != nil || len(c.Settings) > 0 && next.State >= lockcmd.Sealed:
		err = errors.New("invalid placement")
	case len(c.Settings) > 0:
		imported, err = t.planImport(t.state.BatchVersion, namespace, settings)
	case next.State == lockcmd.Sealed && !t.fitsInExportV0(namespace):
		err = errors.New("too many tombstones")
	case next.State == lockcmd.Sealed:
		err = t.checkDrained(namespace)
	}
	var rest *policy.Policy // set if the namespace leaves
	if err == nil && next.State == lockcmd.Away && previous.State != lockcmd.Away {
		rest, err = t.policyWithout(namespace)
	}
	if err != nil {
		t.refuse(err)
		return
	}
	t.succeed()
	t.state.Globals.TokenCounter = max(c.TokenFloor, t.state.Globals.TokenCounter)
	if imported != nil {
		t.replaceSettings(namespace, imported.policy, imported.freezes)
	}
	if !t.state.Admission.Serves(namespace) {
		for _, ts := range tombstones {
			ts.Deadline += t.state.Globals.Time
			t.addImportedTombstone(ts)
		}
	}
	t.storePlacement(next, previous)
	if next.State == lockcmd.Draining {
		t.requestReleases(namespace, &lockcmd.ReleaseNotice{ByOperator: true, Reason: "the namespace is moving to another cluster"})
	} else if next.State == lockcmd.Revoking || next.State >= lockcmd.Sealed {
		t.evictSessions(namespace, next.State == lockcmd.Revoking)
	}
	if rest != nil {
		t.replaceSettings(namespace, rest, nil)
	}
	if rest != nil && previous.State == lockcmd.Sealed {
		for _, ts := range slices.Collect(t.tombstonesToExport(namespace, 0)) {
			t.state.Deadlines.Remove(&ts.Timer)
			t.state.DropTombstone(ts)
		}
	}
	t.reviewAndServe(namespace)
}

func (t *engine) fitsInExportV0(namespace string) bool {
	const maxTombstones, maxBytes = 1000, 256 << 10
	count, size := 0, 0
	for ts := range t.tombstonesToExport(namespace, 0) {
		count, size = count+1, size+len(ts.Encode(nil))
	}
	return count <= maxTombstones && size <= maxBytes
}

// Version 0 stores text where later versions store a code.

const accessWithdrawnV0 = "permission denied: the policy no longer allows this request"

// inV0 returns text in version 0, and otherwise "".
func (t *engine) inV0(text string) string {
	if t.state.IsV0() {
		return text
	}
	return ""
}

func causeTextV0(c *lockcmd.Cause) string {
	name, n := c.Names[0], c.Numbers
	switch c.Code {
	case lockcmd.TTLNotAllowed, lockcmd.LeaseNotAllowed, lockcmd.MaxHoldNotAllowed, lockcmd.MinHoldNotAllowed:
		return fmt.Sprintf("%s %d %d %s", [...]string{"ttl", "lease", "max_hold", "min_hold"}[c.Code-lockcmd.TTLNotAllowed], n[0], n[1], name)
	case lockcmd.RankNotAscending:
		return fmt.Sprintf("%s (rank %d) requested while holding %s (rank %d)", name, n[0], c.Names[1], n[1])
	case lockcmd.MixedDeclarations:
		return "the owner or an enclosing scope is part of another declaration"
	case lockcmd.DeclarationIDInUse:
		return "its ID is in use with other claims"
	case lockcmd.DeclaresTooMany:
		return fmt.Sprintf("it declares %d permits of %s, but the policy sets %d", n[0], name, n[1])
	case lockcmd.ClaimNotDeclared:
		return fmt.Sprintf("%s on %s is not declared", lockcmd.Mode(n[0]), name)
	case lockcmd.PermitsNotDeclared:
		return fmt.Sprintf("it would take %d of %d permits of %s, but declares %d of %d", n[0], n[1], name, n[2], n[3])
	case lockcmd.TooManyDeclarations:
		return fmt.Sprintf("%d active declarations per namespace", n[0])
	case lockcmd.TooManyDeclaredMembers:
		return fmt.Sprintf("%d grants and requests per declaration", n[0])
	case lockcmd.TooManyDeclaredWaiters:
		return fmt.Sprintf("%d deferred requests per namespace", n[0])
	}
	return ""
}

// decodeExportV0 splits an export of version 0 into today's settings, and tombstones whose deadlines are durations.
// settings is nil if the export is malformed.
func decodeExportV0(export []byte) (settings []byte, tombstones []*state.Tombstone) {
	d := encoding.NewDecoder(string(export))
	d.Uint()
	namespace := d.Text()
	encoding.DecodeList(d, func(d *encoding.Decoder) lockcmd.FreezeView {
		return lockcmd.FreezeView{Prefix: d.Text(), Reason: d.Text(), Principal: d.Text(), Since: d.Int()}
	})
	start := len(export) - len(d.Rest())
	tombstones = encoding.DecodeList(d, func(d *encoding.Decoder) *state.Tombstone {
		ts := &state.Tombstone{Namespace: namespace, Principal: d.Text(), Claims: d.Claims(), Deadline: d.Int(), MinHold: d.Bool()}
		d.FailIf(ts.Deadline <= 0 || ts.Deadline > maxExportedDuration || len(ts.Claims) == 0)
		return ts
	})
	if d.Failed() {
		return nil, nil
	}
	return append(export[:start:start], d.Rest()...), tombstones
}

// ConvertExportV0 converts a namespace's export of version 0 to its settings and one page of tombstones.
func ConvertExportV0(namespace string, export []byte) (settings []byte, page TombstonePage) {
	settings, tombstones := decodeExportV0(export)
	t := New().(*engine)
	for _, ts := range tombstones {
		t.addImportedTombstone(ts)
	}
	return settings, t.ExportTombstones(namespace, 0, MaxExportBytes)
}
