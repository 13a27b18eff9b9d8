package report

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/catalog"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

// Interfaces returns a heading and a table for each language that was measured.
func (p page) Interfaces() string {
	s := p.sections["interfaces"]
	var parts []string
	for _, language := range catalog.Languages() {
		measured := slices.DeleteFunc(language, func(i catalog.Interface) bool { return !slices.Contains(s.Series(), i.Name) })
		if len(measured) > 0 {
			parts = append(parts, "### "+measured[0].Language(), languageTable(s, measured))
		}
	}
	if len(parts) == 0 {
		return notMeasured
	}
	return strings.Join(parts, "\n\n")
}

// languageTable compares the first interface, which is the SDK unless a filter excluded it, with the peer.
func languageTable(s results.Section, interfaces []catalog.Interface) string {
	header := []string{"Operation", "Size"}
	for _, i := range interfaces {
		header = append(header, i.Flavor())
	}
	peer := slices.IndexFunc(interfaces, func(i catalog.Interface) bool { return i.Role == catalog.Peer })
	if peer > 0 {
		header = append(header, "Relative to "+interfaces[peer].Flavor())
	}
	var rows [][]string
	for _, operation := range catalog.Operations {
		samples := s.Only(operation.Name)
		for _, size := range samples.Xs() {
			median := func(i int, metric results.Metric) float64 { return samples.At(interfaces[i].Name, size, metric).Median }
			row := []string{operation.Title, operation.Unit + ": " + exact(size)}
			for i := range interfaces {
				cell := ""
				if !math.IsNaN(median(i, results.StepTime)) {
					cell = fmt.Sprintf("%s / %s", number(median(i, results.StepTime)), number(median(i, results.StepCPU)))
				}
				row = append(row, cell)
			}
			if peer > 0 {
				row = append(row, speedup(median(peer, results.StepTime)/median(0, results.StepTime)))
			}
			rows = append(rows, row)
		}
	}
	return table(rows, header...)
}

// speedup emphasizes a ratio by which the peer wins.
func speedup(ratio float64) string {
	if math.IsNaN(ratio) {
		return ""
	}
	if ratio < 1 {
		return "**" + number(ratio) + "×**"
	}
	return number(ratio) + "×"
}
