package locktable

import (
	"bytes"
	"testing"
)

// The tables of other tests are too small for parents to be read ahead.
func TestLargeTableAnswersAsOthersDo(t *testing.T) {
	w := holding(10, aheadParents)
	free, held := []Claim{{"free", X}}, []Claim{{"tenants/0/rows/0", X}}
	results := w.apply([]Command{
		&Acquire{Caller: Caller{Session: 99}, Claims: free},
		&Acquire{Namespace: DefaultNamespace, TTL: day, Claims: free},
		&Acquire{Caller: w.caller(2, 0), Claims: held},
		&CloseSession{Session: 3},
		&Acquire{Caller: w.caller(2, 0), Claims: []Claim{{"tenants/0/rows/free", X}}},
		&Release{Caller: w.caller((aheadParents-1)%10+1, 0), Grant: aheadParents}, // the latest
		&Release{Caller: w.caller(1, 0), Grant: 1},                                // another has its place among those
	}).Results
	for i, want := range []Outcome{Refused, Granted, Held, Done, Granted, Done, Done} {
		if results[i].Outcome != want {
			t.Errorf("command %d came to %v, want %v", i, results[i], want)
		}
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
