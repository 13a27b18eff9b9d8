package locktable_test

import (
	"math/rand/v2"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

const microsPerDay = 86_400_000_000

// termTable is a table with a session key, whose terms start at a number of days after the year 2027 began.
type termTable struct{ locktable.Table }

func newTermTable(key uint64) termTable {
	table := termTable{locktable.New()}
	table.run(&lockcmd.Bootstrap{ClusterID: "c", SessionKey: key})
	return table
}

func (t termTable) run(commands ...lockcmd.Command) lockcmd.Effects {
	return t.Apply(lockcmd.Batch{Index: t.Index() + 1, Version: lockcmd.Version2, Commands: commands})
}

// term begins a term and opens a session in it.
func (t termTable) term(days uint64) lockcmd.SessionID {
	begin := &lockcmd.BeginTerm{TokenFloor: uint64(lockcmd.FirstToken(365*86_400)) + days*microsPerDay, GracePeriod: 1000}
	return t.run(begin, &lockcmd.OpenSession{Namespace: lockcmd.DefaultNamespace, TTL: 1000}).Results[1].Session
}

// HF-6.5, HF-6.6: a revert is detected after a term of any length, and repeats no session ID.
func TestLostSessionProvesRevert(t *testing.T) {
	for name, days := range map[string]struct{ lostTerm, revert uint64 }{
		"recent copy of an old term": {400, 401}, "old copy": {1, 400},
	} {
		original, reverted := newTermTable(7), newTermTable(7)
		original.term(0)
		reverted.term(0)
		lost := original.term(days.lostTerm)
		if id := reverted.term(days.revert); id == lost {
			t.Errorf("%s: session %d was issued twice", name, id)
		}
		if !reverted.run(&lockcmd.RenewSession{Session: lost}).ProvedRevert || reverted.GraceCause() != lockcmd.GraceAfterRevert {
			t.Errorf("%s: got the grace cause %v, want revert", name, reverted.GraceCause())
		}
	}
}

// HF-6.6: about 20 of these guesses fall into a skipped range.
func TestGuessedSessionsProveNothing(t *testing.T) {
	random, table := rand.New(rand.NewPCG(1, 2)), newTermTable(7)
	known := table.term(0)
	table.term(3000)
	for i := range 50_000 {
		id := lockcmd.SessionID(locktable.SessionIDBit | random.Uint64()>>2)
		if i < 64 {
			id = known ^ 1<<i // mistyped
		}
		if table.run(&lockcmd.RenewSession{Session: id}).ProvedRevert {
			t.Fatalf("guess %d, session %d, was taken for a proof", i, id)
		}
	}
	next := locktable.StateOf(table.Table).Globals.SessionsOpened + 1
	if table.run(&lockcmd.RenewSession{Session: table.NthSessionID(next + microsPerDay)}).ProvedRevert {
		t.Error("the margin has not shrunk")
	}
	if !table.run(&lockcmd.RenewSession{Session: table.NthSessionID(next + 1000)}).ProvedRevert {
		t.Error("the guesses have hidden a lost session")
	}
}
