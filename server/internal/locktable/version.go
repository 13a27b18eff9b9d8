package locktable

import "errors"

// MaxSemanticsVersion is the highest semantics version that this build can apply (HF-10.7). Increase
// it when a release adds a command or a field, or changes the effect of an existing one.
const MaxSemanticsVersion = version3

// version2 adds BeginTerm, EndGrace and the proof of a revert (HF-6.5, HF-6.6, HF-23.10).
const version2 = 2

// version3 shares the limits on freezes and deadlock reports among tenants (HF-8.5, HF-28.7).
// It also lets a holder shorten its lease (HF-28.3).
const version3 = 3

// initialVersion is the semantics version of a new table.
const initialVersion = 1

// ErrUnsupportedVersion is returned by Restore for a snapshot that uses a semantics version, record
// kind or extension that this build does not know.
var ErrUnsupportedVersion = errors.New("snapshot was written by a newer version of Holdfast")

// versionFor returns the semantics version under which a batch is applied. A feature must be active
// in the table and also declared by the entry, because an older node relies on the entry's version
// to detect that it cannot apply it.
func (t *Table) versionFor(b *Batch) uint32 {
	return max(min(b.Version, t.globals.version), initialVersion)
}

// setSemantics activates a version. The leader proposes it once every member supports it (HF-10.7).
func (t *Table) setSemantics(c *SetSemantics) {
	if c.Version < max(t.globals.version, initialVersion) || c.Version > MaxSemanticsVersion {
		t.reject(InvalidVersion)
		return
	}
	if t.isV0() {
		t.leaveV0()
		t.globals.tokenCounter = max(t.globals.tokenCounter, minTokenFloor)
	}
	t.globals.version = c.Version
	t.succeed()
}
