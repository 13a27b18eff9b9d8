package report

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

// MaxSpread is the largest (max - min) / median at which ratios from different runs agree.
const MaxSpread = 0.15

// noiseFactor is the spread that noise alone can cause among three runs, in units of their margin.
const noiseFactor = 1.7

// Compare prints the runs side by side and reports whether all ratios agree. A disagreement is
// marked "within noise" if the variation between rounds is large enough to explain it.
func Compare(w io.Writer, runs []*results.Run) bool {
	agree := true
	headers := ""
	for _, r := range runs {
		headers += fmt.Sprintf(" %s, %s", r.Started.UTC().Format("01-02 15:04"), r.Version)
		if r.Machine.CPU != runs[0].Machine.CPU {
			headers += ", on " + r.Machine.CPU
		}
		headers += " |"
	}
	fmt.Fprintf(w, "| benchmark | metric | unit |%s spread | |\n", headers)
	fmt.Fprintf(w, "|---|---|---|%s---|---|\n", strings.Repeat("---|", len(runs)))
	for _, key := range keys(runs) {
		values, cells, missing := key.values(runs)
		if len(values) == 0 {
			fmt.Fprintf(w, "| %s | %s | %s | %s | | not measured |\n", key.benchmark, key.name, key.unit, strings.Join(cells, " | "))
			agree = false
			continue
		}
		spread, verdict := results.Spread(values...), ""
		if key.unit == "x" {
			verdict = "agree"
			switch {
			case missing:
				verdict, agree = "incomplete", false
			case spread > noiseFactor*key.minMargin(runs) && spread > MaxSpread:
				verdict, agree = "**differ**", false
			case spread > MaxSpread:
				verdict, agree = "**differ** within noise", false
			}
		}
		fmt.Fprintf(w, "| %s | %s | %s | %s | %.0f %% | %s |\n", key.benchmark, key.name, key.unit, strings.Join(cells, " | "),
			100*spread, verdict)
	}
	return agree
}

// key identifies a metric across runs.
type key struct {
	benchmark  string
	name, unit string
}

// keys returns the metrics of all runs, sorted by benchmark and then in measurement order.
func keys(runs []*results.Run) []key {
	var all []key
	for _, r := range runs {
		for _, c := range r.Measurements {
			if k := (key{c.Benchmark, c.Name, c.Unit}); !slices.Contains(all, k) {
				all = append(all, k)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b key) int { return strings.Compare(a.benchmark, b.benchmark) })
	return all
}

// find returns the measurement for k in r, or nil if it is missing or failed.
func (k key) find(r *results.Run) *results.Measurement {
	i := slices.IndexFunc(r.Measurements, func(c results.Measurement) bool {
		return c.Benchmark == k.benchmark && c.Name == k.name && c.Error == ""
	})
	if i < 0 {
		return nil
	}
	return &r.Measurements[i]
}

func (k key) values(runs []*results.Run) (values []float64, cells []string, missing bool) {
	for _, r := range runs {
		c := k.find(r)
		if c == nil {
			cells, missing = append(cells, "-"), true
			continue
		}
		values, cells = append(values, c.Value), append(cells, results.Number(c.Value))
	}
	return values, cells, missing
}

// minMargin returns the smallest margin of error for k among the runs.
func (k key) minMargin(runs []*results.Run) float64 {
	smallest := math.Inf(1)
	for _, r := range runs {
		if c := k.find(r); c != nil {
			smallest = min(smallest, c.Margin)
		}
	}
	return smallest
}
