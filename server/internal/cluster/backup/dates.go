package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/recovery"
)

// Objects are ordered by index. Their dates come from clocks that may have been wrong, so whatever depends on
// a date first checks it against that order and against this machine's clock (HF-24.12).

// maxClockSkew is the difference between two dates that does not show a wrong clock.
const maxClockSkew = time.Minute

func inFuture(t time.Time) bool { return time.Until(t) > maxClockSkew }

// lastObject returns the object with the highest index, or zero.
func lastObject(objects ...[]Object) (last Object) {
	for _, o := range slices.Concat(objects...) {
		if o.Index >= last.Index {
			last = o
		}
	}
	return last
}

// lastRunTime returns when an incarnation wrote the last of its objects. A date in the future counts only on the
// last object, because an earlier one shows that the clock was corrected since.
func lastRunTime(objects []Object) time.Time {
	last := lastObject(objects).Time
	for _, o := range objects {
		if o.Time.After(last) && !inFuture(o.Time) {
			last = o.Time
		}
	}
	return last
}

// CheckAge returns an error unless the state is known to be at most maxAge old.
func (s *State) CheckAge(maxAge time.Duration) error {
	if inFuture(s.Time) {
		return errorf("correct the clock of this machine or of the leader",
			"the state at %v is dated in the future, so --max-age cannot be checked", s.Point)
	}
	if age := time.Since(s.Time); age > maxAge {
		return errorf("holdfast cluster doctor shows why backups fail",
			"the state at %v is %s old, which exceeds --max-age %s", s.Point, age.Round(min(maxAge, time.Second)), maxAge)
	}
	return nil
}

// latest returns the timeline with the most recent base backup. timelines are of one cluster, in order of epoch.
func latest(timelines []Timeline) (Timeline, error) {
	chosen := slices.MaxFunc(timelines, func(a, b Timeline) int { return a.newestBase().Time.Compare(b.newestBase().Time) })
	for _, t := range timelines {
		taken := t.newestBase().Time
		fast := t.Epoch == chosen.Epoch && inFuture(taken)
		slow := t.Epoch > chosen.Epoch && max(lastRunTime(t.Bases).Sub(taken), recovery.EpochStart(t.Epoch).Sub(taken)) > maxClockSkew
		if len(timelines) > 1 && (fast || slow) {
			return Timeline{}, errorf("choose one with --from-epoch",
				"--latest cannot order the epochs, because a wrong clock has dated the last base backup of epoch %d: %s", t.Epoch, describe(timelines))
		}
	}
	return chosen, nil
}

// checkTimeTarget returns an error unless the dates in the archive place target between s and the entry after it.
// next is that entry, or zero if it was not read.
func (r *Repository) checkTimeTarget(ctx context.Context, target time.Time, s *State, next Point) error {
	segments, err := r.objects(ctx, s.Base.Incarnation, Segment, 0)
	if err != nil {
		return err
	}
	refuse := func(p Point) error {
		return errorf(fmt.Sprintf("use --to-index; the target may be index %d, and %s", s.Index, listHint),
			"--to-time %s is ambiguous, because a clock has jumped: the archive has %v and %v", FormatTime(target), s.Point, p)
	}
	if inFuture(next.Time) {
		return refuse(next)
	}
	nextTime := cmp.Or(next.Time, s.Time)
	for _, o := range segments {
		earlierIsLate := o.Index <= s.Index && !inFuture(o.Time) && (o.Time.After(target) || o.Time.Sub(s.Time) > maxClockSkew)
		laterIsEarly := o.Index > s.Index && (o.Time.Before(target) || nextTime.Sub(o.Time) > maxClockSkew)
		if earlierIsLate || laterIsEarly {
			return refuse(o.Point)
		}
	}
	return nil
}
