package locktable

import (
	"bytes"
	"encoding/binary"
	"errors"
	"runtime"
	"testing"
)

// A restore kept all records of grants until the last one was made. With much metadata that is the table once more, and a
// cluster whose memory was full could not be started again.
func TestRestoreLetsGoOfTheRecordsThatItHasUsed(t *testing.T) {
	const grants, size = 4000, 4000
	var file []byte
	for i := range grants {
		record := binary.AppendVarint([]byte{byte(recordGrant)}, int64(i*7919%grants)) // in no order
		file = append(binary.AppendUvarint(file, size), append(record, make([]byte, size-len(record))...)...)
	}
	var l loader
	for record, err := range records(bytes.NewReader(append(file, 0))) {
		if err != nil || l.load(record) != nil {
			t.Fatal("a record is refused: ", err)
		}
	}
	runtime.GC()
	before, used := heap(), 0
	for few := range l.grantsByID() {
		if used += len(few); used >= grants/2 {
			break
		}
	}
	runtime.GC()
	if freed := int(before) - int(heap()); freed < used*size*9/10 {
		t.Errorf("%d bytes are freed after records of %d", freed, used*size)
	}
	runtime.KeepAlive(&l)
}

func TestAWaitForNothingIsDamage(t *testing.T) {
	w := opened(2)
	w.do(t, w.wantsIn(S, 1, "", "a"), Granted)
	grant := w.do(t, w.wantsIn(S, 2, "", "a"), Granted).Grant.ID
	w.do(t, &Convert{Caller: w.caller(2, 1000), Grant: grant, Mode: X, WaitLimit: day}, Queued)
	w.sessions[2].waits.first.named[0].Mode = S
	if _, err := Restore(bytes.NewReader(w.file())); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a conversion that waits for the mode that it has is read with %v", err)
	}
}

// HF-10.1 Grants are restored a few at a time, and none is left over.
func TestAllGrantsAreRestored(t *testing.T) {
	for grants := range 2*restoreChunk + 2 {
		w := holding(3, grants)
		restored, err := Restore(bytes.NewReader(w.file()))
		if err == nil {
			err = restored.CheckInvariants()
		}
		if err != nil {
			t.Fatalf("%d grants: %v", grants, err)
		}
		if got := restored.Status().Grants; got != grants || restored.Hash() != w.Hash() {
			t.Fatalf("%d of %d grants, hash %x of %x", got, grants, restored.Hash(), w.Hash())
		}
	}
}

// Damaged snapshots are refused, and never bring the process down.
func TestRestoreRefusesDamage(t *testing.T) {
	table := New()
	table.Apply(Batch{Index: 1, Version: 1, Commands: []Command{
		&Bootstrap{ClusterID: "c"}, &OpenSession{Namespace: DefaultNamespace, TTL: 60_000},
		&Acquire{Caller: Caller{Session: 1, Request: 1}, Claims: []Claim{{"a/b", X}}, GrantOptions: GrantOptions{Lease: 5000}},
		&OpenSession{Namespace: DefaultNamespace, TTL: 60_000},
		&Acquire{Caller: Caller{Session: 2, Request: 1}, Claims: []Claim{{"a", S}}, WaitLimit: 5000},
	}})
	file := table.file()
	for cut := range file {
		if _, err := Restore(bytes.NewReader(file[:cut])); err == nil {
			t.Errorf("cut at %d of %d: restored", cut, len(file))
		}
	}
	for at := range file {
		for bit := range 8 {
			damaged := bytes.Clone(file)
			damaged[at] ^= 1 << bit
			if u, err := Restore(bytes.NewReader(damaged)); err == nil && u.Hash() == table.Hash() {
				t.Errorf("bit %d of byte %d flipped: restored with the same hash", bit, at)
			}
		}
	}
}
