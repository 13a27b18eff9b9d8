package audit

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
)

// contents maps the paths below a directory to the files' contents. Listing and log shippers read
// nothing else, so their output changes only if it does.
type contents map[string]string

func readContents(t *testing.T, dir string) contents {
	c := contents{}
	check(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() {
			c[name] = strings.Join(readLines(t, filepath.Join(dir, name)), "")
		}
		return err
	}))
	return c
}

// change turns a directory with the contents from into one with the contents to.
func (from contents) change(t *testing.T, dir string, to contents) {
	for name := range from {
		if _, ok := to[name]; !ok {
			check(t, os.Remove(filepath.Join(dir, name)))
			if sub := filepath.Dir(name); sub != "." {
				check(t, os.Remove(filepath.Join(dir, sub)))
			}
		}
	}
	for name, text := range to {
		if old, ok := from[name]; !ok || old != text {
			check(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
			writeLines(t, filepath.Join(dir, name), text)
		}
	}
}

// rehash recomputes the hashes of lines without checking their form, as an attacker would.
func rehash(lines []string) []string {
	first, _ := parseLine([]byte(lines[0]))
	if first.checkpoint == nil {
		return lines
	}
	end, lines := first.checkpoint.link(), slices.Clone(lines)
	for i, raw := range lines {
		if at := strings.LastIndex(raw, hashPrefix); at >= 0 && len(raw) >= at+trailerLen {
			end = end.next([]byte(raw[:at]))
			lines[i] = raw[:at] + hashPrefix + string(end.hash[:]) + raw[at+len(hashPrefix)+hashLen:]
		}
	}
	return lines
}

const forgedLine = `{"seq":2,"principal":"token:billing","action":"lock.release"}` + "\n"

func replacing(old, replacement string) func(string) string {
	return func(line string) string { return strings.Replace(line, old, replacement, 1) }
}

var lineMutations = map[string]func(string) string{
	"removed":          func(string) string { return "" },
	"duplicated":       func(l string) string { return l + l },
	"cut":              func(l string) string { return l[:len(l)/2] },
	"forged successor": func(l string) string { return l + forgedLine },
	"blank successor":  func(l string) string { return l + "\n" },
	"NUL successor":    func(l string) string { return l + "\x00" },
	"byte order mark":  func(l string) string { return "\ufeff" + l },
	"no newline":       replacing("\n", ""),
	"CRLF":             replacing("\n", "\r\n"),
	"trailing space":   replacing("\n", " \n"),
	"trailing member":  replacing("}\n", `,"action":"forged"}`+"\n"),
	"inner space":      replacing(",", ", "),
	"leading zero":     replacing(`"seq":`, `"seq":0`),
	"plus sign":        replacing(`"seq":`, `"seq":+`),
	"extra member":     func(l string) string { return l[:len(l)-trailerLen] + `,"action":"forged"` + l[len(l)-trailerLen:] },
	"duplicate key":    replacing(`"index":`, `"index":1,"index":`),
	"cased key":        replacing(`"index":`, `"INDEX":`),
	"escaped key":      replacing(`"index":`, `"\u0069ndex":`),
}

// mutations calls try with changes to every file and line. rollback is set if a change leaves an earlier
// state of the chain. removed has a file that retention has deleted.
func mutations(original, removed contents, try func(what string, rollback bool, edit func(contents))) {
	names := slices.Sorted(maps.Keys(original))
	try("restored after retention", false, func(c contents) { maps.Copy(c, removed) })
	for _, added := range []string{
		"forged.jsonl", ".forged.jsonl", "other-0000000000000001.jsonl", "locks-1.jsonl", "locks-0000000000000000.jsonl",
		"locks-0000000000009999.jsonl", "locks-0000000000009999.jsonl.tmp", "locks-0000000000009999.JSONL", "locks.index",
		"archive/locks-0000000000000001.jsonl", "lost+found/forged.jsonl", "forged.jsonl/a",
	} {
		try("added "+added, false, func(c contents) { c[added] = forgedLine })
	}
	for i, name := range names {
		category, digits, _ := strings.Cut(strings.TrimSuffix(name, ".jsonl"), "-")
		seq, _ := strconv.Atoi(digits)
		numbered := func(seq int) string { return fmt.Sprintf("%s-%016d.jsonl", category, seq) }
		last := i == len(names)-1 || !strings.HasPrefix(names[i+1], category)
		try(name+" removed", last, func(c contents) { delete(c, name) })
		try(name+" emptied", false, func(c contents) { c[name] = "" })
		for _, other := range []string{numbered(seq - 1), numbered(seq + 1), name + ".1", "x" + name, "sub/" + name} {
			try(name+" renamed to "+other, false, func(c contents) { c[other] = c[name]; delete(c, name) })
			try(name+" copied to "+other, false, func(c contents) { c[other] = c[name] })
			try("empty file "+other, false, func(c contents) { c[other] = "" })
		}
		for _, other := range names[i+1:] {
			try(name+" swapped with "+other, false, func(c contents) { c[name], c[other] = c[other], c[name] })
			try(name+" joined with "+other, false, func(c contents) { c[name] += c[other]; delete(c, other) })
		}
		lines := slices.Collect(strings.Lines(original[name]))
		for j := range lines {
			where := fmt.Sprintf("%s:%d ", name, j+1)
			before, after := strings.Join(lines[:j], ""), strings.Join(lines[j:], "")
			if j > 0 {
				try(where+"truncated", last, func(c contents) { c[name] = before })
				try(where+"split", false, func(c contents) { c[name], c[numbered(seq+j)] = before, after })
				try(where+"beheaded", false, func(c contents) { c[numbered(seq+j)] = after; delete(c, name) })
				swapped := slices.Replace(slices.Clone(lines), j-1, j+1, lines[j], lines[j-1])
				try(where+"swapped", false, func(c contents) { c[name] = strings.Join(swapped, "") })
			}
			for what, mutate := range lineMutations {
				edited := slices.Replace(slices.Clone(lines), j, j+1, mutate(lines[j]))
				rollback := last && what == "removed" && j == len(lines)-1
				try(where+what, rollback, func(c contents) { c[name] = strings.Join(edited, "") })
				try(where+what+" and rehashed", rollback, func(c contents) { c[name] = strings.Join(rehash(edited), "") })
			}
		}
	}
}

// HF-17.4: verification fails exactly if the contents of the directory have changed. Only the removal of
// the newest lines takes an exported checkpoint to detect.
func TestVerifyDetectsEveryChangeToTheDirectory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "n1")
		n.MaxAge = 8 * time.Hour
		n.run(func(l *Log) { appendEntries(l, 1, 1) })
		removed := readContents(t, n.Dir)
		for i := range uint64(2) {
			n.pass(5 * time.Hour)
			n.run(func(l *Log) { appendEntries(l, i+2, i+2) })
		}
		original := readContents(t, n.Dir)
		maps.DeleteFunc(removed, func(name, _ string) bool { return original[name] != "" })
		if len(removed) == 0 || len(n.files()) != 2 {
			t.Fatalf("got %d removed files and the lock files %v, want some and two", len(removed), n.files())
		}
		var exported []Checkpoint
		for _, category := range activity.Categories {
			files, _ := listFiles(n.Dir, category)
			lines := readLines(t, filePath(n.Dir, category, slices.Max(files)))
			l, _ := parseLine([]byte(lines[len(lines)-1]))
			exported = append(exported, *l.checkpoint)
		}
		// The categories are verified alike, so it is enough to change one.
		others := maps.Clone(original)
		maps.DeleteFunc(others, func(name, _ string) bool { return strings.HasPrefix(name, "locks-") })
		maps.DeleteFunc(original, func(name, _ string) bool { return others[name] != "" })
		current := original
		mutations(original, removed, func(what string, rollback bool, edit func(contents)) {
			next := maps.Clone(original)
			edit(next)
			current.change(t, n.Dir, next)
			current = next
			var trusted []Checkpoint
			if rollback {
				trusted = exported
			}
			if problems, changed := verify(t, trusted, n).Problems, !maps.Equal(next, original); changed != (len(problems) > 0) {
				t.Errorf("%s: the contents changed = %v, but got the problems %v", what, changed, problems)
			}
		})
	})
}

// HF-17.4
func TestVerifyRejectsSpecialFiles(t *testing.T) {
	for name, create := range map[string]func(moved, path string) error{
		"symbolic link": os.Symlink,
		"dangling link": func(_, path string) error { return os.Symlink("absent", path) },
		"directory":     func(_, path string) error { return os.Mkdir(path, 0o700) },
		"pipe":          func(_, path string) error { return syscall.Mkfifo(path, 0o600) },
	} {
		synctest.Test(t, func(t *testing.T) {
			n, _ := twoBatches(t, "n1")
			path, moved := n.files()[0], filepath.Join(t.TempDir(), "moved")
			check(t, os.Rename(path, moved))
			check(t, create(moved, path))
			if problems := verify(t, nil, n).Problems; len(problems) == 0 || problems[0].File != path {
				t.Errorf("%s: got the problems %v, want one about %s", name, problems, path)
			}
		})
	}
}

// HF-17.4
func TestVerifyAcceptsWhatANodeLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old, _ := twoBatches(t, "n1")
		check(t, SetAside(old.Dir, "replaced-for-n2"))
		n := newNode(t, "n2")
		n.Dir = old.Dir
		n.run(func(l *Log) { l.Deny(Denial{Name: "<größe\xff\\ufffd"}) })
		check(t, os.Mkdir(filepath.Join(n.Dir, "lost+found"), 0o700))
		staged := filePath(n.Dir, activity.Locks, 3) + ".tmp"
		writeLines(t, staged, readLines(t, n.files()[0])[0])
		r := verify(t, nil, n)
		wantIntact(t, r)
		if !strings.Contains(strings.Join(r.Unproven, "\n"), "replaced-for-n2") {
			t.Errorf("got %q, want a note about the subdirectory", r.Unproven)
		}
		writeLines(t, staged, "\x00\x00") // after a power loss
		n.run(func(*Log) {})
		wantIntact(t, verify(t, nil, n))
	})
}

// HF-17.4: a stolen key cannot add a record that readers date to a Raft entry, but that the comparison
// with another node skips.
func TestVerifyRejectsAmbiguousRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		honest, _ := twoBatches(t, "n1")
		n, _ := twoBatches(t, "n2")
		path := n.files()[0]
		original := readLines(t, path)
		for _, disguise := range []func(string) string{
			replacing(`,"ordinal"`, `,"INDEX":0,"ordinal"`),
			replacing(`,"ordinal"`, `,"index":0,"ordinal"`),
			replacing(`,"time"`, `,"copy_of":1,"time"`),
		} {
			lines := slices.Insert(slices.Clone(original), 2, disguise(editLine3(slices.Clone(original))[2]))
			writeLines(t, path, rechain(lines, resign(n.Key))...)
			wantProblem(t, verify(t, nil, honest, n), path+":3")
		}
	})
}
