package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
)

var mutantGlobs = []string{"server/test/mutants/*/*.mutant", "conformance/mutants/*/*.mutant"}

// The kinds of test.
const (
	goTest          = "Test"
	conformanceCase = "Case"
	transcript      = "Transcript"
)

// A mutant is a deliberate bug together with the test that must detect it.
type mutant struct {
	path   string // relative to the repository root
	name   string // SUITE/NAME
	suite  string // for a conformance mutant, also the name of the SDK's driver
	breaks string
	clause string
	edits  []edit

	// kind is the header that names the test. For goTest, test is a pattern for the package in
	// testDir. Otherwise it is an ID.
	kind, test, testDir string

	// hangs reports that the bug causes an infinite loop, so a timeout counts as detection.
	hangs bool
}

// An edit is a diff hunk without a file name or line numbers.
type edit struct {
	// dir is the directory to search recursively. If it is empty, the edit applies to the same
	// file as the previous edit.
	dir string
	// lines each start with ' ' (context), '-' (remove) or '+' (insert).
	lines []string
}

func load(root string, pattern *regexp.Regexp) ([]mutant, error) {
	var mutants []mutant
	for _, glob := range mutantGlobs {
		paths, err := filepath.Glob(filepath.Join(root, glob))
		if err != nil {
			return nil, err
		}
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}
			m, err := parse(string(text))
			if err != nil {
				return nil, fmt.Errorf("%s: %w", path, err)
			}
			m.path = strings.TrimPrefix(path, root+string(filepath.Separator))
			m.suite = filepath.Base(filepath.Dir(path))
			m.name = m.suite + "/" + strings.TrimSuffix(filepath.Base(path), ".mutant")
			if pattern.MatchString(m.name) {
				mutants = append(mutants, m)
			}
		}
	}
	if len(mutants) == 0 {
		return nil, fmt.Errorf("no mutant matches %q", pattern)
	}
	return mutants, nil
}

func parse(text string) (mutant, error) {
	var m mutant
	header, body, _ := strings.Cut(text, "\n\n")
	for line := range strings.SplitSeq(header, "\n") {
		switch key, value, _ := strings.Cut(line, ": "); key {
		case "Breaks":
			m.breaks = value
		case "Clause":
			m.clause = value
		case goTest, conformanceCase, transcript:
			if m.kind != "" {
				return m, fmt.Errorf("header has both %q and %q", m.kind, key)
			}
			m.kind, m.test = key, value
			if key == goTest {
				m.testDir, m.test, _ = strings.Cut(value, " ")
			}
		case "Hangs":
			m.hangs = value == "yes"
		default:
			return m, fmt.Errorf("unknown header %q", key)
		}
	}
	if m.breaks == "" || m.clause == "" || m.test == "" {
		return m, errors.New(`header requires "Breaks", "Clause", and one of "Test: DIR PATTERN", "Case: ID" and "Transcript: ID"`)
	}
	for line := range strings.SplitSeq(body, "\n") {
		switch {
		case line == "":
		case strings.HasPrefix(line, "@@"):
			m.edits = append(m.edits, edit{dir: strings.TrimSpace(line[2:])})
		case len(m.edits) > 0 && strings.Contains(" -+", line[:1]):
			e := &m.edits[len(m.edits)-1]
			e.lines = append(e.lines, line)
		default:
			return m, fmt.Errorf("unexpected line %q", line)
		}
	}
	if len(m.edits) == 0 || m.edits[0].dir == "" {
		return m, errors.New(`body must start with "@@ DIR"`)
	}
	return m, nil
}
