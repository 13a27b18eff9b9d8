package raftnode

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

func framesOf(t *testing.T, content []byte) []byte {
	t.Helper()
	var out bytes.Buffer
	w, err := newFrameWriter(&out, snapshotInfo{index: 17, hash: 99})
	if err == nil {
		_, err = io.Copy(w, iotest.OneByteReader(bytes.NewReader(content)))
	}
	if err == nil {
		err = w.finish()
	}
	if err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func readFrames(b []byte) (snapshotInfo, []byte, error) {
	r, err := newFrameReader(bytes.NewReader(b))
	if err != nil {
		return snapshotInfo{}, nil, err
	}
	content, err := io.ReadAll(r)
	return r.info, content, err
}

func TestSnapshotFramesComeBack(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, size := range []int{0, 1, frameMax - 1, frameMax, frameMax + 1, 3*frameMax + 7} {
		content := make([]byte, size)
		for i := range content {
			content[i] = byte(random.Uint32())
		}
		info, got, err := readFrames(framesOf(t, content))
		if err != nil || !bytes.Equal(got, content) || info != (snapshotInfo{17, 99}) {
			t.Errorf("%d bytes: got %d, %+v, %v", size, len(got), info, err)
		}
	}
}

func TestEveryFlippedBitOfASnapshotIsNoticed(t *testing.T) {
	good := framesOf(t, []byte("what the table was"))
	for bit := range len(good) * 8 {
		bad := bytes.Clone(good)
		bad[bit/8] ^= 1 << (bit % 8)
		if _, _, err := readFrames(bad); !isKnown(err) {
			t.Fatalf("bit %d: %v", bit, err)
		}
	}
	for n := range good {
		if _, _, err := readFrames(good[:n]); !isDamage(err) {
			t.Fatalf("cut to %d bytes: %v", n, err)
		}
	}
	if _, _, err := readFrames(append(bytes.Clone(good), 0)); !isDamage(err) {
		t.Error("a byte too many is not noticed")
	}
	if _, _, err := readFrames(binary.BigEndian.AppendUint32(good[:snapshotHead+4], 1<<31)); !isDamage(err) {
		t.Error("a frame that is too long is not noticed")
	}
}

// snapshotOf makes a stopped member whose directory has a snapshot, and gives its path.
func snapshotOf(t *testing.T) (m *member, path string) {
	t.Helper()
	m = newMember(t)
	m.cfg = func(c *Config) { c.Trailing = 1 }
	m.mustStart(true)
	m.waitLeading()
	for i := range uint64(10) {
		if err := m.propose(i + 1); err != nil {
			t.Fatal(err)
		}
	}
	if err := m.Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	m.kill()
	found, err := filepath.Glob(filepath.Join(m.path, snapshotDir, "*"))
	if err != nil || len(found) != 1 {
		t.Fatalf("snapshots %v, %v", found, err)
	}
	return m, found[0]
}

func flipByte(t *testing.T, path string, at int) {
	t.Helper()
	b, err := os.ReadFile(path)
	if err == nil {
		b[(at+len(b))%len(b)] ^= 0x10
		err = os.WriteFile(path, b, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// A damaged newest snapshot is a refusal to start: an older one would miss the entries in between.
func TestDamagedSnapshotIsARefusalToStart(t *testing.T) {
	for name, harm := range map[string]func(t *testing.T, path string) error{
		"content": func(t *testing.T, path string) error {
			flipByte(t, filepath.Join(path, snapshotState), 40)
			return nil
		},
		"description": func(t *testing.T, path string) error {
			b, err := os.ReadFile(filepath.Join(path, snapshotMeta))
			if err != nil {
				return err
			}
			changed := bytes.Replace(b, []byte(`"Index":1`), []byte(`"Index":2`), 1) // still good JSON
			if bytes.Equal(b, changed) {
				return errors.New("no index found")
			}
			return os.WriteFile(filepath.Join(path, snapshotMeta), changed, 0o600)
		},
		"seal": func(t *testing.T, path string) error {
			flipByte(t, filepath.Join(path, snapshotSeal), 2)
			return nil
		},
		"no content":     func(_ *testing.T, path string) error { return os.Remove(filepath.Join(path, snapshotState)) },
		"no description": func(_ *testing.T, path string) error { return os.Remove(filepath.Join(path, snapshotMeta)) },
		"content too long": func(_ *testing.T, path string) error {
			f, err := os.OpenFile(filepath.Join(path, snapshotState), os.O_APPEND|os.O_WRONLY, 0)
			if err != nil {
				return err
			}
			_, err = f.WriteString("more")
			return errors.Join(err, f.Close())
		},
		"content cut off": func(_ *testing.T, path string) error {
			return os.Truncate(filepath.Join(path, snapshotState), 30)
		},
	} {
		t.Run(name, func(t *testing.T) {
			m, path := snapshotOf(t)
			if err := harm(t, path); err != nil {
				t.Fatal(err)
			}
			var start *StartError
			if err := m.start(false); !errors.As(err, &start) || start.Failure != Damaged {
				t.Fatalf("got %v", err)
			}
		})
	}
}

// What an operator could still read in a stale log is there until the snapshot that replaces it has been restored.
func TestStaleLogIsDroppedOnlyBesideAWholeSnapshot(t *testing.T) {
	m, path := snapshotOf(t)
	store, err := storeIn(m.path)
	if err != nil {
		t.Fatal(err)
	}
	last, err := store.LastIndex()
	if err := errors.Join(err, store.DeleteRange(4, last), store.Close()); err != nil {
		t.Fatal(err)
	}
	flipByte(t, filepath.Join(path, snapshotState), 40)
	if err := m.start(false); !isDamage(err) {
		t.Fatalf("got %v", err)
	}
	if left := readTestLog(t, m.path); len(left) != 3 {
		t.Errorf("a start that was refused has left %d of 3 entries", len(left))
	}
	flipByte(t, filepath.Join(path, snapshotState), 40)
	m.mustStart(false)
	if err := m.logs.GetLog(3, &raft.Log{}); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("an entry of the stale log: %v", err)
	}
}

func TestUnfinishedSnapshotsAreRemovedAtStart(t *testing.T) {
	m, path := snapshotOf(t)
	dir := filepath.Dir(path)
	unsealed, tmp := filepath.Join(dir, "9-99-1700000000000"), filepath.Join(dir, "9-98-1700000000000.tmp")
	for _, d := range []string{unsealed, tmp} {
		if err := os.MkdirAll(d, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(d, snapshotState), []byte("half"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	m.mustStart(false)
	for _, d := range []string{unsealed, tmp} {
		if _, err := os.Stat(d); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s is still there", filepath.Base(d))
		}
	}
	if _, err := os.Stat(path); err != nil {
		t.Errorf("the finished one is gone: %v", err)
	}
}

// That of a large table on a slow disk takes longer than Close waits, and the node ended with an error.
func TestNodeThatStopsLeavesItsSnapshot(t *testing.T) {
	m := newMember(t)
	m.mustStart(true)
	m.waitLeading()
	snapshot, err := m.fsm.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer snapshot.Release()
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	err = snapshot.Persist(&raft.DiscardSnapshotSink{})
	if !errors.Is(err, errSnapshotLeft) {
		t.Fatalf("the snapshot ended with %v", err)
	}
	if !isOwnDoing(errors.New("failed to persist snapshot: " + err.Error())) {
		t.Error("it is logged as a failure")
	}
}

func TestRestartFromASnapshotAndTheEntriesAfterIt(t *testing.T) {
	m := newMember(t)
	m.cfg = func(c *Config) { c.Trailing = 1 }
	m.mustStart(true)
	m.waitLeading()
	for round := range uint64(5) {
		for i := range uint64(20) {
			if err := m.propose(round*100 + i + 1); err != nil {
				t.Fatal(err)
			}
		}
		if round < 4 {
			if err := m.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
			if pause := m.SnapshotPause(); pause <= 0 || pause > time.Minute {
				t.Errorf("the snapshot kept entries waiting for %v", pause)
			}
		}
	}
	before := m.StateHash()
	found, err := filepath.Glob(filepath.Join(m.path, snapshotDir, "*"))
	if err != nil || len(found) != snapshotsRetain {
		t.Errorf("kept %d snapshots, %v", len(found), err)
	}
	m.kill()
	m.mustStart(false)
	m.waitLeading()
	if after := m.StateHash(); after != before {
		t.Errorf("state %+v after the restart, %+v before", after, before)
	}
	if n := m.seen.restores(); n != 1 {
		t.Errorf("told of %d snapshots restored", n)
	}
}

func TestSnapshotsAreTakenByBytesAndCutTheLog(t *testing.T) {
	m := newMember(t)
	m.cfg = func(c *Config) { c.SnapshotBytes, c.Trailing = 4<<10, 10 }
	m.mustStart(true)
	m.waitLeading()
	next := uint64(0)
	eventually(t, "the log is cut", func() bool {
		next++
		if err := m.propose(next); err != nil {
			t.Fatal(err)
		}
		first, err := m.store.FirstIndex()
		return err == nil && first > 1
	})
}

// A follower that was away for so long that the log was cut is sent the snapshot.
func TestLaggingFollowerIsSentASnapshot(t *testing.T) {
	members := threeNodes(t, func(c *Config) { c.Trailing = 1 })
	leader, away := members[0], members[2]
	away.kill()
	for round := range uint64(3) {
		for i := range uint64(30) {
			if err := leader.propose(round*100 + i + 1); err != nil {
				t.Fatal(err)
			}
		}
		if err := leader.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	away.mustStart(false)
	agree(t, members)
	if away.seen.restores() == 0 {
		t.Error("it came without a snapshot")
	}
	if err := leaderOf(t, members).propose(1000); err != nil {
		t.Fatal(err)
	}
	agree(t, members)
	before := away.StateHash()
	away.kill()
	away.mustStart(false)
	if err := away.WaitApplied(t.Context(), before.Index); err != nil {
		t.Fatal(err)
	}
	agree(t, members)
}

// A follower has entries that were never committed, and is sent a snapshot that ends behind them. Once it led, it
// sent them to a new member, which took them for committed and applied them.
func TestInstalledSnapshotLeavesNothingOfALostBranch(t *testing.T) {
	const lost = 1 << 30 // proposals
	members := threeNodes(t, func(c *Config) { c.Trailing = 1 })
	old, away := members[0], members[2]
	agree(t, members)
	last, err := away.logs.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	away.kill()
	store, err := storeIn(away.path)
	if err != nil {
		t.Fatal(err)
	}
	for i := last + 1; i <= 2*appendMax; i++ { // the leader sent them to this one, and was killed
		entry := Entry{Proposal: lost + i, Version: locktable.MaxSemanticsVersion, Stamp: int64(i), Commands: open(lost + i)}
		l := &raft.Log{Index: i, Term: old.Term(), Data: mustEncode(t, entry)}
		l.Extensions = seal(l)
		if err := store.StoreLog(l); err != nil {
			t.Fatal(err)
		}
	}
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	old.kill()
	old.mustStart(false)
	leader := leaderOf(t, members)
	for round := range uint64(3) {
		for i := range uint64(appendMax) {
			if err := leader.propose(1000*round + i + 1); err != nil {
				t.Fatal(err)
			}
		}
		if err := leader.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	// The first append of that reign is still being tried, and may have an entry that would cut the lost branch off.
	other := members[0]
	if other == leader {
		other = members[1]
	}
	for _, to := range []*member{other, leader} {
		eventually(t, "it leads, although one slow sync of the two ends a reign", func() bool {
			now := leaderOf(t, members)
			if now != to {
				_ = now.TransferLeadership(t.Context(), to.ID())
			}
			return now == to
		})
	}
	away.cfg = nil
	away.mustStart(false)
	agree(t, members)
	if away.seen.restores() == 0 {
		t.Fatal("it came without a snapshot")
	}
	if err := leader.TransferLeadership(t.Context(), away.ID()); err != nil {
		t.Fatal(err)
	}
	away.waitLeading()
	fresh := newMember(t)
	fresh.time = clusterTiming
	fresh.join(away)
	agree(t, append(members, fresh))
	for i := range uint64(2*appendMax + 1) {
		if _, applied := fresh.seen.find(lost + i); applied {
			t.Fatalf("entry %d was applied, and never committed", i)
		}
	}
}

// withSnapshot starts a member that leads and has a snapshot of all that it has applied.
func withSnapshot(t *testing.T) *member {
	t.Helper()
	m := newMember(t)
	m.mustStart(true)
	m.waitLeading()
	if err := m.propose(1); err != nil {
		t.Fatal(err)
	}
	if err := m.Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	return m
}

// restoreNewest does what Raft does with a snapshot that the leader has sent.
func (m *member) restoreNewest() error {
	metas, err := m.snaps.List()
	if err != nil {
		return err
	}
	_, r, err := m.snaps.Open(metas[0].ID)
	if err != nil {
		return err
	}
	defer func() { _ = r.Close() }()
	return m.fsm.Restore(r)
}

// The request of a leader that had given up waiting for the answer may be read long after.
func TestSnapshotThatComesLateIsRefused(t *testing.T) {
	m := withSnapshot(t)
	if err := m.propose(2); err != nil {
		t.Fatal(err)
	}
	before := m.StateHash()
	if err := m.restoreNewest(); err == nil || !strings.Contains(err.Error(), "too late") {
		t.Errorf("got %v", err)
	}
	if after := m.StateHash(); after != before || m.Err() != nil {
		t.Errorf("state %+v after %+v, stopped because of %v", after, before, m.Err())
	}
}

// A restart reads the log that follows the snapshot: there is half as much of it, within bounds, give or take a quarter.
func TestSnapshotIsDueAfterHalfItsSizeInLog(t *testing.T) {
	const least = 1 << 20
	for snapshot, log := range map[int64]int{0: least, 6 * least: 3 * least, 100 * least: snapshotBytesMost * least} {
		trigger := snapshotTrigger{least: least, due: make(chan struct{}, 1)}
		trigger.follows(snapshot)
		if trigger.grow(log*3/4 - entryCost - 1); len(trigger.due) > 0 {
			t.Errorf("after %d bytes the next is due before %d of log", snapshot, log*3/4)
		}
		if trigger.grow(log/2 - entryCost + 1); len(trigger.due) == 0 {
			t.Errorf("after %d bytes the next is not due with %d of log", snapshot, log*5/4)
		}
	}
}

// Nodes have the same log, and do not all write their snapshots at the same place of it.
func TestSnapshotsOfNodesAreDueApart(t *testing.T) {
	const least, nodes = 1 << 20, 200
	early := 0
	for range nodes {
		trigger := snapshotTrigger{least: least, due: make(chan struct{}, 1)}
		trigger.follows(0)
		trigger.grow(least - entryCost)
		early += len(trigger.due)
	}
	if early < nodes/10 || early > nodes*9/10 {
		t.Errorf("%d of %d nodes begin a snapshot before the mean", early, nodes)
	}
}
