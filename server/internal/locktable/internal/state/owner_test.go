package state_test

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/tabletest"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// HF-2.4: owner keys are preserved exactly in blockers, in events, and in ended grants across a
// restore.
func TestSimilarOwnerKeysAreDistinct(t *testing.T) {
	keys := []string{"", "\x00", "a", "a\x00", "a\x00b", "12345678", "123456789", "12345678\x00"}
	f := tabletest.NewFixture(1)
	one := func(c lockcmd.Command) lockcmd.Effects {
		t.Helper()
		effects := f.Send([]lockcmd.Command{c})
		if err := invariant.Check(f.Table); err != nil {
			t.Fatal(err)
		}
		return effects
	}
	acquire := func(key string, name int) lockcmd.Result {
		return one(&lockcmd.Acquire{Caller: f.Caller(1, 1000), Owner: key, Claims: []lockcmd.Claim{{Name: fmt.Sprint("a/", name), Mode: lockcmd.X}}}).Results[0]
	}
	var grants []lockcmd.GrantID
	for i, key := range keys {
		grants = append(grants, acquire(key, i).Grant.ID)
	}
	if f.State().Owners.Len() != len(keys) {
		t.Errorf("got %d owners, want %d", f.State().Owners.Len(), len(keys))
	}
	for i, holder := range keys {
		for _, key := range keys {
			switch r := acquire(key, i); {
			case key == holder && r.Grant.Depth != 2:
				t.Errorf("%q did not re-enter: %v", key, r)
			case key != holder && (r.Outcome != lockcmd.Held || r.Blockers[0].Owner != holder):
				t.Errorf("%q was not blocked by holder %q: %v", key, holder, r)
			}
		}
		one(&lockcmd.Release{Caller: f.Caller(1, 1000), Grant: grants[i]})
	}
	var encodings []string
	for i, key := range keys {
		g := f.State().Grant(grants[i])
		if ended := one(&lockcmd.Release{Caller: f.Caller(1, 1000), Grant: g.ID}).Events[0]; ended.Owner != key || g.Owner.Key != key {
			t.Errorf("grant of owner %q ended with owner %q in the event and %q in the table", key, ended.Owner, g.Owner.Key)
		}
		encodings = append(encodings, string(g.Encode(nil)))
	}
	restored := f.Restored(t)
	for a := range locktable.StateOf(restored).EachDedupEntry(locktable.StateOf(restored).Sessions[1]) {
		if a.Grant != 0 && !slices.Contains(encodings, string(locktable.StateOf(restored).Store.Grants.At(a.Grant).Encode(nil))) {
			t.Errorf("restored grant %d differs; its owner is %q", a.GrantID, locktable.StateOf(restored).Store.Grants.At(a.Grant).Owner.Key)
		}
	}
}

// HF-5.1: re-entry and exclusion work the same before and after a restore.
func TestOwnersSurviveRestore(t *testing.T) {
	f := tabletest.NewFixture(1)
	acquire := func(key string, mode lockcmd.Mode) lockcmd.Result {
		return f.Send([]lockcmd.Command{&lockcmd.Acquire{Caller: f.Caller(1, 0), Owner: key, Claims: []lockcmd.Claim{{Name: "a/b", Mode: mode}}}}).Results[0]
	}
	first := acquire("1", lockcmd.S).Grant.ID
	acquire("2", lockcmd.S)
	for _, table := range []locktable.Table{f.Table, f.Restored(t)} {
		f.Table = table
		if f.State().GrantCount != 2 || f.State().Owners.Len() != 2 {
			t.Errorf("got %d grants and %d owners, want 2 of each", f.State().GrantCount, f.State().Owners.Len())
		}
		if r := acquire("3", lockcmd.X); r.Outcome != lockcmd.Held || r.BlockersTotal != 2 {
			t.Errorf("new owner got %v, want Held with 2 blockers", r)
		}
		if r := acquire("1", lockcmd.S); r.Grant.ID != first || r.Grant.Depth != 2 {
			t.Errorf("existing owner did not re-enter: %v", r)
		}
		if err := invariant.Check(f.Table); err != nil {
			t.Error(err)
		}
	}
}

// An uncontended acquire and release allocate only the lock name, the owner and its key.
func TestUncontendedAcquireAllocations(t *testing.T) {
	const many = 1000
	f := tabletest.NewFixture(1)
	acquires, releases := make([]lockcmd.Command, many), make([]lockcmd.Command, many)
	for i := range many {
		caller, key := lockcmd.Caller{Session: 1}, strconv.Itoa(many+i)
		acquires[i], releases[i] = &lockcmd.Acquire{Caller: caller, Owner: key, Claims: []lockcmd.Claim{{Name: key, Mode: lockcmd.X}}}, &lockcmd.Release{Caller: caller}
	}
	allocations := testing.AllocsPerRun(10, func() {
		for i, r := range f.Send(acquires).Results {
			releases[i].(*lockcmd.Release).Grant = r.Grant.ID
		}
		tabletest.MustHold(f.Table, t, many)
		for i, e := range f.Send(releases).Events {
			if key := acquires[i].(*lockcmd.Acquire).Owner; e.Owner != key {
				t.Fatalf("grant of owner %q ended with owner %q", key, e.Owner)
			}
		}
		tabletest.MustHold(f.Table, t, 0)
	})
	if allocations > 3.5*many {
		t.Errorf("%d acquire/release pairs made %v allocations, want about 3 each", many, allocations)
	}
}
