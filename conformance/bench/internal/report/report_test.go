package report

import (
	"encoding/xml"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

func benchRun(values ...float64) *results.Run {
	r := &results.Run{Kind: "bench", Scale: 1, Machine: results.Machine{CPU: "CPU A", Cores: 2},
		Figures: []results.Figure{{Name: "fdatasync", Value: 4000, Unit: "/s"}}}
	for i, v := range values {
		r.Add(results.Measurement{Benchmark: []string{"serial", "unary"}[i], Name: "a | ratio", Unit: "x", Value: v,
			Command: "holdfast bench one"})
	}
	r.Plots = []results.Plot{
		{Name: "bars", Title: "a < b", Bars: true, LogY: true, Series: []results.Series{
			{Name: "one", Labels: []string{"x", "y"}, Y: []float64{1, 1000}}, {Name: "two", Y: []float64{0, 5}}}},
		{Name: "lines", X: "s", Y: "ms", Series: []results.Series{{Name: "one", X: []float64{1, 2, 3}, Y: []float64{3, 3, 3}}}},
		{Name: "empty", Bars: true},
	}
	r.Measurements[0].Baseline = &results.Baseline{Value: 1.05, Description: "Raft only"}
	return r
}

func peerRun() *results.Run {
	r := &results.Run{Kind: "peers", Scale: 1, Machine: results.Machine{CPU: "CPU B", Cores: 4},
		Phases: []results.Phase{{Name: "start etcd"}, {Name: "start Redis", Error: "no such file"}},
	}
	for i, name := range []string{results.Holdfast, "etcd"} {
		r.Peers = append(r.Peers, results.Peer{Name: name, Version: "1", Durability: "disk",
			Pairs:    []results.PeerResult{{Callers: 1, PerSecond: 100, P50: 1}, {Callers: 64, PerSecond: 10_000 / float64(1+i)}},
			HandOffs: []results.PeerResult{{Callers: 2, PerSecond: 50}}})
	}
	r.Peers[1].Peak = &results.Comparison{Subject: 9_000, Reference: 6_000, Ratio: 1.5, Margin: 0.1}
	r.Version, r.Caveat = "abc1234", "The machine was busy."
	r.Peers = append(r.Peers, results.Peer{Name: "Redis", Error: "not installed"})
	return r
}

func TestWritePage(t *testing.T) {
	dir := t.TempDir()
	run := benchRun(1.1)
	run.Add(results.Measurement{Benchmark: "unary", Name: "calls", Error: "timed out"})
	if err := WritePage(dir, run, peerRun()); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(dir, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"2 cores of CPU A", "4 cores of CPU B", "commit `abc1234`", "> The machine was busy.",
		"| fdatasync | 4,000 /s |", `| a \| ratio | 1.10× | Baseline: 1.05× (Raft only) |`,
		"| calls | not measured | timed out |", "(`serial`)", "| etcd 1 | disk | 64 |",
		"not measured: not installed", "not at equal concurrency", "](bars.svg)", "](peers-pairs.svg)",
		`**Phase "start Redis" failed:** no such file`,
	} {
		if !strings.Contains(string(text), want) {
			t.Errorf("page does not contain %q", want)
		}
	}
	charts, err := filepath.Glob(filepath.Join(dir, "*.svg"))
	if err != nil || len(charts) != 5 {
		t.Fatalf("got charts %v, %v, want 5", charts, err)
	}
	for _, p := range charts {
		checkWellFormed(t, p)
	}
}

// The table must show the interleaved values (6,000 and 9,000) for etcd. The values from the sweep
// (5,000 and 10,000) were measured minutes apart.
func TestPeakTableUsesInterleavedValues(t *testing.T) {
	var out strings.Builder
	if err := WritePeakTable(&out, peerRun()); err != nil {
		t.Fatal(err)
	}
	const want = `| Holdfast 1 | disk | 64 | 0 / 0 ms | 10,000 | |
| etcd 1 | disk | 64 | 0 / 0 ms | 6,000 | 9,000 |
| Redis  |  | not measured: not installed | | | |
`
	if !strings.HasSuffix(out.String(), want) {
		t.Errorf("got\n%s\nwant suffix\n%s", out.String(), want)
	}
}

func checkWellFormed(t *testing.T, file string) {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	for d := xml.NewDecoder(f); ; {
		if _, err := d.Token(); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
	}
}

func TestWritePageWithoutResults(t *testing.T) {
	if err := WritePage(t.TempDir(), nil, nil); err != nil {
		t.Error(err)
	}
}

func TestCompare(t *testing.T) {
	var out strings.Builder
	if !Compare(&out, []*results.Run{benchRun(1, 2), benchRun(1.1, 2), benchRun(1.05, 2)}) {
		t.Errorf("runs 10%% apart should agree:\n%s", out.String())
	}
	if want := "| serial | a | ratio | x | 1.00 | 1.10 | 1.05 | 10 % | agree |"; !strings.Contains(out.String(), want) {
		t.Errorf("output does not contain %q:\n%s", want, out.String())
	}
	if Compare(&out, []*results.Run{benchRun(1), benchRun(1.3)}) {
		t.Error("runs with ratios 1 and 1.3 should not agree")
	}
	high := benchRun(1.3)
	high.Measurements[0].Margin = 0.2
	out.Reset()
	if Compare(&out, []*results.Run{high, high, benchRun(1)}) || strings.Contains(out.String(), "within noise") {
		t.Errorf("noise should not explain the difference when one run has no margin:\n%s", out.String())
	}
	low := benchRun(1)
	low.Measurements[0].Margin = 0.2
	if Compare(&out, []*results.Run{high, low}) || !strings.Contains(out.String(), "within noise") {
		t.Errorf("noise should explain the difference when all margins are wide:\n%s", out.String())
	}
	if Compare(&out, []*results.Run{benchRun(1, 2), benchRun(1)}) {
		t.Error("runs should not agree when a metric is missing")
	}
}
