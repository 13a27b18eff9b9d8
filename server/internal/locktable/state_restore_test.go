package locktable

import (
	"bytes"
	"encoding/binary"
	"errors"
	"runtime"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/codec"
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
	l := loader{t: newTable(DefaultTuning)}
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
	f.mustApply(t, f.acquireIn(S, 1, "", "a"), Granted)
	grant := f.mustApply(t, f.acquireIn(S, 2, "", "a"), Granted).Grant.ID
	f.mustApply(t, &Convert{Caller: f.caller(2, 1000), Grant: grant, Mode: X, WaitLimit: day}, Queued)
	f.sessions[2].waits.First.named[0].Mode = S
	if _, err := Restore(bytes.NewReader(f.snapshotBytes())); !errors.Is(err, ErrCorrupt) {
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
	table.Apply(Batch{Index: 1, Version: 1, Commands: []Command{
		&Bootstrap{ClusterID: "c"}, &OpenSession{Namespace: DefaultNamespace, TTL: 60_000},
		&Acquire{Caller: Caller{Session: 1, Request: 1}, Claims: []Claim{{Name: "a/b", Mode: X}}, GrantOptions: GrantOptions{Lease: 5000}},
		&OpenSession{Namespace: DefaultNamespace, TTL: 60_000},
		&Acquire{Caller: Caller{Session: 2, Request: 1}, Claims: []Claim{{Name: "a", Mode: S}}, WaitLimit: 5000},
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
