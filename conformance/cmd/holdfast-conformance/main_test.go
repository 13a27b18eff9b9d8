package main

import "testing"

// Every clause of sections 2 to 8, 10 and 11 has a case.
func TestEveryClauseIsCited(t *testing.T) {
	if ok, err := clauses("../../../docs/reference/semantics.md"); err != nil || !ok {
		t.Errorf("see above (%v)", err)
	}
}

func TestFlagsChooseCases(t *testing.T) {
	count := func(args ...string) int {
		t.Helper()
		o, err := parse("list", args)
		if err != nil {
			t.Fatal(err)
		}
		cases, err := o.cases()
		if err != nil {
			t.Fatal(err)
		}
		return len(cases)
	}
	all, standard, core := count(), count("--level", "standard"), count("--level", "core")
	if all <= standard || standard <= core || core < 50 {
		t.Errorf("%d, %d and %d cases", all, standard, core)
	}
	only := count("--only", "^wait/")
	if without := count("--skip", "^wait/"); only == 0 || only+without != all {
		t.Errorf("%d and %d of %d", only, without, all)
	}
	o, err := parse("list", []string{"--only", "no such case"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := o.cases(); err == nil {
		t.Error("nothing is chosen, and nobody says so")
	}
}
