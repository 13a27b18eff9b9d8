package locktable

import (
	"bytes"
	"fmt"
	"testing"
)

// A snapshot holds the state of the moment it was begun, whatever is applied while it is written.
func TestSnapshotBesideApply(t *testing.T) {
	table := New()
	index := uint64(0)
	apply := func(commands ...Command) Effects {
		index++
		return table.Apply(Batch{Index: index, Stamp: Millis(index), Version: 1, Commands: commands})
	}
	apply(&Bootstrap{ClusterID: "c"})
	for range 10 {
		apply(&OpenSession{Namespace: DefaultNamespace, TTL: 3_600_000})
	}
	var grants []GrantID
	for i := range 3 * snapshotChunk {
		e := apply(&Acquire{
			Caller:       Caller{Session: SessionID(i%10 + 1), Request: uint64(i/10 + 1)},
			Claims:       []Claim{{fmt.Sprintf("a/%d", i), X}},
			GrantOptions: GrantOptions{LockDelay: 1000},
		})
		grants = append(grants, e.Results[0].Grant.ID)
	}
	dump := table.Dump()

	s := table.Snapshot()
	var file []byte
	var hash uint64
	var err error
	parts := 0
	for i, more, hashed := 0, true, false; more; i++ {
		if !hashed {
			hash, more, err = s.Hash()
			hashed, more = !more, true
			parts++
		} else {
			file, more, err = s.Next(file)
		}
		if err != nil {
			t.Fatal(err)
		}
		apply(
			&Release{Caller: Caller{Session: SessionID(i%10 + 1)}, Grant: grants[i]},
			&RevokeGrant{Grant: grants[len(grants)-1-i]},
			&OpenSession{Namespace: "other", TTL: 5000},
			&Acquire{Caller: Caller{Session: 1}, Claims: []Claim{{fmt.Sprintf("b/%d", i), S}}},
			&CloseSession{Session: SessionID(10 - i%3)},
		)
		if i == 1 {
			table.Hash() // which brings in all that is dirty
		}
		if err := table.CheckInvariants(); err != nil {
			t.Fatal(err)
		}
	}
	restored, err := Restore(bytes.NewReader(file))
	if err != nil {
		t.Fatal(err)
	}
	if restored.Hash() != hash || restored.Dump() != dump {
		t.Errorf("the snapshot holds another state than that of its beginning")
	}
	if parts < 3 {
		t.Errorf("the hash came in %d parts", parts)
	}
	if err := restored.CheckInvariants(); err != nil {
		t.Error(err)
	}
	if table.Hash() == hash {
		t.Error("nothing was applied beside the snapshot")
	}
}
