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
	for i, want := range []Outcome{Rejected, Granted, Held, Done, Granted, Done, Done} {
		if results[i].Outcome != want {
			t.Errorf("command %d came to %v, want %v", i, results[i], want)
		}
	}
}

// Whatever grants the commands name, to read ahead for them changes nothing.
func TestReadingAheadOnlyReads(t *testing.T) {
	w := newTurnover(100, aheadLarge+4000, day/2)
	w.replace(2 * aheadLarge)
	file, names := w.file(), w.names("")
	for range 300 {
		var commands []Command
		for len(commands) < aheadCommands {
			id := GrantID(w.random.IntN(int(w.g.counter)+2000) - 1000) // old, young, ended, or never given
			commands = append(commands, &Renew{Grant: id}, &Release{Grant: id}, w.another(1))
		}
		w.readAheadOfRenewals(commands)
		w.readAhead(commands, 0)
	}
	if !bytes.Equal(w.file(), file) || !slices.Equal(w.names(""), names) {
		t.Error("the table has changed")
	}
}

// The place of an old grant among the latest is another's, and that one was read ahead instead.
func TestOldGrantsAreReadAhead(t *testing.T) {
	w := newTurnover(1, aheadLarge+aheadCommands, 0)
	var releases []Command
	for _, id := range w.held[1][:aheadCommands] {
		releases = append(releases, &Release{Grant: id})
	}
	w.readAhead(releases, 0)
	read := slices.DeleteFunc(w.ahead.grants, func(n grantRef) bool { return w.es.grants.at(n).id > aheadCommands })
	if len(read) < aheadCommands/2 { // by chance some share their tags
		t.Errorf("%d of %d were read", len(read), aheadCommands)
	}
}

// A table that was restored with nothing but a tombstone has a lock, and no memory for holds yet.
func TestLockWithoutHoldsIsReadAhead(t *testing.T) {
	w, shut := opened(aheadLeast), []Claim{{"shut", X}}
	w.apply([]Command{
		&Acquire{Caller: w.caller(1, 0), Claims: shut, GrantOptions: GrantOptions{LockDelay: 60_000}},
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
