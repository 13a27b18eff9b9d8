// Package report generates the benchmark page and its plots from the data files.
package report

import (
	"bytes"
	_ "embed"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"text/template"

	"golang.org/x/text/language"
	"golang.org/x/text/message"
	format "golang.org/x/text/number"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

//go:embed page.md.tmpl
var pageTemplate string

const (
	notMeasured = "*Not measured.*"
	maxNoise    = 0.15 // share of the machine that others may use before the page warns
)

// page provides the template's tables and figures.
type page struct {
	dir      string
	sections map[string]results.Section
}

// Write generates README.md and the plots in dir from the sections that were saved there.
func Write(dir string) error {
	sections, err := results.Load(dir)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	var text bytes.Buffer
	if err := template.Must(template.New("page").Parse(pageTemplate)).Execute(&text, page{dir, sections}); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "README.md"), text.Bytes(), 0o644)
}

// Has reports whether a section was measured.
func (p page) Has(section string) bool { return len(p.sections[section].Samples) > 0 }

// Figure draws the measured panels of a figure, and returns the Markdown that shows it.
func (p page) Figure(name, description string) (string, error) {
	panels := slices.DeleteFunc(slices.Clone(figures[name]), func(spec panel) bool { return !p.Has(spec.section) })
	if len(panels) == 0 {
		return notMeasured, nil
	}
	return fmt.Sprintf("![%s](%s.svg)", description, name), drawFigure(filepath.Join(p.dir, name+".svg"), panels, p.sections)
}

// Warnings returns the reasons to distrust any of the figures.
func (p page) Warnings() []string {
	return p.group(func(s results.Section) (notes []string) {
		if s.Smoke {
			notes = append(notes, "These figures come from a smoke test, and mean nothing")
		}
		if s.Busy+s.Stolen > maxNoise {
			notes = append(notes, "The machine was busy with other work")
		}
		for _, sample := range s.Samples {
			if n := sample.Values[results.Failed]; n > 0 {
				notes = append(notes, fmt.Sprintf("%s operations failed while measuring %q at a load of %s", exact(n), sample.Series, exact(sample.X)))
			}
		}
		return notes
	})
}

// Conditions describes the builds and the machines.
func (p page) Conditions() []string {
	conditions := p.group(func(s results.Section) []string {
		m := s.Machine
		return []string{
			fmt.Sprintf("Commit `%s`, with `-rounds %d -window %gs`", s.Commit, s.Rounds, s.Window),
			fmt.Sprintf("%d cores of %s, %s MiB, Linux %s, %s, Go %s", m.Cores, m.CPU, exact(m.MemoryMiB), m.Kernel, m.Filesystem, m.Go),
		}
	})
	versions := map[string]bool{}
	for _, s := range p.sections {
		for product, version := range s.Versions {
			versions[product+" "+version] = true
		}
	}
	if len(versions) > 0 {
		conditions = append(conditions, strings.Join(slices.Sorted(maps.Keys(versions)), ", "))
	}
	return conditions
}

// group merges the sections' notes. It names the sections to which a note applies, unless that is all.
func (p page) group(notesOf func(results.Section) []string) (lines []string) {
	names := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(p.sections)) {
		for _, note := range notesOf(p.sections[name]) {
			names[note] = append(names[note], name)
		}
	}
	for _, note := range slices.Sorted(maps.Keys(names)) {
		if len(names[note]) < len(p.sections) {
			note += " (" + strings.Join(names[note], ", ") + ")"
		}
		lines = append(lines, note)
	}
	return lines
}

// Ratios returns the table of Holdfast's throughput relative to each other system's under the same load.
func (p page) Ratios() string {
	if !p.Has("callers") && !p.Has("clients") {
		return notMeasured
	}
	header := []string{"Clients × callers"}
	rows := [][]string{{results.Holdfast}, {results.HoldfastSecured},
		{results.Etcd}, {results.EtcdSecured}, {results.ZooKeeper}, {results.Redis}, {results.RedisFsync}}
	for _, part := range [][2]string{{"callers", "1×%s"}, {"clients", "%s×1"}} {
		s := p.sections[part[0]]
		for _, x := range s.Xs() {
			header = append(header, fmt.Sprintf(part[1], exact(x)))
			for i, row := range rows {
				rows[i] = append(row, ratioCell(s, row[0], x))
			}
		}
	}
	for _, row := range rows[:2] {
		row[0] += " (ops/s)"
	}
	for _, row := range rows[2:] {
		row[0] = "Relative to " + row[0]
	}
	return table(rows, header...)
}

func ratioCell(s results.Section, series string, x int) string {
	ours := results.Holdfast
	if strings.HasSuffix(series, results.Secured) {
		ours = results.HoldfastSecured
	}
	rate := s.At(ours, x, results.Throughput).Median
	if series == ours {
		return number(rate)
	}
	return number(rate/s.At(series, x, results.Throughput).Median) + "×"
}

// Overload returns the table of throughput and lost locks by the size of the crowd.
func (p page) Overload() string {
	s := p.sections["overload"]
	header := []string{"Clients"}
	for _, x := range s.Xs() {
		header = append(header, exact(x))
	}
	var rows [][]string
	for _, series := range s.Series() {
		rates, losses := []string{series + " (ops/s)"}, []string{"Bystanders that lost their lock"}
		for _, x := range s.Xs() {
			rates = append(rates, number(s.At(series, x, results.Throughput).Median))
			losses = append(losses, exact(s.At(series, x, results.LostLocks).Median))
		}
		rows = append(rows, rates, losses)
	}
	return table(rows, header...)
}

// Revision returns the table that compares two builds.
func (p page) Revision() string {
	s := p.sections["revision"]
	other := s.Series()[1]
	var rows [][]string
	for _, x := range s.Xs() {
		ours, theirs := s.At(results.Holdfast, x, results.Throughput), s.At(other, x, results.Throughput)
		label := "Ops/s, callers: " + exact(x)
		if x == results.PacedRate {
			ours, theirs = s.At(results.Holdfast, x, results.AcquireP95), s.At(other, x, results.AcquireP95)
			label = "Acquire P95 (ms) at " + exact(x) + " ops/s"
		}
		rows = append(rows, []string{label, withRange(ours), withRange(theirs), number(ours.Median / theirs.Median)})
	}
	return table(rows, "", "`"+s.Commit+"`", "`"+other+"`", "Ratio")
}

func table(rows [][]string, header ...string) string {
	if len(rows) == 0 {
		return notMeasured
	}
	lines := []string{"| " + strings.Join(header, " | ") + " |", strings.Repeat("|---", len(header)) + "|"}
	for _, row := range rows {
		lines = append(lines, "| "+strings.Join(row, " | ")+" |")
	}
	return strings.Join(lines, "\n")
}

// exact formats a number with thousands separators.
func exact(v any) string { return message.NewPrinter(language.English).Sprint(format.Decimal(v)) }

// number formats a measurement with at most three significant digits.
func number(v float64) string {
	if math.IsNaN(v) {
		return "n/a"
	}
	rounded, _ := strconv.ParseFloat(fmt.Sprintf("%.3g", v), 64)
	return exact(rounded)
}

func withRange(s results.Summary) string {
	return fmt.Sprintf("%s (%s to %s)", number(s.Median), number(s.Min), number(s.Max))
}
