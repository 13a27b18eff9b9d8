package scenario

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/generator"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

func TestTargetsJudge(t *testing.T) {
	most, least := Target{What: "a", Most: 5}, Target{What: "b", Least: 0.8}
	forbidden, possible, doubtful := most, most, least
	forbidden.Bare, possible.Bare, doubtful.Bare = &results.Bare{Value: 6}, &results.Bare{Value: 4}, &results.Bare{Value: 0.72}
	for _, c := range []struct {
		check results.Check
		want  results.Verdict
	}{
		{most.Check(5, ""), results.Met}, {most.Check(5.1, ""), results.NotMet},
		{least.Check(0.8, ""), results.Met}, {least.Check(0.79, ""), results.NotMet},
		{least.Unmeasured("why"), results.NotMeasured},
		{forbidden.Check(7, ""), results.OutOfReach}, {forbidden.Check(5, ""), results.Met}, {possible.Check(7, ""), results.NotMet},
		{doubtful.Check(0.4, ""), results.NotMet},
	} {
		if c.check.Verdict != c.want {
			t.Errorf("%+v, want %s", c.check, c.want)
		}
	}
}

func TestWhatHasFailedGivesNoFigure(t *testing.T) {
	for _, c := range []struct {
		report generator.Report
		good   bool
	}{
		{generator.Report{Operations: 9}, true}, {generator.Report{}, false},
		{generator.Report{Operations: 9, Errors: map[string]int64{"NOT_HOLDER": 1}}, false},
		{generator.Report{Operations: 9, Checks: generator.Checks{Lost: 1}}, false},
		{generator.Report{Operations: 9, Unfinished: 1}, false},
		{generator.Report{Operations: 9, Checks: generator.Checks{FIFOGaps: 1}}, false},
	} {
		if _, err := worked(&c.report, nil); (err == nil) != c.good {
			t.Errorf("%+v: %v", c.report, err)
		}
	}
}

// Every target can be judged, has a command, and a name of its own; all rows but 3 are covered,
// which is for the peers.
func TestAllTargets(t *testing.T) {
	covered := map[int]bool{3: true}
	names := map[string]bool{}
	for _, sc := range All() {
		if names[sc.Name] || sc.About == "" {
			t.Errorf("scenario %q: two have the name, or it says nothing", sc.Name)
		}
		names[sc.Name] = true
		whats := map[string]bool{}
		for _, target := range sc.Targets {
			covered[target.Row] = true
			if (target.Most == 0) == (target.Least == 0) || target.Command == "" || target.Text == "" || whats[target.What] {
				t.Errorf("%s: target %+v", sc.Name, target)
			}
			whats[target.What] = true
		}
	}
	for row := 1; row <= 13; row++ {
		if !covered[row] {
			t.Errorf("row %d has no target", row)
		}
	}
}

// A whole run has every scenario that is not set aside, and some again and again, far from each other.
func TestOrder(t *testing.T) {
	places := map[string][]int{}
	for i, sc := range Order() {
		places[sc.Name] = append(places[sc.Name], i)
	}
	for _, sc := range All() {
		at := places[sc.Name]
		want := 1
		if sc.Aside {
			want = 0
		}
		if sc.Again && (len(at) < 3 || at[1]-at[0] < 2) || !sc.Again && len(at) != want {
			t.Errorf("%s has the places %v", sc.Name, at)
		}
	}
}

// What only touches memory is a limit as it is; and what it takes longer with more locks is added to what we take with few.
func TestLimitsOfApply(t *testing.T) {
	root := t.TempDir()
	binary := filepath.Join(root, "locktable.test")
	if err := os.MkdirAll(filepath.Join(root, "server", "internal", "locktable"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(binary, []byte(`#!/bin/sh
case "$2" in
*Growth*)
	echo "BenchmarkGrowth/held-2 40 90 ns/op 1000 less-ns 1600 more-ns 1.6 more/less 48 less-B 48 more-B";;
*Least*)
	echo "BenchmarkBaseline/held=1000-2 1000 90 ns/op 100 cpu-ns/op"
	echo "BenchmarkBaseline/held=1000000-2 1000 90 ns/op 600 cpu-ns/op";;
esac
`), 0o700); err != nil {
		t.Fatal(err)
	}
	run := &results.Run{}
	s := &stage{Config: Config{Root: root, Run: run, Say: t.Logf, Scale: 1}, scenario: tableBenchmarks(), done: map[string]bool{}}
	if err := (tableRun{stage: s, binary: binary}).apply(t.Context()); err != nil {
		t.Fatal(err)
	}
	for i, want := range []struct {
		what    string
		bare    float64
		verdict results.Verdict
	}{{whatHeld, 1.5, results.OutOfReach}, {whatApply, 600, results.NotMet}} {
		if c := run.Checks[i]; c.What != want.what || c.Bare == nil || c.Bare.Value != want.bare || c.Verdict != want.verdict {
			t.Errorf("%+v, limit %+v, want %+v", c, c.Bare, want)
		}
	}
}

// Of each client the longest gap around a kill counts; one without a gap waited 50 ms at most.
func TestResumes(t *testing.T) {
	start := time.UnixMilli(1_000_000)
	r := &generator.Report{StartedUnixMS: start.UnixMilli()}
	r.Failover.ClientGaps = []generator.Gap{
		{Client: 0, StartMS: 900, LengthMS: 80}, // before it
		{Client: 0, StartMS: 1001, LengthMS: 300},
		{Client: 0, StartMS: 1400, LengthMS: 100},
		{Client: 1, StartMS: 9000, LengthMS: 700}, // long after
	}
	all, without := resumes(r, 2, []time.Time{start.Add(time.Second)})
	if len(all) != 2 || all[0] != 300 || all[1] != gapLeast || without != 1 {
		t.Errorf("%v, %d without", all, without)
	}
}
