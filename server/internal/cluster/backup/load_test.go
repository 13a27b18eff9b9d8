package backup

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
	"github.com/holdfast-dev/holdfast/server/internal/replication/recovery"
)

// HF-24.7
func TestLoadReachesEveryIndexAndTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "c1", t.TempDir())
		for _, index := range []uint64{3, 9} {
			f.advanceTo(index, time.Second)
			f.base()
			time.Sleep(time.Second)
		}
		f.advanceTo(15, time.Second)
		for _, s := range [][2]uint64{{2, 5}, {4, 7}, {6, 6}, {10, 11}, {8, 12}, {13, 15}} { // as from competing leaders
			f.segment(s[0], s[1])
		}
		for _, e := range f.node.log[3:] {
			f.wantState(LoadOptions{ToIndex: e.Index}, e.Index)
			f.wantState(LoadOptions{ToTime: e.Appended}, e.Index)
			f.wantState(LoadOptions{ToTime: e.Appended.Add(-time.Millisecond)}, e.Index-1)
		}
		f.wantState(LoadOptions{}, 15)
		f.wantLoadError(LoadOptions{ToIndex: 2}, "before the oldest base backup, at index 3")
		f.wantLoadError(LoadOptions{ToIndex: 16}, "after the end of the archive, at index 15")
		f.wantLoadError(LoadOptions{ToTime: time.Now()}, "after the end of the archive")
	})
}

// HF-24.3, HF-24.7
func TestLoadNeverFallsBackSilently(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "c1", t.TempDir())
		f.base()
		f.advanceTo(9, 0)
		f.segment(2, 4)
		f.segment(7, 9)
		f.wantLoadError(LoadOptions{}, "entries 5 to 6 are missing; --to-index 4")
		f.wantState(LoadOptions{ToIndex: 4}, 4)

		middle := f.segment(5, 6)
		intact := readFile(t, middle)
		check(t, os.Truncate(middle, 200))
		f.wantLoadError(LoadOptions{}, "truncated; --to-index 4")
		f.wantState(LoadOptions{ToIndex: 4}, 4)

		other := newFixture(t, "c2", t.TempDir())
		other.advanceTo(6, 0)
		check(t, os.Rename(other.segment(5, 6), middle))
		f.wantLoadError(LoadOptions{}, "it is from cluster c2")
		_, err := open(t, middle).Load(t.Context(), LoadOptions{})
		wantError(t, err, "is a log segment")

		check(t, os.WriteFile(middle, intact, 0o600))
		check(t, os.Truncate(f.base(), 200))
		f.wantLoadError(LoadOptions{}, "--base-index")
		f.wantState(LoadOptions{BaseIndex: 8}, 9)
	})
}

// HF-24.3
func TestLoadRejectsNewerAndDivergentContent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, "c1", t.TempDir())
		path := f.base()
		f.advanceTo(2, 0)
		f.node.log[1].Hash++
		segment := f.segment(2, 2)
		f.wantLoadError(LoadOptions{}, "the state after entry 2 differs")

		check(t, os.Remove(segment))
		frame, err := logcodec.Encode(logcodec.Entry{Version: lockcmd.MaxSemanticsVersion + 1})
		check(t, err)
		f.node.log[1].Frame = frame
		f.segment(2, 2)
		f.wantLoadError(LoadOptions{}, "from a newer version: entry 2")

		state, err := decodeAll(t, new(decoder), readFile(t, path))
		check(t, err)
		state[len("HFSN")]++
		e, err := newEncoder(t.Context(), f.config.Source.Key)
		check(t, err)
		var object bytes.Buffer
		check(t, e.encode(&object, f.config.Source.header(Base, 0, f.current().base.Point), bytes.NewReader(state)))
		check(t, os.WriteFile(path, object.Bytes(), 0o600))
		f.wantLoadError(LoadOptions{}, "from a newer version: snapshot has format")
	})
}

// HF-24.8
func TestLoadDoesNotGuessTheIncarnation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(recovery.EpochStart(50)))
		dir := t.TempDir()
		live, rehearsal := newFixture(t, "c1", dir), newFixture(t, "c1", dir)
		live.wantLoadError(LoadOptions{}, "no backups found")
		rehearsal.node.table.Apply(lockcmd.Batch{
			Index: 2, Version: live.node.table.SemanticsVersion(), Commands: []lockcmd.Command{&lockcmd.Recover{Epoch: 50, SessionKey: 9}},
		})
		rehearsal.base()
		live.advanceTo(3, time.Second)
		live.skewedBase() // a scheduler that has not seen the rehearsal start would take it for a recovery
		live.wantLoadError(LoadOptions{}, "several epochs")
		live.wantState(LoadOptions{Epoch: new(live.node.table.Epoch())}, 3)
		live.wantState(LoadOptions{Latest: true}, 3)
		live.wantLoadError(LoadOptions{Latest: true, ToTime: time.Now().Add(-time.Second)}, "use --from-epoch")

		newFixture(t, "c2", dir).base()
		live.wantLoadError(LoadOptions{Latest: true}, "several clusters")
		live.wantState(LoadOptions{ClusterID: "c1", Latest: true}, 3)
		live.wantLoadError(LoadOptions{ClusterID: "c3"}, "no backup of the requested cluster")
	})
}

// HF-24.9
func TestRestoreExceedsMarkedEpochs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const aheadOfClock = lockcmd.MaxEpoch - 10
		time.Sleep(time.Until(recovery.EpochStart(50)))
		f := newFixture(t, "c1", t.TempDir())
		f.base()
		restore := func(opts recovery.Options, want uint32) string {
			opts.Dir = t.TempDir()
			if opts.Epoch == 0 {
				_, err := f.repo.Restore(t.Context(), f.wantState(LoadOptions{}, 1), opts)
				wantError(t, err, fmt.Sprint("must be at least ", want))
			}
			opts.Epoch, opts.AllowFutureEpoch = want, true
			report, err := f.repo.Restore(t.Context(), f.wantState(LoadOptions{}, 1), opts)
			check(t, err)
			if report.Epoch != want {
				t.Fatalf("got epoch %d, want %d", report.Epoch, want)
			}
			return strings.Join(report.Warnings, " ")
		}
		restore(recovery.Options{Epoch: aheadOfClock}, aheadOfClock)
		restore(recovery.Options{DryRun: true}, aheadOfClock+1)
		restore(recovery.Options{}, aheadOfClock+1)
		f.faults.down.Store(true)
		if warnings := restore(recovery.Options{}, aheadOfClock+2); !strings.Contains(warnings, "cannot be recorded") {
			t.Errorf("got %q, want a warning about the marker", warnings)
		}
	})
}

// HF-24.9: a bucket takes an object with the content of a write for that write's own.
func TestMarkersOfEqualRestoresDiffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const epoch = lockcmd.MaxEpoch - 10
		f := newFixture(t, "c1", t.TempDir())
		f.base()
		var markers [2]string
		for i := range markers {
			_, err := f.repo.Restore(t.Context(), f.wantState(LoadOptions{}, 1), recovery.Options{Dir: t.TempDir(), Epoch: epoch, AllowFutureEpoch: true})
			check(t, err)
			key := fmt.Sprint(markerPrefix("c1"), epoch)
			markers[i] = string(readFile(t, f.repo.root.Join(key)))
			check(t, f.repo.store.Delete(t.Context(), key))
		}
		if markers[0] == markers[1] {
			t.Errorf("got %q twice, want two different markers", markers[0])
		}
	})
}
