package doctor

import (
	"math"
	"slices"
	"time"
)

// A trend keeps the floor of a resource's usage, which is its minimum in each step. A sawtooth whose period is
// shorter than a step has a level floor. One with a longer period never rises above its earlier floors. A leak
// raises the floor in most steps, unlike a single jump:
//
//	floors              median increase   forecast
//	10 10 10 10 10 10   0                 none
//	10 10 10 60 60 60   0                 none
//	10 12 14 16 18 20   2                 the room that is left / 2, in steps
//	the same after 30   2                 none until the floors are above 30
//
// Several step sizes cover both a runaway client and a leak that takes days.
var steps = [...]time.Duration{10 * time.Second, 2 * time.Minute, 20 * time.Minute, 4 * time.Hour}

const (
	windowSteps = 6                // floors from which a rate is derived
	keptSteps   = 11 * windowSteps // floors that a trend keeps for each step size

	// minHistory is the window of the second step size. A shorter history can reveal a leak, but not rule one out.
	minHistory = 12 * time.Minute

	// A rate is extrapolated for at most maxReach windows, and is urgent within urgentReach of them.
	urgentReach, maxReach     = 30, 300
	urgentHorizon, maxHorizon = 7 * day, 30 * day
)

// Forecast says when a resource runs out at the rate of the last Window. The zero value means that it does not.
type Forecast struct{ Remaining, Window time.Duration }

func (f Forecast) isUrgent() bool { return f.Remaining <= min(urgentReach*f.Window, urgentHorizon) }

// trend is the history of one resource. The zero value is empty.
type trend struct {
	start  time.Time
	latest float64
	scales [len(steps)]struct {
		step          int64     // number of the current step
		floor, peak   float64   // of the current step so far
		floors, peaks []float64 // of the completed steps, oldest first
	}
}

func (t *trend) add(now time.Time, used float64) {
	first := t.start.IsZero()
	if first {
		t.start = now
	}
	t.latest = used
	for i := range t.scales {
		s, step := &t.scales[i], int64(now.Sub(t.start)/steps[i])
		if step != s.step {
			oldest := max(0, len(s.floors)+1-keptSteps)
			s.floors, s.peaks = append(s.floors[oldest:], s.floor), append(s.peaks[oldest:], s.peak)
		}
		if first || step != s.step {
			s.step, s.floor, s.peak = step, used, used
		}
		s.floor, s.peak = min(s.floor, used), max(s.peak, used)
	}
}

// earlierHigh returns the level that the floors of a step size must exceed to be more than another tooth. The
// small sizes keep too few floors, and also use the peaks of the last day, except those that overlap their window.
func (t *trend) earlierHigh(scale int) float64 {
	floors := t.scales[scale].floors
	high := highest(floors[:max(0, len(floors)-windowSteps)])
	for i := scale + 1; i < len(steps)-1; i++ {
		peaks := t.scales[i].peaks
		high = max(high, highest(peaks[:max(0, len(peaks)-1)]))
	}
	return high
}

func highest(values []float64) float64 {
	if len(values) == 0 {
		return math.Inf(-1)
	}
	return slices.Max(values)
}

// forecast returns when the usage will have grown by room. Of several forecasts, it prefers an urgent one, and
// then the earliest.
func (t *trend) forecast(room float64) (best Forecast) {
	for i, s := range t.scales {
		increase := steadyIncrease(s.floors, t.earlierHigh(i), t.latest)
		if increase <= 0 || room <= 0 {
			continue
		}
		window, remaining := windowSteps*steps[i], room/increase*float64(steps[i])
		if remaining > float64(min(maxReach*window, maxHorizon)) {
			continue
		}
		f := Forecast{time.Duration(remaining), window}
		if best.Window == 0 || f.isUrgent() && !best.isUrgent() || f.isUrgent() == best.isUrgent() && f.Remaining < best.Remaining {
			best = f
		}
	}
	return best
}

// steadyIncrease returns the median increase between the last floors, or 0 unless they are still rising.
func steadyIncrease(floors []float64, earlierHigh, latest float64) float64 {
	if len(floors) < windowSteps {
		return 0
	}
	window := floors[len(floors)-windowSteps:]
	var increases []float64
	for i := 1; i < windowSteps; i++ {
		increases = append(increases, window[i]-window[i-1])
	}
	if slices.Min(increases) < 0 || latest <= window[windowSteps-1] || window[windowSteps/2] <= earlierHigh {
		return 0
	}
	slices.Sort(increases)
	return increases[len(increases)/2]
}
