package recovery

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// A copy of a backup cannot know which epochs other recoveries have used, so epochs come from the wall
// clock: an epoch is a number of seconds since 2026-01-01 UTC (HF-23.4).

const (
	epochOriginUnix = lockcmd.EpochOrigin
	// A clock is plausible from maxClockSkew before the source's time until maxSourceAge after it.
	maxClockSkew = time.Minute
	maxSourceAge = 366 * 24 * time.Hour
	// maxClockWait limits the wait for the clock to pass the chosen epoch.
	maxClockWait    = 5 * time.Second
	maxReservations = 100
)

const clockAdvice = "correct the clock, or set --epoch to the true number of seconds since 2026-01-01 UTC, " +
	"which is $(($(date +%s) - 1767225600)) on a machine with a correct clock"

func epochAt(t time.Time) int64 { return t.Unix() - epochOriginUnix }

// EpochAt returns the epoch of a point in time, or an error if it is outside the range of epochs.
func EpochAt(t time.Time) (uint32, error) {
	epoch := epochAt(t)
	if epoch < 1 || epoch > lockcmd.MaxEpoch {
		return 0, fmt.Errorf("the clock reads %s, which is outside the range of epochs", t.UTC().Format(time.RFC3339))
	}
	return uint32(epoch), nil
}

// TokenOffset returns the number of tokens that a recovery skips. It preserves the order of recovery IDs (HF-23.6).
func TokenOffset(recoveryID uint32) uint32 {
	return uint32(uint64(recoveryID) * lockcmd.MaxTokenOffset >> 32)
}

// EpochStart returns the time at which the clock first yields an epoch.
func EpochStart(epoch uint32) time.Time { return time.Unix(epochOriginUnix+int64(epoch), 0).UTC() }

// epochEnd returns the time from which the clock yields a higher epoch.
func epochEnd(epoch uint32) time.Time { return EpochStart(epoch).Add(time.Second) }

func chooseEpoch(now time.Time, src Source, opts Options) (epoch uint32, warnings []string, err error) {
	lowest := max(int64(src.Table.MinNextEpoch()), int64(opts.KnownEpoch)+1)
	chosen := max(lowest, int64(opts.Epoch))
	latest := now // that the true time can plausibly be
	switch problem := clockProblem(now, src.Time); {
	case problem == "":
		chosen = max(chosen, epochAt(now), epochAboveLostTokens(now, src, opts))
	case opts.Epoch == 0:
		return 0, nil, &Error{"cannot choose an epoch: " + problem, clockAdvice}
	case int64(opts.Epoch) < lowest:
		return 0, nil, &Error{fmt.Sprintf("--epoch is %d, but must be at least %d", opts.Epoch, lowest), clockAdvice}
	default:
		chosen = max(chosen, earliestTrueEpoch(now, src))
		if limit := src.Time.Add(maxSourceAge); limit.After(now) {
			latest = limit
		}
		warnings = append(warnings, "Fencing depends on --epoch being above that of every earlier recovery, because "+problem+".")
	}
	if chosen > lockcmd.MaxEpoch {
		return 0, nil, &Error{fmt.Sprintf("epoch %d exceeds the limit of %d", chosen, uint32(lockcmd.MaxEpoch)), "check --epoch and the clock"}
	}
	if err := CheckFutureEpoch(latest, uint32(lowest), opts); err != nil {
		return 0, nil, err
	}
	if end := epochEnd(uint32(chosen)); end.Sub(now) > maxClockWait {
		warnings = append(warnings, fmt.Sprintf("Epoch %d is ahead of the clock. Until %s, a recovery from older state needs a higher --epoch.",
			chosen, end.Format(time.RFC3339)))
	}
	return uint32(chosen), warnings, nil
}

// epochAboveLostTokens matters for a source whose tokens are ahead of the clock, which then says nothing about
// those issued since. It returns an epoch that they cannot have reached, or 0 without --allow-future-epoch.
func epochAboveLostTokens(now time.Time, src Source, opts Options) int64 {
	if !opts.AllowFutureEpoch || src.Time.IsZero() {
		return 0
	}
	const epochAtMaxRate = 2 * time.Second // see lockcmd.MaxTokenRate
	return int64(src.Table.MinNextEpoch()) + int64((now.Sub(src.Time)+epochAtMaxRate-1)/epochAtMaxRate)
}

// earliestTrueEpoch bounds the true time from below when the clock and the source's time disagree, so that an
// --epoch just above the source's tokens does not repeat later ones. Either time may be the right one, but a
// clock that is behind those tokens is of no use. It returns 0 if there is no bound.
func earliestTrueEpoch(now time.Time, src Source) int64 {
	earliest := epochAt(src.Time)
	if epochAt(now) >= int64(src.Table.MinNextEpoch()) {
		earliest = min(earliest, epochAt(now))
	}
	if earliest > lockcmd.MaxEpoch {
		return 0
	}
	return earliest
}

// CheckFutureEpoch returns an error if a recovery would use an epoch that is ahead of now, unless the operator
// has both named and allowed it. lowest is the lowest epoch that the source accepts. The clock cannot order
// recoveries to such epochs, so two of them could issue the same tokens (HF-23.4).
func CheckFutureEpoch(now time.Time, lowest uint32, opts Options) error {
	end := epochEnd(max(lowest, opts.Epoch))
	switch {
	case end.Sub(now) <= maxClockWait:
	case opts.Epoch < lowest:
		return &Error{
			fmt.Sprintf("the new epoch must be at least %d, which is ahead of the clock until %s, so another recovery may have used it",
				lowest, end.Format(time.RFC3339)),
			"correct the clock or wait; otherwise pass --allow-future-epoch and an --epoch above that of every earlier restore, recovery and promotion",
		}
	case !opts.AllowFutureEpoch:
		return &Error{
			fmt.Sprintf("--epoch %d is ahead of the clock until %s, so later recoveries could repeat or lower fencing tokens",
				opts.Epoch, end.Format(time.RFC3339)),
			"an epoch counts seconds since 2026-01-01 UTC, not since 1970; omit --epoch, or add --allow-future-epoch to exceed an earlier future epoch",
		}
	}
	return nil
}

// clockProblem returns why now is implausible for recovering state from the time saved, or "".
func clockProblem(now, saved time.Time) string {
	reads, state := "the clock reads "+now.UTC().Format(time.RFC3339), saved.UTC().Format(time.RFC3339)
	switch {
	case epochAt(now) <= 0 || epochAt(now) > lockcmd.MaxEpoch:
		return reads + ", which is not between 2026 and 2152"
	case saved.IsZero():
	case saved.Sub(now) > maxClockSkew:
		return reads + ", which is before the state was saved (" + state + ")"
	case now.Sub(saved) > maxSourceAge:
		return reads + ", which is more than a year after the state was saved (" + state + ")"
	}
	return ""
}

// reserve returns the first epoch from first on that record accepts.
func reserve(ctx context.Context, first uint32, record func(context.Context, uint32) error) (uint32, error) {
	if record == nil {
		return first, nil
	}
	for epoch := first; epoch < first+maxReservations; epoch++ {
		if err := record(ctx, epoch); !errors.Is(err, ErrEpochTaken) {
			return epoch, err
		}
	}
	return 0, fmt.Errorf("reserve one of %d epochs from %d: %w", maxReservations, first, ErrEpochTaken)
}

// waitUntilPast waits until the clock yields a higher epoch. It does not wait for an epoch that is far
// ahead, about which chooseEpoch has warned.
func waitUntilPast(ctx context.Context, epoch uint32) error {
	if wait := time.Until(epochEnd(epoch)); wait <= maxClockWait {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}
