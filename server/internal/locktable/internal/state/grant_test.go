package state_test

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// HF-5.3: an old grant is found after many later grants and after a restore. An ended grant is not.
func TestOldGrantLookup(t *testing.T) {
	table := locktable.New()
	index := uint64(0)
	apply := func(commands ...lockcmd.Command) []lockcmd.Result {
		index++
		return table.Apply(lockcmd.Batch{Index: index, Version: 1, Commands: commands}).Results
	}
	apply(&lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: tabletest.Day})
	caller := lockcmd.Caller{Session: 1}
	release := func(id lockcmd.GrantID) lockcmd.Result { return apply(&lockcmd.Release{Caller: caller, Grant: id})[0] }
	var old []lockcmd.GrantID
	for i := range 3 {
		name := fmt.Sprintf("old/%d", i)
		old = append(old, apply(&lockcmd.Acquire{Caller: caller, Claims: []lockcmd.Claim{{Name: name, Mode: lockcmd.X}}})[0].Grant.ID)
	}
	last := lockcmd.GrantID(0)
	for last < old[2]+2*tabletest.ManyGrants {
		young := apply(&lockcmd.Acquire{Caller: caller, Claims: []lockcmd.Claim{{Name: "young", Mode: lockcmd.X}}})[0]
		last = young.Grant.ID
		if r := release(last); young.Outcome != lockcmd.Granted || r.Outcome != lockcmd.Done {
			t.Fatalf("grant %d: acquire returned %v, release returned %v", last, young, r)
		}
	}
	if err := invariant.Check(table); err != nil {
		t.Fatal(err)
	}
	if n := locktable.StateOf(table).GrantIndex.Len(); n != len(old) {
		t.Errorf("index has %d grants, want %d", n, len(old))
	}
	data := tabletest.SnapshotBytes(table)
	hash := table.Hash()
	table, err := locktable.Restore(bytes.NewReader(data))
	if err != nil || table.Hash() != hash {
		t.Fatalf("restore failed or changed the hash: %v", err)
	}
	if n := locktable.StateOf(table).GrantIndex.Len(); n != len(old) {
		t.Errorf("index has %d grants, want %d", n, len(old))
	}
	for _, id := range old {
		if r := release(id); r.Outcome != lockcmd.Done {
			t.Errorf("release of old grant %d returned %v", id, r)
		}
		for _, gone := range []lockcmd.GrantID{id, id + tabletest.ManyGrants, -id, last} {
			if r := release(gone); r.Rejection != lockcmd.NotHolder {
				t.Errorf("release of unknown grant %d returned %v, want NotHolder", gone, r)
			}
		}
	}
	if err := invariant.Check(table); err != nil {
		t.Error(err)
	}
}
