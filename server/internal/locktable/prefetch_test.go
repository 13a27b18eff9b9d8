package locktable

import (
	"bytes"
	"slices"
	"testing"
)

// Some prefetch steps run only in large tables, so most other tests do not reach them.
func TestLargeTableResults(t *testing.T) {
	f := newFixtureWithLocks(10, largeTableSize)
	free, held := []Claim{{"free", X}}, []Claim{{"tenants/0/rows/0", X}}
	results := f.apply([]Command{
		&Acquire{Caller: Caller{Session: 99}, Claims: free},
		&Acquire{Namespace: DefaultNamespace, TTL: day, Claims: free},
		&Acquire{Caller: f.caller(2, 0), Claims: held},
		&CloseSession{Session: 3},
		&Acquire{Caller: f.caller(2, 0), Claims: []Claim{{"tenants/0/rows/free", X}}},
		&Release{Caller: f.caller((largeTableSize-1)%10+1, 0), Grant: largeTableSize}, // the newest grant
		&Release{Caller: f.caller(1, 0), Grant: 1},                                    // the oldest grant
	}).Results
	for i, want := range []Outcome{Rejected, Granted, Held, Done, Granted, Done, Done} {
		if results[i].Outcome != want {
			t.Errorf("command %d returned %v, want %v", i, results[i], want)
		}
	}
}

func TestPrefetchDoesNotChangeState(t *testing.T) {
	f := newTurnover(100, largeTableSize+4000, day/2)
	f.replace(2 * largeTableSize)
	data, names := f.snapshotBytes(), f.listNames("")
	for range 300 {
		var commands []Command
		for len(commands) < prefetchWindow {
			id := GrantID(f.rng.IntN(int(f.globals.tokenCounter)+2000) - 1000) // held, ended or never issued
			commands = append(commands, &Renew{Grant: id}, &Release{Grant: id}, f.randomAcquire(1))
		}
		f.prefetchRenewals(commands)
		f.prefetchCommands(commands, 0)
	}
	if !bytes.Equal(f.snapshotBytes(), data) || !slices.Equal(f.listNames(""), names) {
		t.Error("prefetching changed the table")
	}
}

func TestPrefetchLoadsOldGrants(t *testing.T) {
	f := newTurnover(1, largeTableSize+prefetchWindow, 0)
	var releases []Command
	for _, id := range f.held[1][:prefetchWindow] {
		releases = append(releases, &Release{Grant: id})
	}
	f.prefetchCommands(releases, 0)
	read := slices.DeleteFunc(f.prefetch.grants, func(n grantRef) bool { return f.store.grants.At(n).id > prefetchWindow })
	if len(read) < prefetchWindow/2 { // allow for tag collisions
		t.Errorf("only %d of %d grants were prefetched", len(read), prefetchWindow)
	}
}

// A table restored with only a tombstone has a lock, but its hold slab has no pages.
func TestPrefetchHandlesLockWithoutHolds(t *testing.T) {
	f, delayed := newFixture(minPrefetchCommands), []Claim{{"delayed", X}}
	f.apply([]Command{
		&Acquire{Caller: f.caller(1, 0), Claims: delayed, GrantOptions: GrantOptions{LockDelay: 60_000}},
		&CloseSession{Session: 1, Abandon: true},
	})
	var err error
	if f.Table, err = Restore(bytes.NewReader(f.snapshotBytes())); err != nil {
		t.Fatal(err)
	}
	var commands []Command
	for range minPrefetchCommands {
		commands = append(commands, &Acquire{Caller: f.caller(2, 0), Claims: delayed})
	}
	for i, r := range f.apply(commands).Results {
		if r.Outcome != Held {
			t.Errorf("command %d returned %v, want Held", i, r)
		}
	}
}
