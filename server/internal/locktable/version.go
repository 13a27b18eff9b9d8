package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

// versionFor returns the semantics version under which a batch is applied. A feature must be active
// in the table and also declared by the entry, because an older node relies on the entry's version
// to detect that it cannot apply it.
func (t *Table) versionFor(b *lockcmd.Batch) uint32 {
	return max(min(b.Version, t.globals.version), lockcmd.InitialVersion)
}

// setSemantics activates a version. The leader proposes it once every member supports it (HF-10.7).
func (t *Table) setSemantics(c *lockcmd.SetSemantics) {
	if c.Version < max(t.globals.version, lockcmd.InitialVersion) || c.Version > lockcmd.MaxSemanticsVersion {
		t.reject(lockcmd.InvalidVersion)
		return
	}
	if t.isV0() {
		t.leaveV0()
		t.globals.tokenCounter = max(t.globals.tokenCounter, minTokenFloor)
	}
	t.globals.version = c.Version
	t.succeed()
}
