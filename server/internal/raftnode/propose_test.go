package raftnode

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// HF-7.3 What may still happen is never called failed.
func TestFatesOfAProposalAreOfThreeKinds(t *testing.T) {
	if err := classify(nil); err != nil {
		t.Errorf("nil: %v", err)
	}
	for _, c := range []struct {
		from error
		want error
	}{
		{raft.ErrNotLeader, ErrNotLeader},
		{raft.ErrLeadershipTransferInProgress, ErrNotLeader},
		{raft.ErrEnqueueTimeout, ErrNotDone},
		{raft.ErrAbortedByRestore, ErrNotDone},
		{raft.ErrLeadershipLost, ErrUnknown},
		{raft.ErrRaftShutdown, ErrUnknown},
		{errDisk, ErrUnknown},
		{fmt.Errorf("something else"), ErrUnknown},
	} {
		got := classify(c.from)
		if !errors.Is(got, c.want) || !errors.Is(got, c.from) {
			t.Errorf("%v became %v", c.from, got)
		}
		if errors.Is(got, ErrNotDone) == errors.Is(got, ErrUnknown) {
			t.Errorf("%v is of two kinds or none", got)
		}
	}
}

// HF-10.2 Without a majority the fate is unknown soon, and nothing hangs.
func TestWithoutAMajorityTheFateIsUnknownInTime(t *testing.T) {
	members := threeNodes(t, func(c *Config) { c.Timing.Propose = time.Second })
	if alone := members[0].Leaderless(); alone != 0 {
		t.Errorf("it leads, and knows no leader for %v", alone)
	}
	start := time.Now()
	members[1].kill()
	members[2].kill()
	if err := members[0].propose(1); !errors.Is(err, ErrUnknown) && !errors.Is(err, ErrNotLeader) {
		t.Errorf("got %v", err)
	}
	if took := time.Since(start); took > 2*time.Second {
		t.Errorf("took %v", took)
	}
	eventually(t, "it ceases to lead", func() bool { return !members[0].seen.isLeading() })
	if err := members[0].propose(2); !errors.Is(err, ErrNotLeader) {
		t.Errorf("got %v", err)
	}
	if alone := members[0].Leaderless(); alone <= 0 || alone > time.Since(start) {
		t.Errorf("leaderless for %v, and leading until %v ago", alone, time.Since(start))
	}
	members[1].mustStart(false)
	eventually(t, "both know a leader", func() bool {
		return members[0].Leaderless() == 0 && members[1].Leaderless() == 0
	})
}

// An entry that Raft never took, since its disk was slow, was called unknown. The proposer waited for it, and a single node refused
// every command until it was restarted.
func TestAnEntryThatRaftDidNotTakeInTimeIsNotDone(t *testing.T) {
	m := newMember(t)
	m.time.Propose = 50 * time.Millisecond
	faults := faulty(m)
	m.mustStart(true)
	m.waitLeading()
	var once sync.Once
	writing, written := make(chan struct{}), make(chan struct{})
	defer close(written)
	faults.on(func(f *faultStore) {
		f.store = func([]*raft.Log) error {
			once.Do(func() { close(writing); <-written })
			return nil
		}
	})
	go m.raft.Barrier(0)
	<-writing
	for i := range uint64(10) {
		if err := m.propose(i + 1); !errors.Is(err, ErrNotDone) {
			t.Errorf("got %v", err)
		}
	}
}

func TestEntriesAreAppliedInTheOrderInWhichTheyWereProposed(t *testing.T) {
	members := threeNodes(t, nil)
	const entries = 300
	var last *Future
	for i := uint64(1); i <= entries; i++ {
		f := members[0].Propose(Entry{Proposal: i, Version: 1, Stamp: int64(i), Commands: open(i)})
		if i%32 == 0 || i == entries {
			if err := f.Err(); err != nil {
				t.Fatal(err)
			}
		}
		last = f
	}
	if err := last.Err(); err != nil {
		t.Fatal(err)
	}
	agree(t, members)
	for _, m := range members {
		next, index := uint64(1), uint64(0)
		m.seen.mu.Lock()
		for _, a := range m.seen.applied {
			if a.Proposal == 0 {
				continue // the first command of the history
			}
			if a.Proposal != next || a.Effects.Index <= index || len(a.Effects.Results) != 1 {
				t.Fatalf("node %s: proposal %d at %d after %d at %d", m.ID(), a.Proposal, a.Effects.Index, next-1, index)
			}
			next, index = next+1, a.Effects.Index
		}
		m.seen.mu.Unlock()
		if next != entries+1 {
			t.Errorf("node %s has seen %d of %d", m.ID(), next-1, entries)
		}
	}
}

func TestProposalAfterCloseIsNotDone(t *testing.T) {
	m := newMember(t)
	m.mustStart(true)
	m.waitLeading()
	node := m.Node
	m.halt()
	err := node.Propose(Entry{Proposal: 1, Version: 1, Commands: open(1)}).Err()
	if !errors.Is(err, ErrNotDone) {
		t.Errorf("got %v", err)
	}
	if err := node.Snapshot(t.Context()); !errors.Is(err, ErrStopped) {
		t.Errorf("snapshot: %v", err)
	}
	if err := node.snapshot(); !errors.Is(err, ErrStopped) {
		t.Errorf("snapshot, if Raft is the one that says it: %v", err)
	}
	if err := node.WaitApplied(t.Context(), 1<<40); !errors.Is(err, ErrStopped) {
		t.Errorf("wait: %v", err)
	}
	if node.State() != Stopped || node.Err() != nil {
		t.Errorf("state %v, error %v", node.State(), node.Err())
	}
}

func TestProposalsOfAClosingNodeAllEnd(t *testing.T) {
	m := newMember(t)
	m.mustStart(true)
	m.waitLeading()
	node := m.Node
	futures := make(chan *Future, 1000)
	go func() {
		defer close(futures)
		for i := range uint64(1000) {
			futures <- node.Propose(Entry{Proposal: i, Version: 1, Commands: open(i)})
		}
	}()
	for range 100 {
		<-futures
	}
	m.halt()
	for f := range futures {
		select {
		case <-f.Done():
		case <-time.After(patience):
			t.Fatal("a proposal never ends")
		}
	}
}

// Raft forgets what is committed but not applied when it is shut down.
func TestClosingNodeWaitsForWhatIsNotApplied(t *testing.T) {
	path := filepath.Join(t.TempDir(), "data")
	synctest.Test(t, func(t *testing.T) {
		seen := &lateObserver{apply: make(chan struct{})}
		node := openAlone(t, path, seen)
		eventually(t, "leads", seen.isLeading)
		last := node.raft.LastIndex() + 50
		for i := range uint64(50) {
			node.Propose(Entry{Proposal: i + 1, Version: 1, Commands: open(i)})
		}
		eventually(t, "all is committed", func() bool { return node.raft.CommitIndex() == last })
		closed := make(chan error)
		go func() { closed <- node.Close() }()
		time.Sleep(singleTiming.Lease) // Raft would be shut down by now
		close(seen.apply)
		if err := <-closed; err != nil {
			t.Error(err)
		}
		if !node.gate.empty() {
			t.Errorf("Raft has never answered %d entries", node.gate.inside)
		}
	})
}

// A node may be stopped while it reads its log, and then Raft never answers its barrier.
func TestNodeClosesWithoutAnAnswerToItsBarrier(t *testing.T) {
	path := filepath.Join(t.TempDir(), "data")
	synctest.Test(t, func(t *testing.T) {
		node, seen := takingOver(t, path)
		closed := make(chan error)
		go func() { closed <- node.Close() }()
		eventually(t, "Raft is shut down", func() bool { return node.State() == Stopped })
		close(seen.apply)
		if err := <-closed; err != nil {
			t.Error(err)
		}
		dir, err := OpenDir(path)
		if err != nil {
			t.Fatal(err)
		}
		_ = dir.Close()
	})
}

// takingOver is a node that was started again, and whose barrier is committed behind a log that it does not apply yet. Once
// it is shut down Raft tosses a coin before every batch whether it still applies it, so there are many.
func takingOver(t *testing.T, path string) (*Node, *lateObserver) {
	t.Helper()
	first := &recorder{}
	node := openAlone(t, path, first)
	eventually(t, "leads", first.isLeading)
	for range 20 {
		var last *Future
		for range appendMax {
			last = node.Propose(Entry{Proposal: 1, Version: 1})
		}
		if err := last.Err(); err != nil {
			t.Fatal(err)
		}
	}
	barrier := node.raft.LastIndex() + 2 // after the entry with which Raft begins a term
	if err := node.Close(); err != nil {
		t.Fatal(err)
	}
	seen := &lateObserver{apply: make(chan struct{})}
	node = openAlone(t, path, seen)
	eventually(t, "the barrier is committed", func() bool { return node.raft.CommitIndex() == barrier })
	return node, seen
}

// openAlone opens a node that has no network.
func openAlone(t *testing.T, path string, seen Observer) *Node {
	t.Helper()
	dir, err := OpenDir(path)
	if err != nil {
		t.Fatal(err)
	}
	node, err := Open(Config{
		Dir: dir, Streams: nowhere{closed: make(chan struct{})}, Bootstrap: true,
		Timing: singleTiming, Logger: quiet(), Observer: seen,
	})
	if err != nil {
		t.Fatal(err)
	}
	return node
}

// lateObserver lets no proposal be applied before a channel is closed.
type lateObserver struct {
	recorder
	apply chan struct{}
}

func (o *lateObserver) Applied(a Applied) {
	if a.Proposal > 0 {
		<-o.apply
	}
}

// nowhere is the network of a node that is alone: it dials nobody.
type nowhere struct {
	Streams
	closed chan struct{}
}

func (n nowhere) Accept() (net.Conn, error) { <-n.closed; return nil, net.ErrClosed }
func (n nowhere) Close() error              { close(n.closed); return nil }
func (n nowhere) Addr() net.Addr            { return &net.TCPAddr{} }
func (n nowhere) Answer(func(string) bool)  {}

func TestCommandWithoutAFormIsNotDone(t *testing.T) {
	m := newMember(t)
	m.mustStart(true)
	m.waitLeading()
	err := m.Propose(Entry{Commands: []locktable.Command{nil}}).Err()
	if !errors.Is(err, ErrNotDone) {
		t.Errorf("got %v", err)
	}
}

func TestWaitAppliedWakesWhenItsIndexIsReached(t *testing.T) {
	var w waitIndex
	w.rise(3)
	if err := w.wait(t.Context(), 3, nil); err != nil {
		t.Fatal(err)
	}
	woken := make(chan uint64, 3)
	for _, i := range []uint64{6, 4, 5} {
		go func() {
			if err := w.wait(t.Context(), i, nil); err == nil {
				woken <- i
			}
		}()
	}
	eventually(t, "all wait", func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		return len(w.waiters) == 3
	})
	w.rise(4)
	if got := <-woken; got != 4 {
		t.Errorf("woke %d", got)
	}
	w.rise(10)
	if got := <-woken + <-woken; got != 11 {
		t.Errorf("woke %d", got)
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(errDisk)
	if err := w.wait(ctx, 99, nil); !errors.Is(err, errDisk) {
		t.Errorf("got %v", err)
	}
}

// HF-4.2 Whoever has proposed an entry knows where its waiters stand; the others do not look.
func TestOnlyItsProposerLooksWhoIsInTheWay(t *testing.T) {
	members := threeNodes(t, nil)
	if err := members[0].propose(1); err != nil {
		t.Fatal(err)
	}
	var session locktable.SessionID
	members[0].View(func(table *locktable.Table) { session = table.NthSessionID(1) })
	ask := func(owner string) locktable.Command {
		return &locktable.Acquire{Caller: locktable.Caller{Principal: "p", Session: session}, Owner: owner,
			Claims: []locktable.Claim{{Name: "a", Mode: locktable.X}}, WaitLimit: 10_000}
	}
	const proposal = 2
	entry := Entry{Proposal: proposal, Version: locktable.MaxSemanticsVersion, Commands: []locktable.Command{ask("holder"), ask("waiter")}}
	if err := members[0].Propose(entry).Err(); err != nil {
		t.Fatal(err)
	}
	for i, blockers := range []int{1, 0, 0} {
		var applied Applied
		eventually(t, "it is applied", func() (found bool) {
			applied, found = members[i].seen.find(proposal)
			return found
		})
		if r := applied.Effects.Results[1]; r.Outcome != locktable.Queued || len(r.Blockers) != blockers {
			t.Errorf("member %d came to %+v, want a waiter with %d in its way", i, r, blockers)
		}
	}
}

func TestOwnProposalsAreKnownWhereNumbersComeRound(t *testing.T) {
	var own ownProposals
	if own.has(0) {
		t.Error("nothing was proposed, and one is known")
	}
	numbers := []uint64{math.MaxUint64 - 1, math.MaxUint64, 0, 1}
	for i, number := range numbers {
		own.add(number)
		for _, earlier := range numbers[:i+1] {
			if !own.has(earlier) {
				t.Errorf("after %d, %d is not known", number, earlier)
			}
		}
	}
}
