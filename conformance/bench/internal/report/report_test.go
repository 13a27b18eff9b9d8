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

func bench(values ...float64) *results.Run {
	r := &results.Run{Kind: "bench", Scale: 1, Machine: results.Machine{CPU: "a processor", Cores: 2},
		Bare: []results.Figure{{What: "fdatasync", Value: 4000, Unit: "/s"}}}
	for i, v := range values {
		r.Add(results.Check{Row: i + 4, What: "a | ratio", Unit: "x", Value: v, Target: "<= 1.25", Verdict: results.Met,
			Command: "holdfast bench one"})
	}
	r.Plots = []results.Plot{
		{Name: "bars", Title: "a < b", Bars: true, LogY: true, Lines: []results.Line{
			{Name: "one", Labels: []string{"x", "y"}, Y: []float64{1, 1000}}, {Name: "two", Y: []float64{0, 5}}}},
		{Name: "lines", X: "s", Y: "ms", Lines: []results.Line{{Name: "one", X: []float64{1, 2, 3}, Y: []float64{3, 3, 3}}}},
		{Name: "empty", Bars: true},
	}
	r.Checks[0].Bare = &results.Bare{Value: 1.05, Of: "less"}
	return r
}

func peers() *results.Run {
	r := &results.Run{Kind: "peers", Scale: 1, Machine: results.Machine{CPU: "another processor", Cores: 4},
		Parts:  []results.Part{{Name: "start etcd"}, {Name: "start Redis", Error: "no such file"}},
		Checks: []results.Check{{Row: 3, What: "pairs", Unit: "x", Value: 20, Verdict: results.Met}}}
	for i, name := range []string{results.Holdfast, "etcd"} {
		r.Peers = append(r.Peers, results.Peer{Name: name, Version: "1", Durability: "disk",
			Pairs:    []results.PeerResult{{Callers: 1, PerSecond: 100, P50: 1}, {Callers: 64, PerSecond: 10_000 / float64(1+i)}},
			HandOffs: []results.PeerResult{{Callers: 2, PerSecond: 50}}})
	}
	r.Peers[1].InTurns = &results.Compared{Ours: 9_000, Theirs: 6_000, Ratio: 1.5, Chance: 0.1}
	r.Bare = []results.Figure{{What: "empty echo", Value: 7000, Unit: "calls/s"}}
	r.Peers = append(r.Peers, results.Peer{Name: "Redis", Why: "it is not installed"})
	return r
}

func TestPage(t *testing.T) {
	dir := t.TempDir()
	if err := Page(dir, bench(1.1), peers(), bench(1.2), peers()); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(dir, "benchmarks.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"| Processor | a processor, 2 cores", "| fdatasync | 4,000 /s |", `| a \| ratio | <= 1.25 | **1.10** | met |  | **1.05**: less |`,
		"- `holdfast bench one`", "| etcd 1 | disk | 64 |", "| empty echo | 7,000 calls/s |", "not measured: it is not installed",
		"](benchmarks/bars.svg)", "](benchmarks/peers-pairs.svg)", "Not part of the runs on this page.",
		`| 4 | a | ratio | x | 1.10 | 1.20 | 9 % | agree |`, "| 3 | pairs | x | 20.0 | 20.0 | 0 % | agree |",
		`**The part "start Redis" has failed:** no such file`, "4 cores of another processor",
	} {
		if !strings.Contains(string(text), want) {
			t.Errorf("the page has no %q", want)
		}
	}
	pictures, err := filepath.Glob(filepath.Join(dir, "benchmarks", "*.svg"))
	if err != nil || len(pictures) != 5 {
		t.Fatalf("pictures %v, %v", pictures, err)
	}
	for _, p := range pictures {
		wellFormed(t, p)
	}
}

// A ratio of figures that are minutes apart would be another one: 2 here.
func TestAPeerHasOneRatioThatOfItsTurns(t *testing.T) {
	var out strings.Builder
	if err := Ratios(&out, peers()); err != nil {
		t.Fatal(err)
	}
	const want = `| Holdfast 1 | disk | 64 | 0 / 0 ms | 1.00 ms | 10,000 | | |
| etcd 1 | disk | 64 | 0 / 0 ms | 1.00 ms | 6,000 | 9,000 | **1.50** ± 10 % |
| Redis  |  | not measured: it is not installed | | | | | |
`
	if !strings.HasSuffix(out.String(), want) {
		t.Errorf("got\n%s\nwant at its end\n%s", out.String(), want)
	}
}

func wellFormed(t *testing.T, file string) {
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

// The page can be written before anything was measured.
func TestPageOfNothing(t *testing.T) {
	if err := Page(t.TempDir(), nil, nil); err != nil {
		t.Error(err)
	}
}

func TestCompare(t *testing.T) {
	var out strings.Builder
	if !Compare(&out, []*results.Run{bench(1, 2), bench(1.1, 2), bench(1.05, 2)}) {
		t.Errorf("10 %% is agreement:\n%s", out.String())
	}
	if Compare(&out, []*results.Run{bench(1), bench(1.3)}) {
		t.Error("30 % is none")
	}
	unsure := bench(1.3)
	unsure.Checks[0].Chance = 0.2
	out.Reset()
	if Compare(&out, []*results.Run{unsure, unsure, bench(1)}) || strings.Contains(out.String(), "by chance") {
		t.Errorf("one of them is sure:\n%s", out.String())
	}
	sure := bench(1)
	sure.Checks[0].Chance = 0.2
	if Compare(&out, []*results.Run{unsure, sure}) || !strings.Contains(out.String(), "by chance") {
		t.Errorf("rounds differ as much:\n%s", out.String())
	}
	if Compare(&out, []*results.Run{bench(1, 2), bench(1)}) {
		t.Error("what is missing does not agree")
	}
}
