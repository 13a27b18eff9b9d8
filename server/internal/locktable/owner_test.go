package locktable

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
)

// HF-2.4: owners are told apart by their whole keys, whether a grant has room for these or not: while they hold, in the
// events of their ends, and in a snapshot, which has the ended grants that answers tell of.
func TestOwnersOfEveryKey(t *testing.T) {
	keys := []string{"", "\x00", "a", "a\x00", "a\x00b", "12345678", "123456789", "12345678\x00"}
	w := opened(1)
	one := func(c Command) Effects {
		t.Helper()
		effects := w.apply([]Command{c})
		if err := w.CheckInvariants(); err != nil {
			t.Fatal(err)
		}
		return effects
	}
	acquire := func(key string, name int) Result {
		return one(&Acquire{Caller: w.caller(1, 1000), Owner: key, Claims: []Claim{{fmt.Sprint("a/", name), X}}}).Results[0]
	}
	var grants []GrantID
	for i, key := range keys {
		grants = append(grants, acquire(key, i).Grant.ID)
	}
	if w.owners.used != len(keys) {
		t.Errorf("got %d owners, want %d", w.owners.used, len(keys))
	}
	for i, holder := range keys {
		for _, key := range keys {
			switch r := acquire(key, i); {
			case key == holder && r.Grant.Depth != 2:
				t.Errorf("%q did not re-enter: %v", key, r)
			case key != holder && (r.Outcome != Held || r.Blockers[0].Owner != holder):
				t.Errorf("%q asked for what %q holds: %v", key, holder, r)
			}
		}
		one(&Release{Caller: w.caller(1, 1000), Grant: grants[i]})
	}
	var encodings []string
	for i, key := range keys {
		g := w.grant(grants[i])
		if ended := one(&Release{Caller: w.caller(1, 1000), Grant: g.id}).Events[0]; ended.Owner != key || g.owner.key != key {
			t.Errorf("the grant of %q has ended as one of %q, and is remembered as one of %q", key, ended.Owner, g.owner.key)
		}
		encodings = append(encodings, string(g.encode(nil)))
	}
	restored := w.restored(t)
	for a := range restored.eachAnswer(restored.sessions[1]) {
		if a.grant != 0 && !slices.Contains(encodings, string(restored.es.grants.at(a.grant).encode(nil))) {
			t.Errorf("grant %d came back as one of %q", a.grantID, restored.es.grants.at(a.grant).owner.key)
		}
	}
}

// HF-5.1: the owner of one free lock is never made, neither by its acquire nor by a restore, and is known when it comes again.
func TestStrangersBecomeOwnersWhenTheyComeAgain(t *testing.T) {
	w := opened(1)
	acquire := func(key string, mode Mode) Result {
		return w.apply([]Command{&Acquire{Caller: w.caller(1, 0), Owner: key, Claims: []Claim{{"a/b", mode}}}}).Results[0]
	}
	first := acquire("1", S).Grant.ID
	acquire("2", S)
	for _, table := range []*Table{w.Table, w.restored(t)} {
		w.Table = table
		if w.live != 2 || w.owners.used != 2 {
			t.Errorf("got %d grants and %d owners, want 2 of each", w.live, w.owners.used)
		}
		if r := acquire("3", X); r.Outcome != Held || r.BlockersTotal != 2 {
			t.Errorf("a stranger asked for what two share: %v", r)
		}
		if r := acquire("1", S); r.Grant.ID != first || r.Grant.Depth != 2 {
			t.Errorf("the first did not re-enter: %v", r)
		}
		if err := w.CheckInvariants(); err != nil {
			t.Error(err)
		}
	}
}

// The events of an acquire and of its release each took memory for the key of its owner.
func TestAFreeLockTakesMemoryOnlyForItsName(t *testing.T) {
	const many = 1000
	w := opened(1)
	acquires, releases := make([]Command, many), make([]Command, many)
	for i := range many {
		caller, key := Caller{Session: 1}, strconv.Itoa(many+i)
		acquires[i], releases[i] = &Acquire{Caller: caller, Owner: key, Claims: []Claim{{key, X}}}, &Release{Caller: caller}
	}
	allocations := testing.AllocsPerRun(10, func() {
		for i, r := range w.apply(acquires).Results {
			releases[i].(*Release).Grant = r.Grant.ID
		}
		w.mustHold(t, many)
		for i, e := range w.apply(releases).Events {
			if key := acquires[i].(*Acquire).Owner; e.Owner != key {
				t.Fatalf("the grant of %q has ended as one of %q", key, e.Owner)
			}
		}
		w.mustHold(t, 0)
	})
	if allocations > 3.5*many {
		t.Errorf("%d locks come and go with %v allocations, want about one for each", many, allocations)
	}
}
