package main

import (
	"bufio"
	"fmt"
	"os"
	"regexp"
	"slices"

	"github.com/holdfast-dev/holdfast/conformance"
	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
)

var (
	clauseLine       = regexp.MustCompile(`^- \*{0,2}(\d+\.\d+[a-z]?)\*{0,2} `)
	requiredSections = regexp.MustCompile(`^(2|3|4|5|6|7|8|10|11)\.`)
	// No case can replace the files of a node. The server's own tests cite these clauses, which `make clauses` checks.
	storageClauses = []string{"6.6", "10.11", "10.12", "10.13", "10.20"}
)

// checkClauses compares the cases and transcripts with the semantics document at path. It prints every citation of
// an unknown clause and every uncited clause of sections 2 to 8, 10 and 11, and reports whether
// there were none.
func checkClauses(path string) (ok bool, err error) {
	f, err := os.Open(path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	var all []string
	for lines := bufio.NewScanner(f); lines.Scan(); {
		if m := clauseLine.FindStringSubmatch(lines.Text()); m != nil {
			all = append(all, m[1])
		}
	}
	cases, err := scenario.Load(conformance.Cases())
	if err != nil {
		return false, err
	}
	transcripts, err := scenario.Load(conformance.Transcripts())
	if err != nil {
		return false, err
	}
	cited := map[string]bool{}
	ok = true
	for _, c := range append(cases, transcripts...) {
		for _, clause := range c.Clauses {
			cited[clause] = true
			if !slices.Contains(all, clause[len("HF-"):]) {
				fmt.Printf("%s:%d: unknown clause %s\n", c.File, c.Line, clause)
				ok = false
			}
		}
	}
	for _, clause := range all {
		if requiredSections.MatchString(clause) && !slices.Contains(storageClauses, clause) && !cited["HF-"+clause] {
			fmt.Printf("HF-%s is not cited by any case or transcript\n", clause)
			ok = false
		}
	}
	return ok, nil
}
