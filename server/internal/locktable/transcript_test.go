package locktable_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/invariant"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

var update = flag.Bool("update", false, "rewrite the outputs in testdata; review the difference")

// TestTranscripts runs testdata/*.txt. Their language is described in testdata/README.md.
func TestTranscripts(t *testing.T) { runTranscripts(t, &directMode{}) }

// HF-6.2, HF-10.5: the output is the same if the table is restored from a snapshot after every
// entry.
func TestTranscriptsThroughSnapshots(t *testing.T) {
	if *update {
		return // TestTranscripts writes them
	}
	runTranscripts(t, &snapshotMode{})
}

func runTranscripts(t *testing.T, mode runMode) {
	paths, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no transcripts in testdata: %v", err)
	}
	for _, path := range paths {
		name := strings.TrimSuffix(filepath.Base(path), ".txt")
		t.Run(name, func(t *testing.T) {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			var rewritten strings.Builder
			for _, c := range splitCases(string(text)) {
				t.Run(c.name(), func(t *testing.T) { c.run(t, path, mode, &rewritten) })
			}
			if *update && !t.Failed() && rewritten.String() != string(text) {
				if err := os.WriteFile(path, []byte(rewritten.String()), 0o644); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// transcript is one test case. It starts with a "# HF-x.y title" line and runs on a new table.
type transcript struct {
	line  int // line number of the title
	lines []string
}

var header = regexp.MustCompile(`^# HF-\d+(\.\d+[a-z]?)?\b`)

func splitCases(text string) []transcript {
	var all []transcript
	for at, line := range strings.Split(strings.TrimRight(text, "\n"), "\n") {
		if header.MatchString(line) || len(all) == 0 {
			all = append(all, transcript{line: at + 1})
		}
		last := &all[len(all)-1]
		last.lines = append(last.lines, line)
	}
	return all
}

func (c transcript) name() string { return strings.TrimPrefix(c.lines[0], "# ") }

// run compares the actual and expected output, and appends the case with its actual output to
// rewritten.
func (c transcript) run(t *testing.T, path string, mode runMode, rewritten *strings.Builder) {
	s := newScript(mode)
	var input []string
	for at := 0; at < len(c.lines); at++ {
		line := c.lines[at]
		rewritten.WriteString(line + "\n")
		switch {
		case line == "----":
			var want []string
			for at+1 < len(c.lines) && c.lines[at+1] != "" {
				at++
				want = append(want, c.lines[at])
			}
			where := fmt.Sprintf("%s:%d", path, c.line+at-len(want))
			got, err := s.block(input)
			if err != nil {
				t.Fatalf("%s: %v", where, err)
			}
			input = nil
			for _, line := range got {
				rewritten.WriteString(line + "\n")
			}
			if g, w := strings.Join(got, "\n"), strings.Join(want, "\n"); g != w && !*update {
				t.Errorf("%s:\ngot:\n%s\nwant:\n%s", where, g, w)
			}
		case line != "" && !strings.HasPrefix(line, "#"):
			input = append(input, line)
		}
	}
	if len(input) > 0 {
		t.Fatalf("%s: %q has no output; end it with ----", path, input)
	}
}

// runMode creates a script's tables, and checks or replaces the table after each entry.
type runMode interface {
	make(lockcmd.Tuning) locktable.Table
	afterEntry(locktable.Table) (locktable.Table, error)
}

type directMode struct{}

func (*directMode) make(tuning lockcmd.Tuning) locktable.Table {
	return locktable.NewWithTuning(tuning)
}

func (*directMode) afterEntry(t locktable.Table) (locktable.Table, error) {
	return t, invariant.Check(t)
}
