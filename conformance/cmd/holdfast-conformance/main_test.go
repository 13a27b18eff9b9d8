package main

import "testing"

func TestEveryClauseIsCited(t *testing.T) {
	if ok, err := checkClauses("../../../docs/reference/semantics.md"); err != nil || !ok {
		t.Errorf("clause coverage check failed; see the output above (error: %v)", err)
	}
}

func TestFlagsSelectCases(t *testing.T) {
	count := func(args ...string) int {
		t.Helper()
		o, err := parseFlags("list", args)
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
		t.Errorf("got %d full, %d standard and %d core cases, want full > standard > core >= 50", all, standard, core)
	}
	if rest := count("--min-level", "standard"); rest != all-core {
		t.Errorf("got %d cases above the core level, want %d", rest, all-core)
	}
	only := count("--only", "^wait/")
	if without := count("--skip", "^wait/"); only == 0 || only+without != all {
		t.Errorf("--only selected %d cases and --skip %d, want a total of %d", only, without, all)
	}
	o, err := parseFlags("list", []string{"--only", "no such case"})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := o.cases(); err == nil {
		t.Error("expected an error for an empty selection")
	}
}
