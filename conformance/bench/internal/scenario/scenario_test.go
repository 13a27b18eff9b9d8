package scenario

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/generator"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

func TestMeasureRecordsUnreachedMetricsAsMissing(t *testing.T) {
	run := &results.Run{}
	sc := Scenario{Name: "test", Metrics: []Metric{{Name: "rate"}, {Name: metricFIFO}},
		run: func(_ context.Context, s *runner) error {
			s.record("rate", 5, "")
			return s.recordFIFO(0, "")
		}}
	if err := Measure(t.Context(), Config{Dir: t.TempDir(), Run: run, Logf: t.Logf}, sc); err == nil {
		t.Error("want an error when no grants were checked for FIFO order")
	}
	if m := run.Measurements; len(m) != 2 || m[0].Benchmark != "test" || m[0].Value != 5 || m[0].Error != "" || m[1].Error == "" {
		t.Errorf("got %+v, want one value and one error", m)
	}
}

func TestValidateRejectsFailedRuns(t *testing.T) {
	for _, c := range []struct {
		report generator.Report
		valid  bool
	}{
		{generator.Report{Operations: 9}, true}, {generator.Report{}, false},
		{generator.Report{Operations: 9, Errors: map[string]int64{"NOT_HOLDER": 1}}, false},
		{generator.Report{Operations: 9, Checks: generator.Checks{Lost: 1}}, false},
		{generator.Report{Operations: 9, Unfinished: 1}, false},
		{generator.Report{Operations: 9, Checks: generator.Checks{FIFOGaps: 1}}, false},
	} {
		if _, err := validate(&c.report, nil); (err == nil) != c.valid {
			t.Errorf("%+v: %v", c.report, err)
		}
	}
}

func TestScenarioDeclarations(t *testing.T) {
	names := map[string]bool{}
	for _, sc := range All() {
		if names[sc.Name] || sc.Description == "" {
			t.Errorf("scenario %q has a duplicate name or no description", sc.Name)
		}
		names[sc.Name] = true
		seen := map[string]bool{}
		for _, metric := range sc.Metrics {
			if metric.Command == "" || seen[metric.Name] {
				t.Errorf("%s: metric %+v has a duplicate name or no command", sc.Name, metric)
			}
			seen[metric.Name] = true
		}
	}
}

// A full run skips optional scenarios, spaces out repeated ones and runs the others once.
func TestOrder(t *testing.T) {
	positions := map[string][]int{}
	for i, sc := range Order() {
		positions[sc.Name] = append(positions[sc.Name], i)
	}
	for _, sc := range All() {
		at := positions[sc.Name]
		want := 1
		if sc.Optional {
			want = 0
		}
		if sc.Repeated && (len(at) < 3 || at[1]-at[0] < 2) || !sc.Repeated && len(at) != want {
			t.Errorf("%s is scheduled at unexpected positions %v", sc.Name, at)
		}
	}
}

// The baseline slows down by 500 ns and Apply takes 1,000 ns in the small table, so the baseline
// ratio is 1.5.
func TestApplyBaselines(t *testing.T) {
	root := t.TempDir()
	binary := filepath.Join(root, "locktable.test")
	if err := os.MkdirAll(filepath.Join(root, "server", "internal", "locktable"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(binary, []byte(`#!/bin/sh
case "$2" in
*Growth*)
	echo "BenchmarkGrowth/held-2 40 90 ns/op 1000 less-ns 1600 more-ns 1.6 more/less 48 less-B 48 more-B";;
*Baseline*)
	echo "BenchmarkBaseline/held=1000-2 1000 90 ns/op 100 cpu-ns/op"
	echo "BenchmarkBaseline/held=1000000-2 1000 90 ns/op 600 cpu-ns/op";;
esac
`), 0o700); err != nil {
		t.Fatal(err)
	}
	run := &results.Run{}
	s := &runner{Config: Config{Root: root, Run: run, Logf: t.Logf, Scale: 1}, scenario: tableBenchmarks(), recorded: map[string]bool{}}
	if err := (tableRun{runner: s, binary: binary}).apply(t.Context()); err != nil {
		t.Fatal(err)
	}
	for i, want := range []struct {
		name     string
		baseline float64
		value    float64
	}{{metricHeld, 1.5, 1.6}, {metricApply, 600, 1600}} {
		if c := run.Measurements[i]; c.Name != want.name || c.Baseline == nil || c.Baseline.Value != want.baseline || c.Value != want.value {
			t.Errorf("got %+v with baseline %+v, want %+v", c, c.Baseline, want)
		}
	}
}

func TestLongestGaps(t *testing.T) {
	start := time.UnixMilli(1_000_000)
	r := &generator.Report{StartedUnixMS: start.UnixMilli()}
	r.Failover.ClientGaps = []generator.Gap{
		{Client: 0, StartMS: 900, LengthMS: 80}, // ends before the event
		{Client: 0, StartMS: 1001, LengthMS: 300},
		{Client: 0, StartMS: 1400, LengthMS: 100},
		{Client: 1, StartMS: 9000, LengthMS: 700}, // starts after the window
	}
	all, belowMin := longestGaps(r, 2, []time.Time{start.Add(time.Second)})
	if len(all) != 2 || all[0] != 300 || all[1] != minGapMS || belowMin != 1 {
		t.Errorf("got %v with %d below the minimum, want [300 50] with 1", all, belowMin)
	}
}
