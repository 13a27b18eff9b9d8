package report

import (
	"fmt"
	"math"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/catalog"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

// Cached returns the table of cached locks.
func (p page) Cached() string {
	var rows [][]string
	for _, w := range catalog.Workloads {
		s, title := p.sections["cached"].Only(w.Name), w.Title
		for _, c := range catalog.Comparisons {
			for _, callers := range s.Xs() {
				if s.At(c.Cached.Name, callers, results.Uses).Count > 0 {
					rows = append(rows, append([]string{title}, cachedRow(s, w, c, callers)...))
					title = ""
				}
			}
		}
	}
	return table(rows, "Workload", "SDK", "Callers", "Cached", "Uncached", "Redis", "Ratio", "The other's longest wait (ms)")
}

func cachedRow(s results.Section, w catalog.Workload, c catalog.Comparison, callers int) []string {
	rate := func(i catalog.Interface) float64 { return s.At(i.Name, callers, results.Uses).Median }
	row := []string{c.Cached.Language(), exact(callers)}
	for _, i := range []catalog.Interface{c.Cached, c.Uncached, c.Redis} {
		cell := ""
		if !math.IsNaN(rate(i)) {
			cell = number(rate(i))
		}
		row = append(row, cell)
	}
	baseline, baselineName := c.Redis, "Redis"
	if w.Overhead {
		baseline, baselineName = c.Uncached, "uncached"
	}
	wait := ""
	if waits := s.At(c.Cached.Name, callers, results.AcquireMax); waits.Count > 0 {
		visits := s.At(c.Cached.Name, callers, results.Visits).Median * float64(waits.Count)
		wait = fmt.Sprintf("%s (n = %s)", number(waits.Max), exact(visits))
	}
	return append(row, number(rate(c.Cached)/rate(baseline))+"× "+baselineName, wait)
}
