package locktable

import "testing"

// futureAcquire is an acquire that uses a feature of semantics version 2.
type futureAcquire struct{ Command }

func (futureAcquire) MinVersion() uint32 { return 2 }

// HF-10.7: a command has an effect only if both the table and its entry have the version it needs.
func TestApplyChecksMinVersion(t *testing.T) {
	for _, test := range []struct {
		table, entry uint32
		want         Rejection
	}{{1, 1, InvalidVersion}, {1, 2, InvalidVersion}, {2, 1, InvalidVersion}, {2, 2, NoRejection}} {
		f := newFixture(1)
		f.globals.version = test.table
		deadline := f.sessions[1].deadline
		commands := []Command{futureAcquire{f.acquireX(1, "", "a")}}
		got := f.Apply(Batch{Index: 10, Stamp: 1000, Version: test.entry, Commands: commands}).Results[0]
		granted, renewed := f.grantCount == 1, f.sessions[1].deadline > deadline
		if accepted := test.want == NoRejection; got.Rejection != test.want || granted != accepted || renewed != accepted {
			t.Errorf("%+v: rejection %v, granted %v, session renewed %v", test, got.Rejection, granted, renewed)
		}
	}
}
