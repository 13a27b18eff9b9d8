package locktable

import (
	"bytes"
	"slices"
	"testing"
)

// The tables of other tests are too small for parents to be read ahead.
func TestLargeTableAnswersAsOthersDo(t *testing.T) {
	w := holding(10, aheadLarge)
	free, held := []Claim{{"free", X}}, []Claim{{"tenants/0/rows/0", X}}
	results := w.apply([]Command{
		&Acquire{Caller: Caller{Session: 99}, Claims: free},
		&Acquire{Namespace: DefaultNamespace, TTL: day, Claims: free},
		&Acquire{Caller: w.caller(2, 0), Claims: held},
		&CloseSession{Session: 3},
		&Acquire{Caller: w.caller(2, 0), Claims: []Claim{{"tenants/0/rows/free", X}}},
		&Release{Caller: w.caller((aheadLarge-1)%10+1, 0), Grant: aheadLarge}, // the latest
		&Release{Caller: w.caller(1, 0), Grant: 1},                            // another has its place among those
	}).Results
	for i, want := range []Outcome{Refused, Granted, Held, Done, Granted, Done, Done} {
		if results[i].Outcome != want {
			t.Errorf("command %d came to %v, want %v", i, results[i], want)
		}
	}
}

// Whatever grants the commands name, to read ahead for them changes nothing: a table that gets them one by one reads none ahead.
func TestOldGrantsOfALargeTableAreReadAhead(t *testing.T) {
	together, single := newTurnover(100, aheadLarge+4000, day/2), opened(0)
	together.replace(2 * latestGrants)
	var err error
	if single.Table, err = Restore(bytes.NewReader(together.file())); err != nil {
		t.Fatal(err)
	}
	var commands []Command
	for i := range 4000 {
		s, id := SessionID(i%100+1), GrantID(together.random.IntN(2*aheadLarge)-100) // ended, another's, or never given
		if i%3 > 0 {
			id = together.held[s][together.random.IntN(len(together.held[s]))]
		}
		commands = append(commands, &Renew{Caller: together.caller(s, 8), Grant: id}, &Release{Caller: together.caller(s, 8), Grant: id}, together.another(s))
	}
	for i, got := range together.apply(commands).Results {
		if want := single.do(t, commands[i], got.Outcome); got.Grant.ID != want.Grant.ID || got.Refusal != want.Refusal {
			t.Fatalf("%+v came to %+v, and alone to %+v", commands[i], got, want)
		}
	}
	if !slices.Equal(together.names(""), single.names("")) {
		t.Error("the tables list different locks")
	}
}

// HF-2.8 Leases that pass together end by id, whether their grants are among the latest or in the index.
func TestLeasesThatPassTogetherEndInOrder(t *testing.T) {
	const leases = latestGrants + 2000
	w, ended := leasedUntil(day/2, leases), GrantID(0)
	w.index = day / 2
	for more := true; more; more = w.hasBacklog() {
		for _, e := range w.apply(nil).Events {
			if ended++; e.Grant.ID != ended || e.Ended != LeasePassed {
				t.Fatalf("end %d is %+v", ended, e)
			}
		}
	}
	if ended != leases {
		t.Errorf("%d of %d have ended", ended, leases)
	}
}

// HF-10.1 Grants are restored a few at a time, and none is left over.
func TestAllGrantsAreRestored(t *testing.T) {
	for grants := range 2*aheadCommands + 2 {
		w := holding(3, grants)
		restored, err := Restore(bytes.NewReader(w.file()))
		if err == nil {
			err = restored.Check()
		}
		if err != nil {
			t.Fatalf("%d grants: %v", grants, err)
		}
		if got := restored.Status().Grants; got != grants || restored.Hash() != w.Hash() {
			t.Fatalf("%d of %d grants, hash %x of %x", got, grants, restored.Hash(), w.Hash())
		}
	}
}

// A table that was restored with nothing but a ghost has a lock, and no memory for holds yet.
func TestLockWithoutHoldsIsReadAhead(t *testing.T) {
	w, shut := opened(aheadLeast), []Claim{{"shut", X}}
	w.apply([]Command{
		&Acquire{Caller: w.caller(1, 0), Claims: shut, LockDelay: 60_000},
		&CloseSession{Session: 1, Abandon: true},
	})
	var err error
	if w.Table, err = Restore(bytes.NewReader(w.file())); err != nil {
		t.Fatal(err)
	}
	var commands []Command
	for range aheadLeast {
		commands = append(commands, &Acquire{Caller: w.caller(2, 0), Claims: shut})
	}
	for i, r := range w.apply(commands).Results {
		if r.Outcome != Held {
			t.Errorf("command %d came to %v", i, r)
		}
	}
}
