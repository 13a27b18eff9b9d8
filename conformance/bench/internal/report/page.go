package report

import (
	"bytes"
	"cmp"
	_ "embed" // for go:embed
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"text/template"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

// titles maps benchmark names to section headings. Other documents link to these headings.
var titles = map[string]string{
	"serial":   "One caller and one contended lock",
	"open":     "Uncontended latency at 100,000 ops/s",
	"closed":   "Uncontended throughput, 50 clients with 128 callers each",
	"many-hot": "1,000 contended locks with 10 waiters each",
	"unary":    "One RPC per operation, 256 callers",
	"sessions": "10,000 connected sessions",
	"million":  "One million held locks",
	"depth":    "Hierarchical names",
	"failover": "Leader changes under load",
	"table":    "Lock table microbenchmarks",
}

//go:embed page.md.tmpl
var pageTemplate string

var templates = template.Must(template.New("page").Funcs(template.FuncMap{
	"number":  results.Number,
	"percent": formatPercent,
	"value":   formatValue,
	"details": formatDetails,
	"best":    results.Best,
	"cell":    escapeCell,
}).Parse(pageTemplate))

// page is the data for page.md.tmpl.
type page struct {
	Bench, Peers *results.Run
	Runs         []*results.Run // Bench and Peers, if present
	Sections     []section
	Plots        []results.Plot
}

// section holds the measurements of one benchmark.
type section struct {
	Name, Title  string
	Measurements []results.Measurement
}

// WritePage writes README.md and its SVG charts to dir. Either run may be nil.
func WritePage(dir string, bench, peers *results.Run) error {
	p := page{Bench: bench, Peers: peers}
	if bench != nil {
		p.Runs = append(p.Runs, bench)
		p.Plots = append(p.Plots, bench.Plots...)
		p.Sections = groupByBenchmark(bench.Measurements)
	}
	if peers != nil {
		p.Runs = append(p.Runs, peers)
		p.Plots = append(p.Plots, peerPlots(peers.Peers)...)
	}
	var text bytes.Buffer
	if err := templates.Execute(&text, p); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, plot := range p.Plots {
		if err := os.WriteFile(filepath.Join(dir, plot.Name+".svg"), []byte(SVG(plot)), 0o644); err != nil {
			return err
		}
	}
	return os.WriteFile(filepath.Join(dir, "README.md"), text.Bytes(), 0o644)
}

// WritePeakTable prints the peak throughput of each system as a Markdown table.
func WritePeakTable(w io.Writer, peers *results.Run) error {
	return templates.ExecuteTemplate(w, "peak", peers)
}

// groupByBenchmark returns one section per benchmark, in measurement order.
func groupByBenchmark(measurements []results.Measurement) []section {
	var sections []section
	for _, m := range measurements {
		i := slices.IndexFunc(sections, func(s section) bool { return s.Name == m.Benchmark })
		if i < 0 {
			i = len(sections)
			sections = append(sections, section{Name: m.Benchmark, Title: cmp.Or(titles[m.Benchmark], m.Benchmark)})
		}
		sections[i].Measurements = append(sections[i].Measurements, m)
	}
	return sections
}

// escapeCell makes text safe to use in a Markdown table cell.
func escapeCell(text string) string {
	return strings.NewReplacer("|", `\|`, "\n", " ").Replace(strings.TrimSpace(text))
}

func formatPercent(fraction float64) string { return fmt.Sprintf("%.0f%%", 100*fraction) }

func formatQuantity(v float64, unit string) string {
	if unit == "x" {
		return results.Number(v) + "×"
	}
	return strings.TrimSpace(results.Number(v) + " " + unit)
}

func formatValue(m results.Measurement) string {
	if m.Error != "" {
		return "not measured"
	}
	text := formatQuantity(m.Value, m.Unit)
	if m.Margin > 0 {
		text += " ± " + formatPercent(m.Margin)
	}
	return text
}

func formatDetails(m results.Measurement) string {
	text := cmp.Or(m.Error, m.Note)
	if m.Baseline == nil {
		return text
	}
	if text != "" {
		text += ". "
	}
	return fmt.Sprintf("%sBaseline: %s (%s)", text, formatQuantity(m.Baseline.Value, m.Unit), m.Baseline.Description)
}

// peerPlots charts the throughput of each system by caller count.
func peerPlots(peers []results.Peer) []results.Plot {
	pairs := results.Plot{Name: "peers-pairs", Title: "Uncontended pairs per second, by system", Y: "/s", Bars: true, LogY: true}
	hot := results.Plot{Name: "peers-hot", Title: "Contended hand-offs per second, by system", Y: "/s", Bars: true, LogY: true}
	for _, p := range peers {
		addSweep(&pairs, p.Name, p.Pairs)
		addSweep(&hot, p.Name, p.HandOffs)
	}
	return []results.Plot{pairs, hot}
}

func addSweep(plot *results.Plot, name string, sweep []results.PeerResult) {
	if len(sweep) == 0 {
		return
	}
	series := results.Series{Name: name}
	for _, r := range sweep {
		series.Labels = append(series.Labels, fmt.Sprintf("callers: %d", r.Callers))
		series.Y = append(series.Y, r.PerSecond)
	}
	plot.Series = append(plot.Series, series)
}
