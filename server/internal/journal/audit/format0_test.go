package audit

import (
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
)

// toFormat0 rewrites a node's files as commit 9e9b5447 would have written them, with edit applied to each record.
func (n *node) toFormat0(edit *strings.Replacer) {
	byCategory := map[string][]string{}
	for _, entry := range mustReadDir(n.t, n.Dir) {
		category, _, _ := strings.Cut(entry.Name(), "-")
		byCategory[category] = append(byCategory[category], n.Dir+"/"+entry.Name())
	}
	for _, paths := range byCategory {
		var lines []string
		var counts []int
		for _, path := range paths {
			more := readLines(n.t, path)
			lines, counts = append(lines, more...), append(counts, len(more))
		}
		for i := range lines {
			lines[i] = edit.Replace(lines[i])
		}
		lines = rechain(lines, func(c *Checkpoint, end link) {
			c.File, c.Usage = 0, nil
			resign(n.Key)(c, end)
		})
		for i, path := range paths {
			writeLines(n.t, path, lines[:counts[i]]...)
			lines = lines[counts[i]:]
		}
	}
}

func mustReadDir(t testing.TB, dir string) []os.DirEntry {
	entries, err := os.ReadDir(dir)
	check(t, err)
	return entries
}

func appendSynced(l *Log, from, to uint64) {
	for i := from; i <= to; i++ {
		appendEntries(l, i, i)
		_ = l.Sync() // Verify reports missing entries
	}
}

// HF-10.20: files of format 0 are continued, and expire without being called damaged.
func TestFormat0IsContinuedAndExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "n1")
		n.MaxBytes = 128 << 10
		n.run(func(l *Log) { appendSynced(l, 1, 40) })
		old := n.files()
		if len(old) < 2 {
			t.Fatalf("got the files %v, want a closed one", old)
		}
		n.toFormat0(strings.NewReplacer())
		wantIntact(t, verify(t, nil, n))
		n.run(func(l *Log) {
			appendSynced(l, 41, 50)
			wantEntries(t, l, 50)
		})
		wantIntact(t, verify(t, nil, n))
		for next := uint64(51); slices.Contains(n.files(), old[len(old)-1]); next += 10 {
			n.run(func(l *Log) { appendSynced(l, next, next+9) })
			for _, path := range n.files() {
				if text := strings.Join(readLines(t, path), ""); strings.Contains(text, actionDamage) || next > 1000 {
					t.Fatalf("after entry %d, %s has:\n%s", next+9, path, text)
				}
			}
		}
		wantIntact(t, verify(t, nil, n))
	})
}

// HF-10.20: nodes are compared within a format, and the report says what that leaves out.
func TestFormatsAreComparedSeparately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, c := newNode(t, "a"), newNode(t, "b"), newNode(t, "c")
		for _, n := range []*node{a, b, c} {
			n.run(func(l *Log) { appendEntries(l, 1, 3) })
		}
		a.toFormat0(strings.NewReplacer("granted", "GRANTED"))
		report := verify(t, nil, a, b)
		wantIntact(t, report)
		if !slices.ContainsFunc(report.Unproven, func(s string) bool { return strings.Contains(s, "entries 1-3 of the locks log") }) {
			t.Errorf("the report does not name the entries that were not compared: %q", report.Unproven)
		}
		c.toFormat0(strings.NewReplacer())
		wantProblem(t, verify(t, nil, a, b, c), "disagree about entry 1")
	})
}
