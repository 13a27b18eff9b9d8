package audit

import (
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
)

// twoBatches writes entries 1 to 4. The file has checkpoints on lines 1, 6, 11 and 12, and the
// exported one is on line 11. It must run in a synctest bubble, where no timer adds a batch.
func twoBatches(t *testing.T, id string) (n *node, exported []Checkpoint) {
	n = newNode(t, id)
	n.run(func(l *Log) {
		appendEntries(l, 1, 2)
		check(t, l.Sync())
		appendEntries(l, 3, 4)
		var err error
		exported, err = l.Checkpoints()
		check(t, err)
	})
	return n, exported
}

func editLine3(lines []string) []string {
	lines[2] = strings.Replace(lines[2], "billing", "reports", 1)
	return lines
}

// HF-17.4
func TestVerifyDetectsTampering(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, exported := twoBatches(t, "n1")
		wantIntact(t, verify(t, exported, n))
		path := n.files()[0]
		original := readLines(t, path)
		fresh := func() []string { return slices.Clone(original) }
		relink := func(c *Checkpoint, end link) { c.Hash = string(end.hash[:]) }
		for want, lines := range map[string][]string{
			":3: hash mismatch":                           editLine3(fresh()),
			":3: found sequence number 4 instead of 3":    slices.Delete(fresh(), 2, 3),
			":2: found sequence number 3 instead of 2":    slices.Replace(fresh(), 1, 3, original[2], original[1]),
			":4: found sequence number 3 instead of 4":    slices.Insert(fresh(), 2, original[2]),
			":1: the file does not start":                 original[1:],
			":1: the line belongs to another file":        original[5:],
			":6: the checkpoint signs different lines":    rechain(editLine3(fresh()), nil),
			":6: invalid signature":                       rechain(editLine3(fresh()), relink),
			":1: the checkpoint is not signed with a tru": rechain(editLine3(fresh()), resign(newNode(t, "other").Key)),
			":11: the checkpoint differs from the export": rechain(editLine3(fresh()), resign(n.Key)),
			":13: the last 1 records are not signed":      rechain(append(fresh(), original[1]), nil),
			":6: the exported checkpoint of":              original[:6],
			": the file is empty":                         nil,
		} {
			writeLines(t, path, lines...)
			wantProblem(t, verify(t, exported, n), path+want)
		}
		check(t, os.Remove(path))
		wantProblem(t, verify(t, exported, n), n.Dir+": there are no locks files")
	})
}

// HF-17.4
func TestVerifyDetectsEveryChangedByte(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "n1")
		n.run(func(l *Log) { l.Append(1, entry(1)[:1]) })
		path := n.files()[0]
		data := []byte(strings.Join(readLines(t, path), ""))
		f, err := os.OpenFile(path, os.O_WRONLY, 0)
		check(t, err)
		defer f.Close()
		for i := range data {
			data[i] ^= 1
			_, err := f.WriteAt(data, 0)
			check(t, err)
			data[i] ^= 1
			var r chainReader
			check(t, r.open(n.Dir, activity.Locks, nil))
			if r.verify(Trust{}) == nil {
				t.Errorf("a change of byte %d was not detected", i)
			}
			r.close()
		}
	})
}

// HF-17.4
func TestVerifyStatesWhatIsUnproven(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, exported := twoBatches(t, "n1")
		bare, err := Verify([]string{n.Dir}, Trust{})
		check(t, err)
		for want, r := range []*Report{verify(t, exported, n), verify(t, nil, n), bare} {
			if len(r.Unproven) != want {
				t.Errorf("got caveats %q, want %d", r.Unproven, want)
			}
		}
		other, _ := twoBatches(t, "n2")
		wantProblem(t, verify(t, exported, other), "no directory has the log of node n1")
	})
}

// HF-17.4: another node exposes changes that were signed with a stolen key.
func TestVerifyComparesNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		honest, _ := twoBatches(t, "n1")
		n, _ := twoBatches(t, "n2")
		wantIntact(t, verify(t, nil, honest, n))
		path := n.files()[0]
		for want, lines := range map[string][]string{
			"disagree about entry 1": editLine3(readLines(t, path)),
			"disagree about entry 2": slices.Delete(readLines(t, path), 4, 5),
			"disagree about entry 4": slices.Delete(readLines(t, path), 8, 10),
		} {
			writeLines(t, path, rechain(lines, resign(n.Key))...)
			wantIntact(t, verify(t, nil, n))
			wantProblem(t, verify(t, nil, honest, n), want)
		}
	})
}

// HF-17.3
func TestGapsAreCoveredByOtherNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withGap := func(id string, from, to uint64) *node {
			n := newNode(t, id)
			n.run(func(l *Log) {
				appendEntries(l, 1, from-1)
				l.Skip(from - 1) // the node's own snapshot
				l.Skip(to)
				appendEntries(l, to+1, 20)
			})
			return n
		}
		a, b, c := withGap("a", 5, 10), withGap("b", 9, 15), withGap("c", 1, 8)
		want := []Missing{{"admin", Range{9, 10}}, {"denials", Range{9, 10}}, {"locks", Range{9, 10}}}
		if r := verify(t, nil, a, b); !slices.Equal(r.Missing, want) || len(r.Problems) > 0 {
			t.Errorf("got missing entries %v and problems %v, want only %v", r.Missing, r.Problems, want)
		}
		wantIntact(t, verify(t, nil, a, b, c))
	})
}

// HF-17.4
func TestEntriesBeforeRecoveryAreNotMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "n1")
		n.run(func(l *Log) {
			l.Skip(10)
			l.Append(11, []activity.Record{{Index: 11, Action: actionRecover}})
			l.Skip(15)
			l.Append(16, []activity.Record{{Index: 16, Action: actionRecover}}) // must not hide the second gap
		})
		r := verify(t, nil, n)
		want := []Missing{{"admin", Range{12, 15}}, {"denials", Range{12, 15}}, {"locks", Range{12, 15}}}
		if !slices.Equal(r.Missing, want) || len(r.Problems) > 0 {
			t.Errorf("got missing entries %v and problems %v, want only %v", r.Missing, r.Problems, want)
		}
		if !strings.Contains(strings.Join(r.Unproven, "\n"), "entries 1-10 precede a recovery") {
			t.Errorf("got %q, want a note about the earlier entries", r.Unproven)
		}
	})
}

// HF-17.5
func TestRetentionBySize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "n1")
		n.MaxBytes = 128 << 10
		var exported []Checkpoint
		n.run(func(l *Log) {
			l.Append(1, []activity.Record{{Index: 1, Action: "policy.set"}})
			exported, _ = l.Checkpoints()
			appendEntries(l, 2, 600)
			if got := list(t, l, Query{Action: "policy"}); len(got) != 1 {
				t.Errorf("got %d administrative records after a flood of lock records, want 1", len(got))
			}
		})
		wantIntact(t, verify(t, exported, n))
		files, size := n.files(), 0
		for _, path := range files {
			size += len(strings.Join(readLines(t, path), ""))
		}
		if size < 80<<10 || size > 144<<10 {
			t.Errorf("got %d bytes, want about %d", size, n.MaxBytes)
		}

		middle := readLines(t, files[2])
		check(t, os.Remove(files[2]))
		wantProblem(t, verify(t, nil, n), files[3]+":1: found sequence number")
		writeLines(t, files[2], middle...)

		check(t, os.Remove(files[0]))
		n.MaxBytes *= 2
		n.run(func(*Log) {}) // a restart must not legitimize the removal
		wantProblem(t, verify(t, nil, n), "not by retention")
	})
}

// HF-17.5
func TestRetentionByAge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "n1")
		n.MaxAge = time.Hour
		n.run(func(l *Log) {
			appendEntries(l, 1, 1)
			time.Sleep(10 * time.Minute)
			check(t, os.Chtimes(n.files()[0], time.Unix(1, 0), time.Unix(1, 0)))
			time.Sleep(49 * time.Minute)
			wantEntries(t, l, 1)
			time.Sleep(16 * time.Minute)
			wantEntries(t, l, 0)
		})
		wantIntact(t, verify(t, nil, n))
	})
}
