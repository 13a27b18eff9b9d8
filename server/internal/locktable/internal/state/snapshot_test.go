package state_test

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
)

// A snapshot contains the state at its start, even if batches are applied between its chunks.
func TestSnapshotIsIsolatedFromApply(t *testing.T) {
	table := locktable.New()
	index := uint64(0)
	apply := func(commands ...lockcmd.Command) lockcmd.Effects {
		index++
		return table.Apply(lockcmd.Batch{Index: index, Stamp: lockcmd.Millis(index), Version: 1, Commands: commands})
	}
	apply(&lockcmd.Bootstrap{ClusterID: "c"})
	for range 10 {
		apply(&lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: 3_600_000})
	}
	var grants []lockcmd.GrantID
	for i := range 3 * state.SnapshotChunk {
		e := apply(&lockcmd.Acquire{
			Caller:       lockcmd.Caller{Session: lockcmd.SessionID(i%10 + 1), Request: uint64(i/10 + 1)},
			Claims:       []lockcmd.Claim{{Name: fmt.Sprintf("a/%d", i), Mode: lockcmd.X}},
			GrantOptions: lockcmd.GrantOptions{LockDelay: 1000},
		})
		grants = append(grants, e.Results[0].Grant.ID)
	}
	dump := view.Dump(table)

	s := table.Snapshot()
	var data []byte
	var hash uint64
	var err error
	parts := 0
	for i, more, hashed := 0, true, false; more; i++ {
		if !hashed {
			hash, more, err = s.Hash()
			hashed, more = !more, true
			parts++
		} else {
			data, more, err = s.Next(data)
		}
		if err != nil {
			t.Fatal(err)
		}
		apply(
			&lockcmd.Release{Caller: lockcmd.Caller{Session: lockcmd.SessionID(i%10 + 1)}, Grant: grants[i]},
			&lockcmd.RevokeGrant{Grant: grants[len(grants)-1-i]},
			&lockcmd.OpenSession{Namespace: "other", TTL: 5000},
			&lockcmd.Acquire{Caller: lockcmd.Caller{Session: 1}, Claims: []lockcmd.Claim{{Name: fmt.Sprintf("b/%d", i), Mode: lockcmd.S}}},
			&lockcmd.CloseSession{Session: lockcmd.SessionID(10 - i%3)},
		)
		if i == 1 {
			table.Hash() // flush the dirty queue while the snapshot is hashing
		}
		if err := invariant.Check(table); err != nil {
			t.Fatal(err)
		}
	}
	restored, err := locktable.Restore(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	if restored.Hash() != hash || view.Dump(restored) != dump {
		t.Errorf("snapshot differs from the state when it was started")
	}
	if parts < 3 {
		t.Errorf("hash was computed in %d chunks, want at least 3", parts)
	}
	if err := invariant.Check(restored); err != nil {
		t.Error(err)
	}
	if table.Hash() == hash {
		t.Error("table did not change during the snapshot")
	}
}

// A superseded snapshot must fail instead of ending early, which would look like a complete one.
func TestSupersededSnapshotReturnsError(t *testing.T) {
	f := tabletest.NewFixtureWithLocks(1, 2*state.SnapshotChunk)
	first := f.Snapshot()
	if _, more, err := first.Next(nil); err != nil || !more {
		t.Fatalf("first chunk: more = %v, err = %v", more, err)
	}
	second := f.Snapshot()
	if _, _, err := first.Next(nil); !errors.Is(err, lockcmd.ErrSnapshotClosed) {
		t.Errorf("Next returned %v, want ErrSnapshotClosed", err)
	}
	if _, _, err := first.Hash(); !errors.Is(err, lockcmd.ErrSnapshotClosed) {
		t.Errorf("Hash returned %v, want ErrSnapshotClosed", err)
	}
	first.Close() // must not close the second snapshot
	data, err := second.ReadAll()
	if err != nil {
		t.Fatal(err)
	}
	if restored, err := locktable.Restore(bytes.NewReader(data)); err != nil || restored.Hash() != f.Hash() {
		t.Errorf("second snapshot did not restore to the same hash: %v", err)
	}
}
