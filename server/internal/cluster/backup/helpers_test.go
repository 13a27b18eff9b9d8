package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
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
	table           *locktable.Table
	log             []raftnode.CommittedEntry
	compacted, held atomic.Uint64
}

func (*fakeNode) ID() string             { return "n1" }
func (n *fakeNode) HoldLog(index uint64) { n.held.Store(index) }

func (*fakeNode) Members() []raftnode.Member { return nil }

func (n *fakeNode) View(read func(*locktable.Table)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	read(n.table)
}

func (n *fakeNode) AppliedIndex() (index uint64) {
	n.View(func(t *locktable.Table) { index = t.Index() })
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
	return n.log[from-1 : min(int(from)+9, len(n.log))], nil
}

// faultyStore can fail, hang or silently lose the data of writes.
type faultyStore struct {
	store.Store
	down, hung, lossy, slowBases atomic.Bool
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

type fixture struct {
	*Scheduler
	t      testing.TB
	node   *fakeNode
	faults *faultyStore
	leader atomic.Bool
}

// newFixture returns a cluster at index 1 with a store in dir. Its scheduler is not running.
func newFixture(t testing.TB, clusterID, dir string) *fixture {
	f := &fixture{t: t, node: &fakeNode{table: locktable.New()}, faults: &faultyStore{Store: store.Dir(dir)}}
	f.Scheduler = NewScheduler(Config{
		Source: Source{Node: f.node, Barrier: func(context.Context) error { return nil }},
		Store:  f.faults, Location: open(t, dir).root, Interval: time.Hour, ArchiveInterval: time.Second,
		IsLeader: f.leader.Load, Logger: slog.New(slog.DiscardHandler),
	})
	f.commit(&locktable.Bootstrap{ClusterID: clusterID, SessionKey: 7})
	return f
}

func open(t testing.TB, path string) *Repository {
	location, err := store.Parse(path)
	check(t, err)
	repo, err := Open(t.Context(), location, nil)
	check(t, err)
	return repo
}

func (f *fixture) commit(commands ...locktable.Command) {
	f.node.View(func(t *locktable.Table) {
		frame, err := logcodec.Encode(logcodec.Entry{Version: t.SemanticsVersion(), Commands: commands})
		check(f.t, err)
		t.Apply(locktable.Batch{Index: t.Index() + 1, Version: t.SemanticsVersion(), Commands: commands})
		f.node.log = append(f.node.log, raftnode.CommittedEntry{Index: t.Index(), Appended: time.Now(), Frame: frame, Hash: t.Hash()})
	})
}

// advanceTo opens one session per entry, and sleeps after each.
func (f *fixture) advanceTo(index uint64, pause time.Duration) {
	for i := f.node.AppliedIndex(); i < index; i++ {
		f.commit(&locktable.OpenSession{Namespace: "default", TTL: 30_000, Nonce: fmt.Sprintf("%032d", i)})
		time.Sleep(pause)
	}
}

// base takes a base backup and returns its path.
func (f *fixture) base() string {
	check(f.t, f.saveBase(f.t.Context()))
	return f.repo.root.Join(f.current().base.Key)
}

// segment archives the entries from first to last and returns the path.
func (f *fixture) segment(first, last uint64) string {
	e, err := newEncoder(f.t.Context(), f.config.Source.Key)
	check(f.t, err)
	check(f.t, (&archiver{Scheduler: f.Scheduler, encoder: e}).writeSegment(f.t.Context(), f.node.log[first-1:last]))
	segments, err := f.repo.objects(f.t.Context(), f.config.Source.incarnation(), Segment, last)
	check(f.t, err)
	return f.repo.root.Join(segments[0].Key)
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
