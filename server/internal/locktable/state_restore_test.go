package locktable

import (
	"bytes"
	"encoding/binary"
	"errors"
	"runtime"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/codec"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Keeping all grant records until the end of a restore could double peak memory, and prevent a
// nearly full node from restarting.
func TestRestoreFreesConsumedRecords(t *testing.T) {
	const grants, size = 4000, 4000
	var data []byte
	for i := range grants {
		record := binary.AppendVarint([]byte{byte(recordGrant)}, int64(i*7919%grants)) // shuffled IDs
		data = append(binary.AppendUvarint(data, size), append(record, make([]byte, size-len(record))...)...)
	}
	l := loader{t: newTable(lockcmd.DefaultTuning)}
	for record, err := range codec.ReadRecords(bytes.NewReader(append(data, 0))) {
		if err != nil || l.load(record) != nil {
			t.Fatal("cannot load record: ", err)
		}
	}
	runtime.GC()
	before, used := heapBytes(), 0
	for range l.grantsByID() {
		used++
		if used >= grants/2 {
			break
		}
	}
	runtime.GC()
	if freed := int(before) - int(heapBytes()); freed < used*size*9/10 {
		t.Errorf("freed %d bytes after consuming %d", freed, used*size)
	}
	runtime.KeepAlive(&l)
}

func TestRestoreRejectsWaiterWithoutClaims(t *testing.T) {
	f := newFixture(2)
	f.mustApply(t, f.acquireIn(lockcmd.S, 1, "", "a"), lockcmd.Granted)
	grant := f.mustApply(t, f.acquireIn(lockcmd.S, 2, "", "a"), lockcmd.Granted).Grant.ID
	f.mustApply(t, &lockcmd.Convert{Caller: f.caller(2, 1000), Grant: grant, Mode: lockcmd.X, WaitLimit: day}, lockcmd.Queued)
	f.sessions[2].waits.First.named[0].Mode = lockcmd.S
	if _, err := Restore(bytes.NewReader(f.snapshotBytes())); !errors.Is(err, lockcmd.ErrCorrupt) {
		t.Errorf("restoring an upgrade to the mode already held returned %v, want ErrCorrupt", err)
	}
}

// HF-10.1: all grants are restored.
func TestRestoreKeepsAllGrants(t *testing.T) {
	for grants := range 66 {
		f := newFixtureWithLocks(3, grants)
		restored, err := Restore(bytes.NewReader(f.snapshotBytes()))
		if err == nil {
			err = restored.CheckInvariants()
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
	table := New()
	table.Apply(lockcmd.Batch{Index: 1, Version: 1, Commands: []lockcmd.Command{
		&lockcmd.Bootstrap{ClusterID: "c"}, &lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: 60_000},
		&lockcmd.Acquire{Caller: lockcmd.Caller{Session: 1, Request: 1}, Claims: []lockcmd.Claim{{Name: "a/b", Mode: lockcmd.X}}, GrantOptions: lockcmd.GrantOptions{Lease: 5000}},
		&lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: 60_000},
		&lockcmd.Acquire{Caller: lockcmd.Caller{Session: 2, Request: 1}, Claims: []lockcmd.Claim{{Name: "a", Mode: lockcmd.S}}, WaitLimit: 5000},
	}})
	data := table.snapshotBytes()
	for cut := range data {
		if _, err := Restore(bytes.NewReader(data[:cut])); err == nil {
			t.Errorf("restore succeeded with only %d of %d bytes", cut, len(data))
		}
	}
	for at := range data {
		for bit := range 8 {
			corrupt := bytes.Clone(data)
			corrupt[at] ^= 1 << bit
			if u, err := Restore(bytes.NewReader(corrupt)); err == nil && u.Hash() == table.Hash() {
				t.Errorf("bit %d of byte %d flipped: restored with the same hash", bit, at)
			}
		}
	}
}
