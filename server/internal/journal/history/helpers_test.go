package history

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

const (
	namespace = "default"
	day       = 86_400_000
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// node is a lock table with its history. Entry n is appended at second n.
type node struct {
	*Log
	t       testing.TB
	table   locktable.Table
	entries [][]lockcmd.Command
	epoch   time.Time
	skew    time.Duration // of the leader's clock
	absent  bool          // the history does not see the entries
	stalled bool          // apply does not wait for the writer
}

func newNode(t testing.TB, options ...func(*Config)) *node {
	config := Config{
		Dir: filepath.Join(t.TempDir(), "history"), NodeID: "n1", Cipher: encryption.None, MaxBytes: 1 << 30, MaxAge: 48 * time.Hour,
		Logger: slog.New(slog.DiscardHandler), blockBytes: 300, spareSpace: func(string) (int64, error) { return 0, nil },
	}
	config.AgesFile = config.Dir + ".ages"
	for _, set := range options {
		set(&config)
	}
	n := &node{Log: Open(config), t: t, table: newTable(), epoch: time.Now().Add(-24 * time.Hour).Truncate(time.Second)}
	t.Cleanup(n.shutDown)
	n.apply(&lockcmd.Bootstrap{ClusterID: "c", SessionKey: 7})
	return n
}

func (n *node) shutDown() {
	n.Close()
	<-n.stopped
}

func (n *node) time(second float64) *time.Time {
	return new(n.epoch.Add(time.Duration(second * float64(time.Second))))
}

// apply applies an entry and returns the result of its first command.
func (n *node) apply(commands ...lockcmd.Command) (first lockcmd.Result) {
	n.entries = append(n.entries, commands)
	index := len(n.entries)
	effects := n.table.Apply(lockcmd.Batch{Index: uint64(index), Stamp: int64(index) * 1000, Version: n.table.SemanticsVersion(), Commands: commands})
	if !n.absent {
		n.Applied(&journal.Entry{Appended: n.time(float64(index)).Add(n.skew), Commands: commands, Effects: effects})
	}
	if !n.stalled {
		n.writeQueue()
	}
	if len(commands) > 0 {
		first = effects.Results[0]
	}
	return first
}

// restart reopens the history, and replays the entries that follow a snapshot.
func (n *node) restart(snapshot int) {
	n.shutDown()
	entries := n.entries
	n.Log, n.table, n.entries = Open(n.config), newTable(), nil
	replay := func(entries [][]lockcmd.Command) {
		for _, commands := range entries {
			n.apply(commands...)
		}
	}
	if snapshot > 0 {
		n.miss(func() { replay(entries[:snapshot]) })
	}
	replay(entries[snapshot:])
}

// miss replaces the entries that f applies with a snapshot.
func (n *node) miss(f func()) {
	n.absent = true
	f()
	n.absent = false
	n.Restored(journal.Snapshot{Index: n.table.Index(), Time: n.table.Time()})
}

func (n *node) session(metadata string) lockcmd.Caller {
	return lockcmd.Caller{Session: n.apply(&lockcmd.OpenSession{Namespace: namespace, TTL: day, Metadata: metadata}).Session}
}

func acquire(caller lockcmd.Caller, mode lockcmd.Mode, names ...string) *lockcmd.Acquire {
	c := &lockcmd.Acquire{Caller: caller, WaitLimit: day}
	for _, name := range names {
		c.Claims = append(c.Claims, lockcmd.Claim{Name: name, Mode: mode})
	}
	return c
}

func (n *node) acquire(caller lockcmd.Caller, mode lockcmd.Mode, names ...string) lockcmd.GrantID {
	return n.apply(acquire(caller, mode, names...)).Grant.ID
}

func (n *node) release(caller lockcmd.Caller, grant lockcmd.GrantID) {
	n.apply(&lockcmd.Release{Caller: caller, Grant: grant})
}

func (n *node) cycle(caller lockcmd.Caller, name string, times int) {
	for range times {
		n.release(caller, n.acquire(caller, lockcmd.X, name))
	}
}

func (n *node) page(q Query) Page {
	if q.Namespace == "" {
		q.Namespace = namespace
	}
	if q.Limit == 0 {
		q.Limit = 1000
	}
	page, err := n.Search(n.t.Context(), &q, q.Live(n.table))
	check(n.t, err)
	return page
}

// all returns the last page, with the intervals of all pages.
func (n *node) all(q Query) Page {
	var intervals []*Interval
	for {
		page := n.page(q)
		intervals = append(intervals, page.Intervals...)
		q.After = page.Next
		if q.After == (Cursor{}) {
			page.Intervals = intervals
			return page
		}
	}
}

func (n *node) instant(name string, second float64) Query {
	return Query{Name: name, Since: n.time(second), Until: n.time(second)}
}

func (n *node) span(start, end time.Time) string {
	var seconds [2]string
	for i, t := range []time.Time{start, end} {
		if !t.IsZero() {
			seconds[i] = fmt.Sprint(t.Sub(n.epoch).Seconds())
		}
	}
	return seconds[0] + "-" + seconds[1]
}

// describe returns a line for each interval, oldest first, and for each gap.
func (n *node) describe(p Page) (lines []string) {
	for _, in := range slices.Backward(p.Intervals) {
		span, verb := n.span(in.Start, in.End), "holds"
		if in.StartEstimated {
			span = "~" + span
		}
		if in.IsWait() {
			verb = "waits"
		}
		if in.Cached {
			verb = "caches"
		}
		lines = append(lines, strings.TrimSpace(fmt.Sprintln(span, in.SessionMetadata, verb, in.Claims, in.Result, in.RevokedBy, in.Reason)))
	}
	for _, g := range p.Gaps {
		causes := [...]string{Retention: "retention", "snapshot", "corruption", "dropped", "not applied", "moved", "clock"}
		lines = append(lines, n.span(g.Start, g.End)+" "+causes[g.Cause])
	}
	return lines
}

func (n *node) want(q Query, want ...string) {
	n.t.Helper()
	if got := n.describe(n.all(q)); !slices.Equal(got, want) {
		n.t.Fatalf("history of %s:\n%s\nwant:\n%s", q.Name, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func (n *node) flipBit(path string, offset int64) {
	data, err := os.ReadFile(path)
	check(n.t, err)
	data[offset] ^= 1
	check(n.t, os.WriteFile(path, data, 0o600))
}

// newTable returns a table without step limits, because some tests put thousands of commands into one entry.
func newTable() locktable.Table {
	tuning := lockcmd.DefaultTuning
	tuning.Steps = 0
	return locktable.NewWithTuning(tuning)
}
