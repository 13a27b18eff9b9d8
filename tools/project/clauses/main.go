// Command clauses checks the test coverage of docs/reference/semantics.md. Every implemented clause
// must be cited by a test, and every clause in sections 1 to 8 by a lock table mutant. It prints
// the violations and exits with status 1 if there are any.
//
//	clauses ROOT
//
// A citation is a clause number, such as HF-4.5, in a Go test file, in a file under a testdata
// directory, in a conformance case or transcript, or in the header of a mutant.
package main

import (
	"bufio"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const (
	semantics = "docs/reference/semantics.md"
	mutants   = "server/test/mutants/locktable"
)

var (
	clause  = regexp.MustCompile(`^- \*{0,2}(\d+\.\d+[a-z]?)\*{0,2} `)
	core    = regexp.MustCompile(`^[1-8]\.`)
	mention = regexp.MustCompile(`HF-(\d+\.\d+[a-z]?)\b`)
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: clauses ROOT")
		os.Exit(2)
	}
	missing, err := check(os.DirFS(os.Args[1]))
	if err != nil {
		fmt.Fprintln(os.Stderr, "clauses:", err)
		os.Exit(2)
	}
	for _, m := range missing {
		fmt.Println(m)
	}
	if len(missing) > 0 {
		os.Exit(1)
	}
}

// check returns one line for each clause without a test or without a mutant.
func check(root fs.FS) ([]string, error) {
	clauses, err := list(root)
	if err != nil {
		return nil, err
	}
	if len(clauses) == 0 {
		return nil, fmt.Errorf("no clause in %s", semantics)
	}
	tests, err := mentions(root, []string{"server", "conformance", "sdk-go"}, isTest)
	if err != nil {
		return nil, err
	}
	mutated, err := mentions(root, []string{mutants}, func(path string) bool {
		return strings.HasSuffix(path, ".mutant")
	})
	if err != nil {
		return nil, err
	}
	var missing []string
	for _, c := range clauses {
		if !tests[c] {
			missing = append(missing, fmt.Sprintf("HF-%s: not cited by any test", c))
		}
		if core.MatchString(c) && !mutated[c] {
			missing = append(missing, fmt.Sprintf("HF-%s: not covered by any mutant", c))
		}
	}
	return missing, nil
}

// list returns the numbers of the implemented clauses in document order.
func list(root fs.FS) ([]string, error) {
	f, err := root.Open(semantics)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var clauses []string
	for lines := bufio.NewScanner(f); lines.Scan(); {
		m := clause.FindStringSubmatch(lines.Text())
		if m == nil {
			continue
		}
		if slices.Contains(clauses, m[1]) {
			return nil, fmt.Errorf("%s has clause %s twice", semantics, m[1])
		}
		clauses = append(clauses, m[1])
	}
	return clauses, nil
}

func isTest(path string) bool {
	path = filepath.ToSlash(path)
	return strings.HasSuffix(path, "_test.go") || strings.HasSuffix(path, ".spec.ts") ||
		strings.Contains(path, "/testdata/") ||
		strings.Contains(path, "conformance/cases/") || strings.Contains(path, "conformance/transcripts/")
}

// mentions returns the clauses cited by the files under dirs that choose accepts. For a mutant,
// only the header counts.
func mentions(root fs.FS, dirs []string, choose func(path string) bool) (map[string]bool, error) {
	found := map[string]bool{}
	for _, dir := range dirs {
		err := fs.WalkDir(root, dir, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() && d.Name() == "node_modules" {
				return fs.SkipDir
			}
			if err != nil || d.IsDir() || !choose(path) {
				return err
			}
			text, err := fs.ReadFile(root, path)
			if err != nil {
				return err
			}
			if strings.HasSuffix(path, ".mutant") {
				header, _, _ := strings.Cut(string(text), "\n\n")
				text = []byte(header)
			}
			for _, m := range mention.FindAllStringSubmatch(string(text), -1) {
				found[m[1]] = true
			}
			return nil
		})
		if err != nil && !os.IsNotExist(err) {
			return nil, err
		}
	}
	return found, nil
}
