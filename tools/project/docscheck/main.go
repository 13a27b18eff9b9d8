// Command docscheck reports broken references in documents and source files:
//
//   - Markdown links to missing files or headings,
//   - code snippets that differ from their source,
//   - references to make targets, Go tests and clauses (HF-4.5) that do not exist,
//   - clauses without an anchor, and citations in the guides that do not link to their clause,
//   - documents that are missing from docs/README.md, which defines the site's navigation,
//   - a README longer than 150 lines.
//
// Usage:
//
//	docscheck ROOT FILE...
//
// A snippet is a code block preceded by a comment such as "<!-- from examples/quickstart/go/main.go
// -->". Its lines must appear consecutively in that file, ignoring indentation and blank lines.
package main

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
)

const (
	maxReadmeLines = 150
	semantics      = "docs/reference/semantics.md"
)

var (
	link     = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading  = regexp.MustCompile(`^#{1,6} +(.+?) *$`)
	notWord  = regexp.MustCompile(`[^\p{L}\p{N}_ -]`)
	from     = regexp.MustCompile(`^<!-- from (\S+) -->$`)
	makeCall = regexp.MustCompile("(?:^|`)make ([a-z][a-z0-9-]*)")
	target   = regexp.MustCompile(`^([a-z][a-z0-9-]*):`)
	testDecl = regexp.MustCompile(`^func ((?:Test|Fuzz|Benchmark)\w+)`)
	testName = regexp.MustCompile(`(?:^|[^\w.])((?:Test|Fuzz|Benchmark)[A-Z]\w+)`)
	mention  = regexp.MustCompile(`\bHF-(\d+(?:\.\d+[a-z]?)?)\b`)
	clause   = regexp.MustCompile(`^(?:- |## )\*{0,2}(\d+(?:\.\d+[a-z]?)?)\*{0,2}[ .]`)
	// citation matches a clause number, and the target if the number is the text of a link.
	citation = regexp.MustCompile(`\bHF-(\d+\.\d+[a-z]?)\b(?:\]\(([^)\s]+)\))?`)
	// guide matches the documents whose citations must be links.
	guide = regexp.MustCompile(`^docs/(guides/.+|[^/]+|reference/glossary)\.md$`)
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: docscheck ROOT FILE...")
		os.Exit(2)
	}
	problems, err := check(os.DirFS(os.Args[1]), os.Args[2:])
	if err != nil {
		fmt.Fprintln(os.Stderr, "docscheck:", err)
		os.Exit(2)
	}
	for _, f := range problems {
		fmt.Println(f)
	}
	if len(problems) > 0 {
		os.Exit(1)
	}
}

type checker struct {
	root     fs.FS
	targets  map[string]bool // make targets
	tests    map[string]bool // Go tests, fuzz tests and benchmarks
	clauses  map[string]bool
	problems []string
}

func check(root fs.FS, files []string) ([]string, error) {
	c := &checker{root: root, targets: map[string]bool{}, tests: map[string]bool{}, clauses: map[string]bool{}}
	err := c.collect(c.clauses, semantics, clause)
	for _, name := range files {
		if isMakefile(name) {
			err = errors.Join(err, c.collect(c.targets, name, target))
		} else if strings.HasSuffix(name, "_test.go") {
			err = errors.Join(err, c.collect(c.tests, name, testDecl))
		}
	}
	if err != nil {
		return nil, err
	}
	for _, name := range files {
		text, err := fs.ReadFile(root, name)
		if err != nil {
			return nil, err
		}
		lines := strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
		c.checkClauses(name, lines)
		if isMakefile(name) || strings.HasSuffix(name, ".md") {
			c.checkTestNames(name, lines)
		}
		if !strings.HasSuffix(name, ".md") {
			continue
		}
		c.checkTargets(name, lines)
		c.checkLinks(name, lines)
		c.checkListed(name)
		if name == semantics {
			c.checkClauseAnchors(lines)
		}
		if guide.MatchString(name) {
			c.checkCitations(name, lines)
		}
		if err := c.checkSnippets(name, lines); err != nil {
			return nil, err
		}
		if name == "README.md" && len(lines) > maxReadmeLines {
			c.report(name, maxReadmeLines, "%d lines exceed the limit of %d", len(lines), maxReadmeLines)
		}
	}
	return c.problems, nil
}

func (c *checker) report(name string, line int, format string, args ...any) {
	c.problems = append(c.problems, fmt.Sprintf("%s:%d: %s", name, line+1, fmt.Sprintf(format, args...)))
}

func isMakefile(name string) bool { return name == "Makefile" || strings.HasSuffix(name, ".mk") }

// collect adds to set the first submatch of pattern on each line of the named file.
func (c *checker) collect(set map[string]bool, name string, pattern *regexp.Regexp) error {
	text, err := fs.ReadFile(c.root, name)
	for line := range strings.Lines(string(text)) {
		if m := pattern.FindStringSubmatch(line); m != nil {
			set[m[1]] = true
		}
	}
	return err
}

// checkTestNames matters most for makefiles, because `go test -run` succeeds if nothing matches.
// Like -run, it accepts a prefix of a test's name.
func (c *checker) checkTestNames(name string, lines []string) {
	tests := slices.Collect(maps.Keys(c.tests))
	for i, line := range lines {
		for _, m := range testName.FindAllStringSubmatch(line, -1) {
			prefix := m[1]
			if !slices.ContainsFunc(tests, func(test string) bool { return strings.HasPrefix(test, prefix) }) {
				c.report(name, i, "unknown Go test %s", prefix)
			}
		}
	}
}

func (c *checker) checkClauses(name string, lines []string) {
	for i, line := range lines {
		for _, m := range mention.FindAllStringSubmatch(line, -1) {
			if !c.clauses[m[1]] {
				c.report(name, i, "unknown clause HF-%s", m[1])
			}
		}
	}
}

// checkClauseAnchors requires an explicit anchor on each clause, because clauses are list items and
// only headings get one automatically.
func (c *checker) checkClauseAnchors(lines []string) {
	for i, line := range lines {
		m := clause.FindStringSubmatch(line)
		if m == nil || heading.MatchString(line) {
			continue
		}
		if tag := anchorTag("hf-" + m[1]); !strings.Contains(line, tag) {
			c.report(semantics, i, "clause %s needs the anchor %s", m[1], tag)
		}
	}
}

func (c *checker) checkCitations(name string, lines []string) {
	for i, line := range lines {
		for _, m := range citation.FindAllStringSubmatch(line, -1) {
			want := semantics + "#hf-" + m[1]
			if path.Join(path.Dir(name), m[2]) != want {
				c.report(name, i, "HF-%s must be a link to %s", m[1], want)
			}
		}
	}
}

func (c *checker) checkTargets(name string, lines []string) {
	inBlock := false
	for i, line := range lines {
		if strings.HasPrefix(line, "```") {
			inBlock = !inBlock
		}
		for _, m := range makeCall.FindAllStringSubmatch(line, -1) {
			if (inBlock || strings.Contains(line, "`make ")) && !c.targets[m[1]] {
				c.report(name, i, "unknown make target %q", m[1])
			}
		}
	}
}

func (c *checker) checkLinks(name string, lines []string) {
	inBlock := false
	for i, line := range lines {
		if strings.HasPrefix(strings.TrimSpace(line), "```") {
			inBlock = !inBlock
		}
		if inBlock {
			continue
		}
		for _, m := range link.FindAllStringSubmatch(line, -1) {
			if strings.Contains(m[1], "://") || strings.HasPrefix(m[1], "mailto:") {
				continue
			}
			file, anchor, _ := strings.Cut(m[1], "#")
			page := name
			if file != "" {
				page = path.Join(path.Dir(name), file)
			}
			if _, err := fs.Stat(c.root, page); err != nil {
				c.report(name, i, "broken link: %s", m[1])
			} else if anchor != "" && !c.hasAnchor(page, anchor) {
				c.report(name, i, "unknown heading: %s", m[1])
			}
		}
	}
}

func (c *checker) checkListed(name string) {
	page, inDocs := strings.CutPrefix(name, "docs/")
	if !inDocs || page == "README.md" {
		return
	}
	if index, err := fs.ReadFile(c.root, "docs/README.md"); err != nil || !strings.Contains(string(index), "]("+page+")") {
		c.report(name, 0, "not listed in docs/README.md")
	}
}

func (c *checker) hasAnchor(page, anchor string) bool {
	text, err := fs.ReadFile(c.root, page)
	if err != nil {
		return false
	}
	for line := range strings.Lines(string(text)) {
		if m := heading.FindStringSubmatch(strings.TrimSpace(line)); m != nil && slug(m[1]) == anchor {
			return true
		}
	}
	return strings.Contains(string(text), anchorTag(anchor))
}

func anchorTag(id string) string { return `<a id="` + id + `"></a>` }

// slug returns the anchor that GitHub generates for a heading.
func slug(heading string) string {
	return strings.ReplaceAll(notWord.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
}

func (c *checker) checkSnippets(name string, lines []string) error {
	for i, line := range lines {
		m := from.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		source, err := fs.ReadFile(c.root, m[1])
		if err != nil {
			c.report(name, i, "snippet source not found: %s", m[1])
			continue
		}
		var block []string
		for _, l := range lines[min(i+2, len(lines)):] {
			if strings.HasPrefix(l, "```") {
				break
			}
			block = append(block, l)
		}
		if len(block) == 0 || !strings.Contains(normalize(strings.Split(string(source), "\n")), normalize(block)) {
			c.report(name, i, "snippet differs from %s", m[1])
		}
	}
	return nil
}

// normalize removes indentation and empty lines.
func normalize(lines []string) string {
	var b strings.Builder
	b.WriteByte('\n')
	for _, l := range lines {
		l = strings.TrimSpace(l)
		if l != "" {
			b.WriteString(l)
			b.WriteByte('\n')
		}
	}
	return b.String()
}
