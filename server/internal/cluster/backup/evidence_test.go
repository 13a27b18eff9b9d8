package backup

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/rollback"
	"github.com/holdfast-dev/holdfast/server/internal/replication/recovery"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption/encryptiontest"
)

// inEachFormat runs a test with a cluster that writes format 1, and with one that writes format 2.
func inEachFormat(t *testing.T, test func(t *testing.T, f *fixture, chained bool)) {
	for name, chained := range map[string]bool{"format 1": false, "format 2": true} {
		t.Run(name, func(t *testing.T) { inFormat(t, chained, test) })
	}
}

func inFormat(t *testing.T, chained bool, test func(t *testing.T, f *fixture, chained bool)) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(recovery.EpochStart(1e6)))
		f := newFixture(t, "c1", t.TempDir())
		f.commit()
		if chained {
			f.commit(&lockcmd.SetSemantics{Version: chainedSemantics})
		} else {
			f.commit()
		}
		test(t, f, chained)
	})
}

func (f *fixture) ask(ctx context.Context) (rollback.Evidence, error) {
	in := f.config.Source.incarnation()
	return Witness(f.dir(), nil).Ask(ctx, rollback.Self{Incarnation: datadir.Incarnation{ClusterID: in.ClusterID, Epoch: in.Epoch}})
}

func (f *fixture) wantWitness(kind rollback.Kind, index uint64) {
	f.t.Helper()
	if got, err := f.ask(f.t.Context()); err != nil || got.Kind != kind || got.Index != index {
		f.t.Fatalf("got %+v and %v, want kind %v and index %d", got, err, kind, index)
	}
}

// wantReport checks the evidence that the scheduler has reported. An empty detail means none.
func (f *fixture) wantReport(detail string) {
	f.t.Helper()
	got := f.evidence.Load()
	if (got == nil) != (detail == "") || got != nil && (got.Kind != rollback.Diverged || !strings.Contains(got.Detail, detail)) {
		f.t.Fatalf("got the evidence %+v, want %q", got, detail)
	}
}

// recovered returns a node of a later epoch, which is that of the clock.
func (f *fixture) recovered() *fixture {
	later := f.replica(f.dir())
	epoch, err := recovery.EpochAt(time.Now())
	check(f.t, err)
	later.commit(&lockcmd.Recover{Epoch: epoch, SessionKey: 9})
	return later
}

// HF-24.13
func TestRevertedClusterIsReportedBeforeItArchives(t *testing.T) {
	for name, c := range map[string]struct {
		index     uint64
		lateMount bool
		want      string
	}{
		"still behind":        {6, false, "reaches index 10, but the cluster is at index 6"},
		"ahead by now":        {20, false, "another entry at index 10"},
		"behind a late mount": {20, true, "another entry at index 10"},
	} {
		t.Run(name, func(t *testing.T) {
			inEachFormat(t, func(t *testing.T, f *fixture, _ bool) {
				reverted := f.replica(f.dir())
				stop := f.run(true)
				f.advanceTo(10, time.Second)
				stop()
				reverted.wantWitness(rollback.Committed, 10)
				before, away := encryptiontest.HashFiles(t, f.dir()), filepath.Join(t.TempDir(), "away")

				if c.lateMount {
					check(t, os.Rename(f.dir(), away))
					if _, err := reverted.ask(t.Context()); err == nil {
						t.Error("a missing directory passes for an empty store")
					}
				}
				reverted.faults.setOutage(!c.lateMount)
				reverted.run(true)
				reverted.advanceTo(c.index, time.Minute)
				reverted.wantReport("")
				if c.lateMount {
					check(t, os.RemoveAll(f.dir()))
					check(t, os.Rename(away, f.dir()))
					reverted.advanceTo(c.index+1, 0)
				}
				reverted.faults.setOutage(false)
				settle(watchInterval + pollInterval)
				reverted.wantReport(c.want)
				settle(2 * time.Hour)
				if after := encryptiontest.HashFiles(t, f.dir()); len(after) != len(before) {
					t.Errorf("the store has %d objects, want the earlier %d", len(after), len(before))
				}
			})
		})
	}
}

// HF-24.13
func TestBaseBackupOfAnotherHistoryIsReported(t *testing.T) {
	inEachFormat(t, func(t *testing.T, f *fixture, chained bool) {
		reverted := f.replica(f.dir())
		f.advanceTo(10, time.Second)
		f.base()
		reverted.advanceTo(20, time.Second)
		reverted.run(false)
		reverted.wantReport(map[bool]string{true: "another entry at index 10"}[chained])
	})
}

// HF-24.13
func TestLaggingFollowerIsNotReported(t *testing.T) {
	inEachFormat(t, func(t *testing.T, f *fixture, _ bool) {
		follower := f.replica(f.dir())
		f.run(true)
		f.advanceTo(10, time.Second)
		follower.config.Source.Barrier = func(context.Context) error {
			follower.catchUp(f)
			return nil
		}
		follower.run(false)
		follower.wantReport("")
		if held := follower.node.held.Load(); held < 9 {
			t.Errorf("the follower holds the log from index %d, want 9 or 10", held)
		}
	})
}

// HF-24.13
func TestLaterEpochCountsOnceItHasRun(t *testing.T) {
	inEachFormat(t, func(t *testing.T, f *fixture, _ bool) {
		f.skew = 400 * 24 * time.Hour // its dates do not save the old epoch
		f.skewedBase()
		_, err := f.repo.Restore(t.Context(), f.wantState(LoadOptions{}, 3), recovery.Options{Dir: t.TempDir(), Epoch: 1e6})
		check(t, err)
		f.wantWitness(rollback.Committed, 3)

		later := f.recovered()
		later.base()
		later.wantWitness(rollback.Committed, 4)
		f.wantWitness(rollback.Diverged, 0)
		ctx, foundLeader := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, foundLeader)
		if got, _ := f.ask(ctx); got.Kind != 0 {
			t.Errorf("got %+v for a node that has found its leader", got)
		}

		f.run(false)
		f.wantReport("")
		f.setLeader(true)
		f.wantReport("the later epoch")
	})
}

// HF-24.13
func TestRehearsalDoesNotStopTheCluster(t *testing.T) {
	for name, wait := range map[string]func(stop func()){
		"running": func(func()) { settle(watchInterval + pollInterval) },
		"stopped": func(stop func()) { stop() },
	} {
		t.Run(name, func(t *testing.T) {
			inEachFormat(t, func(t *testing.T, f *fixture, _ bool) {
				stop := f.run(true)
				f.recovered().base()
				wait(stop)
				restarted := f.replica(f.dir())
				restarted.wantWitness(rollback.Committed, 3)
				restarted.run(true)
				f.wantReport("")
				restarted.wantReport("")
			})
		})
	}
}

// HF-24.13: a version that writes format 1 may not know the marker.
func TestDatesShowARehearsalOnlyInFormat1(t *testing.T) {
	inEachFormat(t, func(t *testing.T, f *fixture, chained bool) {
		f.base()
		f.recovered().base()
		f.advanceTo(5, time.Second)
		f.segment(4, 5)
		if chained {
			f.wantWitness(rollback.Diverged, 0)
		} else {
			f.wantWitness(rollback.Committed, 5)
		}
	})
}
