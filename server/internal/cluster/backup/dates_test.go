package backup

import (
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/recovery"
)

const day = 24 * time.Hour

// writeBlip archives entries 4 to 12, ten minutes apart. The clock is off by skew for 7 and 8, and the leader takes
// a base backup at each jump. It returns the true times by index.
func (f *fixture) writeBlip(skew time.Duration) map[uint64]time.Time {
	f.base()
	times := map[uint64]time.Time{}
	for index := uint64(4); index <= 12; index++ {
		time.Sleep(10 * time.Minute)
		f.skew = map[uint64]time.Duration{7: skew, 8: skew}[index]
		times[index] = time.Now()
		f.advanceTo(index, 0)
		f.segment(index, index)
		if index == 7 || index == 9 {
			f.skewedBase()
		}
	}
	return times
}

// HF-24.12
func TestTimeTargetIsRightOrRefused(t *testing.T) {
	for _, skew := range []time.Duration{400 * day, -400 * day, 35 * time.Minute, -25 * time.Minute} {
		t.Run(fmt.Sprint(skew), func(t *testing.T) {
			inEachFormat(t, func(t *testing.T, f *fixture, _ bool) {
				times := f.writeBlip(skew)
				for index := uint64(4); index < 12; index++ {
					state, err := f.repo.Load(t.Context(), LoadOptions{ToTime: times[index].Add(time.Minute)})
					if err == nil && state.Index != index {
						t.Errorf("got index %d for the time of index %d", state.Index, index)
					}
					if mustWork := skew == 400*day && (index < 6 || index > 8) || skew < 0 && index > 8; err != nil && mustWork {
						t.Errorf("the time of index %d: %v", index, err)
					}
				}
			})
		})
	}
}

// HF-24.12
func TestRestoreWorksOnceTheClockIsCorrected(t *testing.T) {
	for _, skew := range []time.Duration{400 * day, -400 * day} {
		t.Run(fmt.Sprint(skew), func(t *testing.T) {
			inEachFormat(t, func(t *testing.T, f *fixture, _ bool) {
				f.writeBlip(skew)
				restore := func(o LoadOptions, index uint64) error {
					_, err := f.repo.Restore(t.Context(), f.wantState(o, index), recovery.Options{Dir: t.TempDir(), DryRun: true})
					return err
				}
				check(t, restore(LoadOptions{}, 12))
				check(t, restore(LoadOptions{ToIndex: 5}, 5))
				check(t, f.wantState(LoadOptions{}, 12).CheckAge(time.Minute))

				f.skew = skew
				f.advanceTo(13, 0)
				f.skewedBase()
				wantError(t, f.wantState(LoadOptions{}, 13).CheckAge(day), "--max-age")
				if err := restore(LoadOptions{}, 13); (err != nil) != (skew > 0) {
					t.Errorf("got %v for an archive that ends during the jump", err)
				}
				f.skew = 0
				f.advanceTo(14, 0)
				f.run(true)
				f.wantStore("3 7 9 13 14 [3,14]")
			})
		})
	}
}

// HF-24.12
func TestSegmentFromTheFutureCausesABaseBackup(t *testing.T) {
	inEachFormat(t, func(t *testing.T, f *fixture, _ bool) {
		f.base()
		f.skew = 30 * time.Minute
		f.advanceTo(4, 0)
		f.segment(4, 4)
		f.run(true)
		settle(10 * time.Minute)
		f.wantStore("3 4 [3,4]")
		check(t, f.wantState(LoadOptions{}, 4).CheckAge(time.Hour))
	})
}

// HF-24.9
func TestRestoreExceedsTokensAfterItsTarget(t *testing.T) {
	inFormat(t, true, func(t *testing.T, f *fixture, _ bool) { // tokens follow the clock from semantics version 2 on
		f.base()
		f.commit(&lockcmd.BeginTerm{TokenFloor: uint64(time.Now().Add(400 * day).UnixMicro())})
		f.segment(4, 4)
		_, err := f.repo.Restore(t.Context(), f.wantState(LoadOptions{ToIndex: 3}, 3), recovery.Options{Dir: t.TempDir()})
		wantError(t, err, fmt.Sprint("must be at least ", f.node.table.MinNextEpoch()))
	})
}

// HF-24.8, HF-24.12
func TestLatestRefusesWrongDates(t *testing.T) {
	for name, c := range map[string]struct{ old, recovered time.Duration }{"fast": {old: day}, "slow": {recovered: -day}} {
		t.Run(name, func(t *testing.T) {
			inEachFormat(t, func(t *testing.T, f *fixture, _ bool) {
				f.skew = c.old
				f.skewedBase()
				time.Sleep(time.Hour)
				later := f.recovered()
				later.skew = c.recovered
				later.skewedBase()
				f.wantLoadError(LoadOptions{Latest: true}, "cannot order the epochs")
			})
		})
	}
}

// HF-24.6: the base backups look 400 days old, as they do to a leader whose clock has jumped ahead.
func TestRetentionCountsOnlyMeasuredTime(t *testing.T) {
	inEachFormat(t, func(t *testing.T, f *fixture, _ bool) {
		f.skew = -400 * day
		for index := range uint64(3) {
			f.advanceTo(3+index, 0)
			f.segment(3+index, 3+index)
			f.skewedBase()
		}
		f.skew = 0
		for _, want := range []string{"3 4 5 6 [3,6]", "3 4 5 6 7 [3,7]", "6 7 8 [6,8]"} { // each leader measures 2 minutes
			f = f.replica(f.dir())
			f.config.Interval, f.config.Retention = time.Hour, 3*time.Minute
			f.advanceTo(f.node.AppliedIndex()+1, 0)
			stop := f.run(true)
			settle(2 * time.Minute)
			stop()
			f.wantStore(want)
			time.Sleep(day)
		}
	})
}
