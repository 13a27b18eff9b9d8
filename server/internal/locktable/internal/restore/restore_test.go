package restore_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

func TestRestoreRejectsWaiterWithoutClaims(t *testing.T) {
	f := tabletest.NewFixture(2)
	f.MustApply(t, f.AcquireIn(lockcmd.S, 1, "", "a"), lockcmd.Granted)
	grant := f.MustApply(t, f.AcquireIn(lockcmd.S, 2, "", "a"), lockcmd.Granted).Grant.ID
	f.MustApply(t, &lockcmd.Convert{Caller: f.Caller(2, 1000), Grant: grant, Mode: lockcmd.X, WaitLimit: tabletest.Day}, lockcmd.Queued)
	f.State().Sessions[2].Waits.First.Named[0].Mode = lockcmd.S
	if _, err := locktable.Restore(bytes.NewReader(tabletest.SnapshotBytes(f.Table))); !errors.Is(err, lockcmd.ErrCorrupt) {
		t.Errorf("restoring an upgrade to the mode already held returned %v, want ErrCorrupt", err)
	}
}

// HF-10.1: all grants are restored.
func TestRestoreKeepsAllGrants(t *testing.T) {
	for grants := range 66 {
		f := tabletest.NewFixtureWithLocks(3, grants)
		restored, err := locktable.Restore(bytes.NewReader(tabletest.SnapshotBytes(f.Table)))
		if err == nil {
			err = invariant.Check(restored)
		}
		if err != nil {
			t.Fatalf("%d grants: %v", grants, err)
		}
		if got := restored.Status().Grants; got != grants || restored.Hash() != f.Hash() {
			t.Fatalf("restored %d of %d grants with hash %x, want %x", got, grants, restored.Hash(), f.Hash())
		}
	}
}

// Every truncation causes an error, and every bit flip causes an error or a different hash. Neither
// may panic.
func TestRestoreDetectsCorruption(t *testing.T) {
	table := locktable.New()
	table.Apply(lockcmd.Batch{Index: 1, Version: 1, Commands: []lockcmd.Command{
		&lockcmd.Bootstrap{ClusterID: "c"}, &lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: 60_000},
		&lockcmd.Acquire{Caller: lockcmd.Caller{Session: 1, Request: 1}, Claims: []lockcmd.Claim{{Name: "a/b", Mode: lockcmd.X}}, GrantOptions: lockcmd.GrantOptions{Lease: 5000}},
		&lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: 60_000},
		&lockcmd.Acquire{Caller: lockcmd.Caller{Session: 2, Request: 1}, Claims: []lockcmd.Claim{{Name: "a", Mode: lockcmd.S}}, WaitLimit: 5000},
	}})
	data := tabletest.SnapshotBytes(table)
	for cut := range data {
		if _, err := locktable.Restore(bytes.NewReader(data[:cut])); err == nil {
			t.Errorf("restore succeeded with only %d of %d bytes", cut, len(data))
		}
	}
	for at := range data {
		for bit := range 8 {
			corrupt := bytes.Clone(data)
			corrupt[at] ^= 1 << bit
			if u, err := locktable.Restore(bytes.NewReader(corrupt)); err == nil && u.Hash() == table.Hash() {
				t.Errorf("bit %d of byte %d flipped: restored with the same hash", bit, at)
			}
		}
	}
}
