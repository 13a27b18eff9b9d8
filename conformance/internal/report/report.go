// Package report writes the results of a run as JUnit XML, JSON and HTML.
package report

import (
	_ "embed"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"html/template"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/conformance/internal/suite"
)

// Write writes junit.xml, results.json and index.html into a directory.
func Write(dir string, r *suite.Report) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	results, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	junit, err := xml.MarshalIndent(junitOf(r), "", " ")
	if err != nil {
		return err
	}
	var html strings.Builder
	if err := page.Execute(&html, pageOf(r)); err != nil {
		return err
	}
	for name, text := range map[string]string{"results.json": string(results) + "\n",
		"junit.xml": xml.Header + string(junit) + "\n", "index.html": html.String()} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

type testsuites struct {
	XMLName  xml.Name    `xml:"testsuites"`
	Tests    int         `xml:"tests,attr"`
	Failures int         `xml:"failures,attr"`
	Suites   []testsuite `xml:"testsuite"`
}

type testsuite struct {
	Name     string     `xml:"name,attr"`
	Tests    int        `xml:"tests,attr"`
	Failures int        `xml:"failures,attr"`
	Skipped  int        `xml:"skipped,attr"`
	Cases    []testcase `xml:"testcase"`
}

type testcase struct {
	Class   string   `xml:"classname,attr"`
	Name    string   `xml:"name,attr"`
	Time    string   `xml:"time,attr"`
	Failure *failure `xml:"failure,omitempty"`
	Skipped *skipped `xml:"skipped,omitempty"`
}

type failure struct {
	Message string `xml:"message,attr"`
	Text    string `xml:",chardata"`
}

type skipped struct {
	Message string `xml:"message,attr"`
}

func junitOf(r *suite.Report) testsuites {
	all := testsuites{Tests: len(r.Runs), Failures: r.Count(suite.Failed)}
	for _, area := range areas(r) {
		s := testsuite{Name: area}
		for _, run := range r.Runs {
			if run.Area != area {
				continue
			}
			c := testcase{Class: "conformance." + area, Time: fmt.Sprintf("%.3f", run.Took),
				Name: fmt.Sprintf("%s [%s nodes=%d]", run.Name, strings.Join(run.Actors, " "), run.Nodes)}
			switch run.Status {
			case suite.Failed:
				s.Failures++
				first, _, _ := strings.Cut(run.Failure, "\n")
				c.Failure = &failure{Message: first, Text: strings.Join(slices.Concat([]string{run.Failure, ""},
					run.Steps, []string{""}, run.Wire), "\n")}
			case suite.KnownFailed, suite.Unsupported:
				s.Skipped++
				c.Skipped = &skipped{Message: string(run.Status)}
			}
			s.Tests++
			s.Cases = append(s.Cases, c)
		}
		all.Suites = append(all.Suites, s)
	}
	return all
}

func areas(r *suite.Report) []string {
	var names []string
	for _, run := range r.Runs {
		if !slices.Contains(names, run.Area) {
			names = append(names, run.Area)
		}
	}
	slices.Sort(names)
	return names
}

//go:embed page.html.tmpl
var pageText string

var page = template.Must(template.New("page").Parse(pageText))

type pageData struct {
	*suite.Report
	Passed, Failed, Known, Unsupported int
	Areas                              []areaData
	Failures                           []*suite.CaseRun
}

type areaData struct {
	Name  string
	Cells []cell // totals for the area
	Cases []caseData
}

type caseData struct {
	Name    string
	Clauses string
	Cells   []cell
}

// cell summarizes the runs of a case with one SDK.
type cell struct {
	Class string
	Text  string
}

func pageOf(r *suite.Report) pageData {
	d := pageData{Report: r, Passed: r.Count(suite.Passed), Failed: r.Count(suite.Failed),
		Known: r.Count(suite.KnownFailed), Unsupported: r.Count(suite.Unsupported)}
	for _, run := range r.Runs {
		if run.Status == suite.Failed || run.Status == suite.KnownFailed {
			d.Failures = append(d.Failures, run)
		}
	}
	for _, area := range areas(r) {
		a := areaData{Name: area}
		var ids []string
		for _, run := range r.Runs {
			if run.Area != area || slices.Contains(ids, run.ID) {
				continue
			}
			ids = append(ids, run.ID)
			c := caseData{Name: run.Name, Clauses: strings.Join(run.Clauses, " ")}
			for _, sdk := range r.SDKs {
				c.Cells = append(c.Cells, cellOf(r, sdk, func(o *suite.CaseRun) bool { return o.ID == run.ID }))
			}
			a.Cases = append(a.Cases, c)
		}
		for _, sdk := range r.SDKs {
			a.Cells = append(a.Cells, cellOf(r, sdk, func(o *suite.CaseRun) bool { return o.Area == area }))
		}
		d.Areas = append(d.Areas, a)
	}
	return d
}

func cellOf(r *suite.Report, sdk string, include func(*suite.CaseRun) bool) cell {
	passed, failed, known := 0, 0, 0
	for _, run := range r.Runs {
		if !include(run) || !run.Uses(sdk) {
			continue
		}
		switch run.Status {
		case suite.Passed:
			passed++
		case suite.Failed:
			failed++
		case suite.KnownFailed:
			known++
		}
	}
	switch {
	case failed > 0:
		return cell{"failed", fmt.Sprintf("%d of %d", passed, passed+failed+known)}
	case known > 0:
		return cell{"known", fmt.Sprintf("%d of %d", passed, passed+known)}
	case passed > 0:
		return cell{"passed", fmt.Sprint(passed)}
	}
	return cell{"none", ""}
}
