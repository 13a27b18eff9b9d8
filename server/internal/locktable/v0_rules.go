package locktable

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// The rules of semantics version 0 that need more than a condition; see v0.go. They must never change.

// suspensionV0 is suspensionOf. A freeze or a drain is independent of a deferral, and exempts every re-entry. The
// grace period suspends nothing; see inGraceV0.
func (t *Table) suspensionV0(c *requestInfo) suspension {
	s := c.owner.session
	_, freeze := t.firstFreeze(s.namespace, c.named...)
	frozen, drained := freeze != nil, t.draining[s.namespace] == lockcmd.Draining && c.owner.grants.Len == 0
	for parent := range t.liveGrants(c.parents) {
		frozen, drained = frozen && !parent.covers(c.named), false
	}
	deferred := false
	if d := c.declaration; d != nil {
		j := s.job(d)
		drained = drained && (j == nil || len(j.grants) == 0)
		deferred = c.admission == refused || c.admission == untested && !s.admits(c)
	}
	return suspensionOfV0(frozen || drained || t.draining[s.namespace] == lockcmd.Revoking, deferred)
}

func suspensionOfV0(frozen, deferred bool) suspension {
	switch {
	case frozen && deferred:
		return frozenDeferredV0
	case frozen:
		return frozenV0
	case deferred:
		return byDeclaration
	}
	return notSuspended
}

// inGraceV0 reports whether the grace period stops grants to requests that are not suspended.
func (t *Table) inGraceV0() bool { return t.isV0() && t.inGrace() }

// admitDeferredV0 examines each deferred request once per batch.
func (t *Table) admitDeferredV0() {
	due := slices.DeleteFunc(t.namespacesByName(), func(ns *namespace) bool { return len(ns.declarations.deferred) == 0 })
	for _, ns := range due {
		t.examineDeferred(ns, lockcmd.Index{}, true)
	}
	t.drainBacklog()
	for _, ns := range t.admissionDue {
		ns.declarations.changed, ns.declarations.due = false, false
	}
	t.admissionDue = nil
}

// checkDeclaredWaitV0 limits only the deferred requests.
func (t *Table) checkDeclaredWaitV0(r *request) bool {
	if limit := t.tuning.Declarations; r.isDeferred() && len(r.ns.declarations.deferred) >= limit {
		t.rejectBecause(lockcmd.DeclarationLimit, lockcmd.NewCause(lockcmd.TooManyDeclaredWaiters, "", int64(limit)))
		return false
	}
	return true
}

// limitResultsV0 evicts one result for each limit, whatever its size.
func (t *Table) limitResultsV0(s *session) {
	if s.dedup.Len > uint32(t.tuning.DedupEntries) {
		t.evictOldestEntry(s)
		return
	}
	for _, a := range &s.tenant {
		if t.tuning.MaxResults > 0 && t.hasTooManyResults(a) {
			t.evictOldestEntry(t.oldestInPool(a))
		}
	}
}

// nonceBytes returns the counted size of a cancelled nonce.
func (t *Table) nonceBytes(n *nonce) int64 {
	const nonceSizeV0 = 256
	if t.isV0() {
		return n.bytes() - nonceSize + nonceSizeV0
	}
	return n.bytes()
}

// setPlacementV0 imports and drops all tombstones at once, and orders Lapsed before Revoking.
func (t *Table) setPlacementV0(c *lockcmd.SetPlacement) {
	next, previous := c.Placement, t.Placement(c.Placement.Namespace)
	if !next.After(lockcmd.Placement{Generation: previous.Generation, State: swapStateV0(previous.State)}) {
		t.succeed()
		return
	}
	namespace := strings.Clone(next.Namespace)
	next = lockcmd.Placement{Namespace: namespace, Generation: next.Generation, State: swapStateV0(next.State), Home: strings.Clone(next.Home)}
	settings, tombstones := decodeExportV0(c.Settings)
	var imported *importPlan
	var err error
	switch {
	case next.State > lockcmd.Away || lockname.ValidateNamespace(namespace) != nil || len(c.Settings) > 0 && next.State >= lockcmd.Sealed:
		err = errors.New("invalid placement")
	case len(c.Settings) > 0:
		imported, err = t.planImport(t.batchVersion, namespace, settings)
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
	t.globals.tokenCounter = max(c.TokenFloor, t.globals.tokenCounter)
	if imported != nil {
		t.replaceSettings(namespace, imported.policy, imported.freezes)
	}
	if !t.admission.Serves(namespace) {
		for _, ts := range tombstones {
			ts.deadline += t.globals.time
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
			t.deadlines.remove(&ts.timer)
			t.dropTombstone(ts)
		}
	}
	t.reviewAndServe(namespace)
}

func (t *Table) fitsInExportV0(namespace string) bool {
	const maxTombstones, maxBytes = 1000, 256 << 10
	count, size := 0, 0
	for ts := range t.tombstonesToExport(namespace, 0) {
		count, size = count+1, size+len(ts.encode(nil))
	}
	return count <= maxTombstones && size <= maxBytes
}

// Version 0 stores text where later versions store a code.

const accessWithdrawnV0 = "permission denied: the policy no longer allows this request"

// inV0 returns text in version 0, and otherwise "".
func (t *Table) inV0(text string) string {
	if t.isV0() {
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
