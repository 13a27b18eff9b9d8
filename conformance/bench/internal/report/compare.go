package report

import (
	"fmt"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

// SpreadMost is how far the ratios of several runs may lie apart: (most - least) / median.
const SpreadMost = 0.15

// chanceOfThree is how far three runs may lie apart by chance, where two standard errors of each are one.
const chanceOfThree = 1.7

// Compare prints how far runs agree, and tells whether all ratios do. Of those that do not it says whether the rounds of
// a single run lie so far apart that more was not to be expected.
func Compare(w io.Writer, runs []*results.Run) bool {
	agree := true
	heads := ""
	for _, r := range runs {
		heads += fmt.Sprintf(" %s, %s", r.Started.UTC().Format("01-02 15:04"), r.Version)
		if r.Machine.CPU != runs[0].Machine.CPU {
			heads += ", on " + r.Machine.CPU
		}
		heads += " |"
	}
	fmt.Fprintf(w, "| row | what | unit |%s spread | |\n", heads)
	fmt.Fprintf(w, "|---|---|---|%s---|---|\n", strings.Repeat("---|", len(runs)))
	for _, key := range keys(runs) {
		values, cells, missing := key.values(runs)
		if len(values) == 0 {
			fmt.Fprintf(w, "| %d | %s | %s | %s | | not measured |\n", key.row, key.what, key.unit, strings.Join(cells, " | "))
			agree = false
			continue
		}
		spread, verdict := results.Spread(values...), ""
		if key.unit == "x" {
			verdict = "agree"
			switch {
			case missing:
				verdict, agree = "not in all", false
			case spread > chanceOfThree*key.chance(runs) && spread > SpreadMost:
				verdict, agree = "**differ**", false
			case spread > SpreadMost:
				verdict, agree = "**differ** by chance", false
			}
		}
		fmt.Fprintf(w, "| %d | %s | %s | %s | %.0f %% | %s |\n", key.row, key.what, key.unit, strings.Join(cells, " | "),
			100*spread, verdict)
	}
	return agree
}

// key names a check of any run.
type key struct {
	row        int
	what, unit string
}

// keys are those of all runs, by row, and else in the order in which they were measured.
func keys(runs []*results.Run) []key {
	var all []key
	for _, r := range runs {
		for _, c := range r.Checks {
			if k := (key{c.Row, c.What, c.Unit}); !slices.Contains(all, k) {
				all = append(all, k)
			}
		}
	}
	slices.SortStableFunc(all, func(a, b key) int { return a.row - b.row })
	return all
}

// of gives the check of a run, nil if it was not measured.
func (k key) of(r *results.Run) *results.Check {
	i := slices.IndexFunc(r.Checks, func(c results.Check) bool {
		return c.Row == k.row && c.What == k.what && c.Verdict != results.NotMeasured
	})
	if i < 0 {
		return nil
	}
	return &r.Checks[i]
}

func (k key) values(runs []*results.Run) (values []float64, cells []string, missing bool) {
	for _, r := range runs {
		c := k.of(r)
		if c == nil {
			cells, missing = append(cells, "-"), true
			continue
		}
		values, cells = append(values, c.Value), append(cells, results.Number(c.Value))
	}
	return values, cells, missing
}

// chance is how far the surest of the runs may be from another by chance.
func (k key) chance(runs []*results.Run) float64 {
	least := math.Inf(1)
	for _, r := range runs {
		if c := k.of(r); c != nil {
			least = min(least, c.Chance)
		}
	}
	return least
}
