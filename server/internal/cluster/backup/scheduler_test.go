package backup

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/age"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup/store"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/encryptiontest"
)

// runUntil runs the scheduler in the background. The test waits for its last write before it removes the store.
func (f *fixture) runUntil(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { f.Run(ctx) })
	f.t.Cleanup(wg.Wait)
}

// start runs the scheduler as the leader.
func (f *fixture) start() {
	f.runUntil(f.t.Context())
	f.setLeader(true)
}

func (f *fixture) setLeader(leader bool) {
	f.leader.Store(leader)
	settle(2 * time.Second)
}

func settle(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// wantStore compares the indexes of the base backups and the restorable ranges.
func (f *fixture) wantStore(want string) {
	f.t.Helper()
	timelines, err := f.repo.List(f.t.Context())
	check(f.t, err)
	var got []string
	for _, b := range timelines[0].Bases {
		got = append(got, fmt.Sprint(b.Index))
	}
	for _, w := range timelines[0].Windows {
		got = append(got, fmt.Sprintf("[%d,%d]", w.From.Index, w.To.Index))
	}
	if strings.Join(got, " ") != want {
		f.t.Fatalf("got %v, want %s", got, want)
	}
}

func (f *fixture) wantFailure(want string) {
	f.t.Helper()
	if got := f.Status().GetError(); !strings.Contains(got, want) || want == "" && got != "" {
		f.t.Fatalf("got the error %q in the status, want %q", got, want)
	}
}

// HF-24.4
func TestNewLeaderContinuesArchiveAndSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "c1", t.TempDir())
		f.start()
		f.advanceTo(35, 0) // several segments
		settle(time.Second)
		f.wantStore("1 [1,35]")

		f.setLeader(false)
		f.advanceTo(40, 0)
		f.base() // ahead of the archive
		f.wantStore("1 40 [1,35] [40,40]")
		if f.Status() != nil || f.node.held.Load() != 35 {
			t.Errorf("a follower reports %v and holds index %d", f.Status(), f.node.held.Load())
		}
		f.faults.down.Store(true)
		f.advanceTo(42, 29*time.Minute)
		f.faults.down.Store(false)
		f.setLeader(true)
		f.wantStore("1 40 [1,42]")
		settle(2 * time.Minute)
		f.wantStore("1 40 42 [1,42]")
	})
}

// HF-24.5
func TestOutageIsReportedAndRepaired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "c1", t.TempDir())
		f.start()
		f.faults.hung.Store(true)
		f.advanceTo(3, time.Minute)
		f.wantFailure("deadline exceeded")
		if lag := f.Status().GetArchiveLag().AsDuration(); lag < 2*time.Minute || f.node.held.Load() != 1 {
			t.Fatalf("got a lag of %v and a hold from %d, want 2m and 1", lag, f.node.held.Load())
		}
		f.faults.hung.Store(false)
		settle(segmentTimeout)
		f.wantStore("1 [1,3]")
		f.wantFailure("")

		f.faults.down.Store(true)
		f.advanceTo(5, maxHoldTime)
		if held := f.node.held.Load(); held != 3 {
			t.Fatalf("the log is held from index %d, want 3", held)
		}
		f.node.retiring.Store(true)
		settle(time.Second)
		if held := f.node.held.Load(); held != 0 {
			t.Fatalf("the log is still held from index %d", held)
		}
		f.node.compacted.Store(5)
		settle(time.Minute)
		f.wantFailure("store is down")
		f.faults.down.Store(false)
		settle(maxBackoff)
		f.advanceTo(7, 2*time.Second)
		f.wantStore("1 5 [1,3] [5,7]")
		f.wantFailure("")
		f.wantState(LoadOptions{}, 7)
		f.wantLoadError(LoadOptions{ToIndex: 4}, "entries 4 to 5 are missing")

		f.setLeader(false)
		f.advanceTo(9, 0)
		f.setLeader(true)
		f.wantStore("1 5 [1,3] [5,9]")
	})
}

// HF-24.6
func TestRetentionKeepsTheWholeWindow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		f, other := newFixture(t, "c1", dir), newFixture(t, "c2", dir)
		f.config.Interval, f.config.Retention = time.Minute, 150*time.Second
		first := f.base()
		kept := map[string]bool{other.base(): true, first + ".note": true, first + store.PartialInfix + "1": false}
		for path := range kept {
			check(t, os.WriteFile(path, nil, 0o600))
		}
		f.start()
		f.advanceTo(2, time.Minute)
		kept[f.segment(2, 2)] = false
		f.advanceTo(7, time.Minute)
		f.wantStore("4 5 6 7 [4,7]")
		f.wantState(LoadOptions{ClusterID: "c1", ToTime: time.Now().Add(-f.config.Retention)}, 5)
		for path, want := range kept {
			if _, err := os.Stat(path); (err == nil) != want {
				t.Errorf("%s: got %v, want it to be kept: %v", path, err, want)
			}
		}

		f.faults.lossy.Store(true)
		settle(10 * time.Minute)
		f.wantFailure("truncated")
		f.wantStore("4 5 6 7 [4,7]")
		check(t, f.repo.prune(t.Context(), f.config.Source.incarnation(), age.New(), 0))
		f.wantStore("6 7 [6,7]")
	})
}

func TestLongLogCausesAnEarlyBaseBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "c1", t.TempDir())
		f.start()
		f.update(func(st *schedulerState) { st.replayBytes = maxReplayBytes })
		f.advanceTo(3, time.Minute)
		f.wantStore("1 2 [1,3]")
	})
}

// HF-24.2: the newest state must not need the old key, although a segment was written during the base backup.
func TestNewKeyRestoresTheNewestStateAfterRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "c1", t.TempDir())
		key := encryptiontest.NewSource(t)
		f.config.Source.Key = key
		f.start()
		f.advanceTo(3, 2*time.Second)
		line, _ := encryption.GenerateKey()
		encryptiontest.WriteKeys(t, key.Location, line)
		f.faults.slowBases.Store(true)
		f.KeysRotated()
		settle(time.Second)
		f.advanceTo(5, time.Minute)
		f.wantState(LoadOptions{Key: key}, 5)
		f.wantLoadError(LoadOptions{Key: key, ToIndex: 2}, "wrong encryption key")
	})
}

// HF-24.4
func TestLostObjectsCauseABaseBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		f := newFixture(t, "c1", dir)
		f.start()
		f.advanceTo(4, checkInterval)
		f.wantStore("1 [1,4]")

		check(t, os.Remove(f.segment(3, 3)))
		timelines, err := f.repo.List(t.Context())
		check(t, err)
		if got := timelines[0].Gaps; !slices.Equal(got, []Gap{{3, 3}}) {
			t.Errorf("got the gaps %v, want only entry 3", got)
		}
		settle(checkInterval)
		f.advanceTo(6, checkInterval)
		f.wantStore("1 4 [1,2] [4,6]")

		check(t, os.RemoveAll(dir))
		f.faults.down.Store(true)
		settle(checkInterval)
		f.wantFailure("store is down")
		if status := f.Status(); status.GetLastBackupTime() != nil {
			t.Errorf("the status still reports a backup: %v", status)
		}
		f.faults.down.Store(false)
		settle(maxBackoff)
		f.advanceTo(8, checkInterval)
		f.wantStore("6 [6,8]")
		f.wantState(LoadOptions{}, 8)
	})
}
