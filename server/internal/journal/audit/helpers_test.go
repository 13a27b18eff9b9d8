package audit

import (
	"crypto/ed25519"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/age"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// node is an audit directory on a disk that can fail.
type node struct {
	Config
	t               testing.TB
	full, syncFails atomic.Bool
	stall           atomic.Int64 // duration of a sync
	unsynced        atomic.Bool
}

type faultyFile struct {
	*os.File
	node *node
}

func (f faultyFile) WriteAt(b []byte, offset int64) (int, error) {
	f.node.unsynced.Store(true)
	if f.node.full.Load() {
		n, _ := f.File.WriteAt(b[:len(b)/2], offset)
		return n, syscall.ENOSPC
	}
	return f.File.WriteAt(b, offset)
}

func (f faultyFile) Sync() error {
	time.Sleep(time.Duration(f.node.stall.Load()))
	if f.node.syncFails.Load() {
		return syscall.EIO
	}
	f.node.unsynced.Store(false)
	return nil
}

func newNode(t testing.TB, id string) *node {
	_, key, err := ed25519.GenerateKey(nil)
	check(t, err)
	n := &node{t: t}
	n.Config = Config{
		Dir: t.TempDir(), AgesDir: t.TempDir(), ClusterID: "c", NodeID: id, Key: key, Logger: slog.New(slog.DiscardHandler),
		OnFatal: func(err error) { t.Errorf("fatal error: %v", err) },
		openFile: func(path string) (file, error) {
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			return faultyFile{f, n}, err
		},
	}
	return n
}

// run calls f with the open log.
func (n *node) run(f func(*Log)) {
	n.t.Helper()
	l, err := Open(n.Config)
	check(n.t, err)
	defer func() { check(n.t, l.Close()) }()
	f(l)
}

// pass lets time pass that counts for retention, without the rotations of an open log.
func (n *node) pass(d time.Duration) {
	var files []*age.File
	for _, category := range activity.Categories {
		files = append(files, age.Open(filepath.Join(n.AgesDir, "audit-"+category.String()), n.Logger))
	}
	time.Sleep(d)
	for _, f := range files {
		f.Close()
	}
}

// entry returns the two records of a Raft entry.
func entry(index uint64) []activity.Record {
	r := activity.Record{
		Category: activity.Locks, Time: time.Unix(int64(index), 0), Index: index, Principal: "token:billing",
		Namespace: "default", Locks: []activity.Lock{{Name: fmt.Sprintf("jobs/%d", index), Mode: "X"}},
	}
	acquire, release := r, r
	acquire.Ordinal, acquire.Action, acquire.Result = 1, "lock.acquire", "granted"
	release.Ordinal, release.Action, release.Result = 2, "lock.release", "done"
	return []activity.Record{acquire, release}
}

func appendEntries(l *Log, from, to uint64) {
	for i := from; i <= to; i++ {
		l.Append(i, entry(i))
	}
}

// list returns all pages of a query, oldest record first.
func list(t testing.TB, l *Log, q Query) (records []activity.Record) {
	t.Helper()
	q.Limit = 77
	for more := true; more; more = q.PageToken != "" {
		page, err := l.List(q)
		check(t, err)
		for _, line := range page.Lines {
			var r activity.Record
			check(t, json.Unmarshal(line, &r))
			records = append(records, r)
		}
		q.PageToken = page.NextToken
	}
	slices.Reverse(records)
	return records
}

// wantEntries checks that the log has each record of entries 1 to last exactly once.
func wantEntries(t testing.TB, l *Log, last int) {
	t.Helper()
	records := list(t, l, Query{Category: activity.Locks, Action: "lock"})
	if len(records) != 2*last {
		t.Fatalf("got %d records, want %d", len(records), 2*last)
	}
	for i, r := range records {
		if r.Index != uint64(i/2+1) || r.Ordinal != uint32(i%2+1) {
			t.Fatalf("record %d is %+v", i, r)
		}
	}
}

// files returns the paths of the lock records.
func (n *node) files() (paths []string) {
	files, err := listFiles(n.Dir, activity.Locks)
	check(n.t, err)
	for _, seq := range files {
		paths = append(paths, filePath(n.Dir, activity.Locks, seq))
	}
	return paths
}

func readLines(t testing.TB, path string) []string {
	data, err := os.ReadFile(path)
	check(t, err)
	return slices.Collect(strings.Lines(string(data)))
}

func writeLines(t testing.TB, path string, lines ...string) {
	check(t, os.WriteFile(path, []byte(strings.Join(lines, "")), 0o600))
}

// rechain recomputes the sequence numbers and hashes, as an attacker would.
func rechain(lines []string, fix func(*Checkpoint, link)) []string {
	first, _ := parseLine([]byte(lines[0]))
	end := first.checkpoint.link()
	for i, raw := range lines {
		l, _ := parseLine([]byte(raw))
		if l.checkpoint != nil && fix != nil {
			fix(l.checkpoint, end)
			l.members = []byte(checkpointPrefix + l.checkpoint.String())
		}
		lines[i] = string(end.appendLine(nil, l.members))
	}
	return lines
}

func resign(key ed25519.PrivateKey) func(*Checkpoint, link) {
	return func(c *Checkpoint, end link) {
		c.Seq, c.Hash, c.Key = end.seq, string(end.hash[:]), (&Config{Key: key}).publicKey()
		c.Signature = ed25519.Sign(key, c.message())
	}
}

func verify(t testing.TB, exported []Checkpoint, nodes ...*node) *Report {
	t.Helper()
	trust, dirs := Trust{Checkpoints: exported}, []string{}
	for _, n := range nodes {
		trust.Keys, dirs = append(trust.Keys, n.publicKey()), append(dirs, n.Dir)
	}
	report, err := Verify(dirs, trust)
	check(t, err)
	return report
}

func wantIntact(t testing.TB, r *Report) {
	t.Helper()
	if len(r.Problems)+len(r.Missing) > 0 {
		t.Fatalf("got problems %v and missing entries %v, want none", r.Problems, r.Missing)
	}
}

func wantProblem(t testing.TB, r *Report, text string) {
	t.Helper()
	if len(r.Problems) != 1 || !strings.Contains(r.Problems[0].String(), text) {
		t.Errorf("got problems %v, want one with %q", r.Problems, text)
	}
}
