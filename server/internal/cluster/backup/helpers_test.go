package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/rollback"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/snapshot"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantError matches the message and the hint.
func wantError(t testing.TB, err error, want string) {
	t.Helper()
	hinted, _ := errors.AsType[Error](err)
	if err == nil || !strings.Contains(err.Error()+"; "+hinted.hint, want) {
		t.Fatalf("got error %v with hint %q, want %q", err, hinted.hint, want)
	}
}

// fakeNode has a real lock table, and a log in memory.
type fakeNode struct {
	mu              sync.Mutex
	table           locktable.Table
	log             []raftnode.CommittedEntry
	compacted, held atomic.Uint64
	retiring        atomic.Bool
}

func (*fakeNode) ID() string             { return "n1" }
func (n *fakeNode) HoldLog(index uint64) { n.held.Store(index) }

func (n *fakeNode) RetiringKeys() bool { return n.retiring.Load() }

func (*fakeNode) Members() []raftnode.Member { return nil }

func (n *fakeNode) View(read func(locktable.Table)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	read(n.table)
}

func (n *fakeNode) AppliedIndex() (index uint64) {
	n.View(func(t locktable.Table) { index = t.Index() })
	return index
}

func (n *fakeNode) ExportSnapshot(_ context.Context, read func(uint64, int64, io.Reader) error) error {
	n.mu.Lock()
	header := snapshot.Header{Index: n.table.Index(), Hash: n.table.Hash()}
	data, readErr := n.table.Snapshot().ReadAll()
	n.mu.Unlock()
	var state bytes.Buffer
	w, headerErr := snapshot.NewWriter(&state, header)
	_, writeErr := w.Write(data)
	return cmp.Or(readErr, headerErr, writeErr, w.Finish(), read(header.Index, int64(state.Len()), &state))
}

func (n *fakeNode) ReadCommitted(from uint64, _ int) ([]raftnode.CommittedEntry, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if from <= n.compacted.Load() {
		return nil, raftnode.ErrCompacted
	}
	if from > uint64(len(n.log)) {
		return nil, nil
	}
	return n.log[from-1 : min(int(from)+9, len(n.log))], nil
}

// faultyStore can fail, hang or silently lose the data of writes.
type faultyStore struct {
	store.Store
	down, unreadable, hung, lossy, slowBases atomic.Bool
}

func (s *faultyStore) Put(ctx context.Context, key string, write func(io.Writer) error) error {
	switch {
	case s.hung.Load():
		<-ctx.Done()
		return ctx.Err()
	case s.down.Load():
		return errors.New("store is down")
	case s.slowBases.Load() && strings.HasSuffix(key, store.Extension):
		time.Sleep(10 * time.Second)
	case s.lossy.Load():
		write = func(io.Writer) error { return nil }
	}
	return s.Store.Put(ctx, key, write)
}

func (s *faultyStore) List(ctx context.Context, dir, after string) iter.Seq2[store.Child, error] {
	if s.unreadable.Load() {
		return func(yield func(store.Child, error) bool) { yield(store.Child{}, errors.New("store is unreadable")) }
	}
	return s.Store.List(ctx, dir, after)
}

// setOutage makes both writes and listings fail.
func (s *faultyStore) setOutage(outage bool) {
	s.down.Store(outage)
	s.unreadable.Store(outage)
}

type fixture struct {
	*Scheduler
	t      testing.TB
	node   *fakeNode
	faults *faultyStore
	leader atomic.Bool
	// skew is added to the append times, and evidence is the last that the scheduler has reported.
	skew     time.Duration
	evidence atomic.Pointer[rollback.Evidence]
}

// newFixture returns a cluster at index 1 with a store in dir. Its scheduler is not running.
func newFixture(t testing.TB, clusterID, dir string) *fixture {
	f := &fixture{t: t, node: &fakeNode{table: locktable.New()}, faults: &faultyStore{Store: store.Dir(dir)}}
	f.Scheduler = NewScheduler(Config{
		Source: Source{Node: f.node, Barrier: func(context.Context) error { return nil }},
		Store:  f.faults, Location: open(t, dir).root, Interval: time.Hour, ArchiveInterval: time.Second,
		IsLeader: f.leader.Load, Logger: slog.New(slog.DiscardHandler), Report: func(e rollback.Evidence) { f.evidence.Store(&e) },
	})
	f.commit(&lockcmd.Bootstrap{ClusterID: clusterID, SessionKey: 7, TokenFloor: uint64(lockcmd.FirstToken(0) - 1)})
	return f
}

// replica returns another node of f's cluster with a copy of its log, and the store in dir.
func (f *fixture) replica(dir string) *fixture {
	other := newFixture(f.t, "", dir)
	other.node.table, other.node.log = locktable.New(), nil
	other.catchUp(f)
	return other
}

// catchUp applies the entries that leader has and f lacks.
func (f *fixture) catchUp(leader *fixture) {
	f.node.View(func(t locktable.Table) {
		for _, e := range leader.node.log[len(f.node.log):] {
			entry, err := new(logcodec.Decoder).Decode(e.Frame)
			check(f.t, err)
			_, err = raftnode.ApplyEntry(t, e.Index, entry, true)
			check(f.t, err)
			f.node.log = append(f.node.log, e)
		}
	})
}

func (f *fixture) dir() string { return f.repo.root.Path() }

func open(t testing.TB, path string) *Repository {
	location, err := store.Parse(path)
	check(t, err)
	repo, err := Open(t.Context(), location, nil)
	check(t, err)
	return repo
}

func (f *fixture) commit(commands ...lockcmd.Command) {
	f.node.View(func(t locktable.Table) {
		frame, err := logcodec.Encode(logcodec.Entry{Version: t.SemanticsVersion(), Commands: commands})
		check(f.t, err)
		t.Apply(lockcmd.Batch{Index: t.Index() + 1, Version: t.SemanticsVersion(), Commands: commands})
		f.node.log = append(f.node.log, raftnode.CommittedEntry{Index: t.Index(), Appended: time.Now().Add(f.skew), Frame: frame, Hash: t.Hash()})
	})
}

// advanceTo opens one session per entry, and sleeps after each.
func (f *fixture) advanceTo(index uint64, pause time.Duration) {
	for i := f.node.AppliedIndex(); i < index; i++ {
		f.commit(&lockcmd.OpenSession{Namespace: "default", TTL: 30_000, Nonce: fmt.Sprintf("%032d", i)})
		time.Sleep(pause)
	}
}

// skewedBase takes a base backup that is dated f.skew from now.
func (f *fixture) skewedBase() {
	check(f.t, f.config.Source.export(f.t.Context(), func(float64) {}, func(h Header, _ func(io.Writer) error) error {
		e, err := newEncoder(f.t.Context(), f.config.Source.Key)
		check(f.t, err)
		h.Time = h.Time.Add(f.skew)
		return f.node.ExportSnapshot(f.t.Context(), func(_ uint64, _ int64, state io.Reader) error {
			return f.repo.store.Put(f.t.Context(), h.key(), func(dst io.Writer) error { return e.encode(dst, h, state) })
		})
	}))
}

// base takes a base backup and returns its path.
func (f *fixture) base() string {
	check(f.t, f.saveBase(f.t.Context()))
	return f.repo.root.Join(f.current().base.Key)
}

// segment archives the entries from first to last and returns the path.
func (f *fixture) segment(first, last uint64) string {
	written, err := (&archiver{Scheduler: f.Scheduler}).writeSegment(f.t.Context(), f.node.log[first-1:last])
	check(f.t, err)
	return f.repo.root.Join(written.Key)
}

// wantState checks that o selects the state that the node had at index.
func (f *fixture) wantState(o LoadOptions, index uint64) *State {
	f.t.Helper()
	state, err := f.repo.Load(f.t.Context(), o)
	check(f.t, err)
	if want := f.node.log[index-1].Hash; state.Index != index || state.Table.Hash() != want {
		f.t.Fatalf("got index %d and hash %x, want %d and %x", state.Index, state.Table.Hash(), index, want)
	}
	return state
}

func (f *fixture) wantLoadError(o LoadOptions, want string) {
	f.t.Helper()
	_, err := f.repo.Load(f.t.Context(), o)
	wantError(f.t, err, want)
}

func readFile(t testing.TB, path string) []byte {
	data, err := os.ReadFile(path)
	check(t, err)
	return data
}
