package raftnode

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

// Beside a million locks and 100,000 operations a second, a follower behind a link of 50 Mbit/s was sent one snapshot
// after the other: the log that follows each was cut while it travelled.
func TestTheLogAfterASnapshotOnItsWayIsKept(t *testing.T) {
	members := threeNodes(t, func(c *Config) { c.Trailing = 1 })
	leader, away := members[0], members[2]
	next := uint64(0)
	write := func(entries, sessions int) {
		t.Helper()
		for range entries {
			e := Entry{Proposal: next + 1, Version: locktable.MaxSemanticsVersion, Stamp: 1}
			for range sessions {
				next++
				e.Commands = append(e.Commands, open(next)...)
			}
			if err := leader.Propose(e).Err(); err != nil {
				t.Fatal(err)
			}
		}
	}
	cut := func() (first uint64) {
		t.Helper()
		if err := leader.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		first, err := leader.store.FirstIndex()
		if err != nil {
			t.Fatal(err)
		}
		return first
	}
	write(1, 500) // which makes a snapshot worth some dozens of entries
	cut()
	end := position{leader.AppliedIndex(), leader.raft.CurrentTerm()}
	f := leader.trans.follower(away.members.self)
	away.kill()
	rounds := 0
	for first := uint64(0); first <= end.index; rounds++ {
		if rounds == 100 {
			t.Fatal("the log is kept without a bound")
		}
		write(10, 1)
		f.gets(end)
		first = cut()
	}
	if rounds < 5 {
		t.Errorf("it was cut by snapshot %d", rounds)
	}
}

// A leader that was told to stop sent a snapshot to its end first, and did not close in time.
func TestASnapshotBreaksOffWhenTheNodeEnds(t *testing.T) {
	a, _ := newTestTransport(t, "a")
	ended := make(chan struct{})
	close(ended)
	a.stopped = ended
	_, port := newTestTransport(t, "b")
	request := &raft.InstallSnapshotRequest{Term: 3, Size: 1}
	err := a.InstallSnapshot("b", raft.ServerAddress(port.Addr()), request, new(raft.InstallSnapshotResponse), bytes.NewBufferString("x"))
	if !errors.Is(err, ErrStopped) {
		t.Errorf("got %v", err)
	}
}

func TestWhereAFollowerGoesOnFrom(t *testing.T) {
	a, _ := newTestTransport(t, "a")
	b, port := newTestTransport(t, "b")
	leads := func(uint64, raft.ServerID, raft.ServerAddress) bool { return true }
	a.leads.Store(&leads)
	f := a.follower("b")
	want := func(what string, index uint64) {
		t.Helper()
		if got := f.goesOnFrom(3); got != index || f.goesOnFrom(4) != 0 {
			t.Errorf("%s: from %d, want %d; in the next term from %d", what, got, index, f.goesOnFrom(4))
		}
	}
	for _, taken := range []bool{false, true} {
		sent := make(chan error)
		go func() {
			request := &raft.InstallSnapshotRequest{Term: 3, LastLogIndex: 40}
			sent <- a.InstallSnapshot("b", raft.ServerAddress(port.Addr()), request, new(raft.InstallSnapshotResponse), &bytes.Buffer{})
		}()
		rpc := <-b.NetworkTransport.Consumer()
		want("while a snapshot travels", 40)
		rpc.Respond(&raft.InstallSnapshotResponse{Success: taken}, nil)
		if err := <-sent; err != nil {
			t.Fatal(err)
		}
		if !taken {
			want("after it was refused", 0)
		}
	}
	want("after it was taken", 40)
	f.end(appendOf(3, 41), true)
	f.at = time.Now().Add(time.Hour) // however slow this test is
	want("after an append", 41)
	f.at = time.Now().Add(-transportTimeout)
	want("once it is silent", 0)
}
