package history

import (
	"math"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/wallclock"
)

// Dates that step back prove that a leader's clock was wrong: fast before the step, or slow after it. A step
// forward of the same size shows which, and delimits the misdated records:
//
//	dates   10  11  511  512  14  15      the two between 11 and 14 were written by a fast clock
//	dates   510  511  12  13  514  515    the two between 511 and 514 were written by a slow one
//
// A step forward alone cannot be told from an idle period.

const maxClockStep = int64(wallclock.Tolerance / time.Microsecond)

// misdated is a run of records whose dates are wrong.
type misdated struct {
	after, upTo position // contain the run
	first, last int64    // the dates that it has
	from, to    int64    // bound the times at which it was written
	certain     bool     // no other run explains the step
}

func (m misdated) contains(at mark) bool {
	return at.Pos >= m.after && at.Pos <= m.upTo && at.Wall >= m.first && at.Wall <= m.last
}

// datePoint is a date that occurs in a block.
type datePoint struct {
	wall  int64
	block *block
}

// misdatedRuns finds the runs from the headers of the blocks.
func (v logView) misdatedRuns() (runs []misdated) {
	var points []datePoint
	for _, b := range v.blocks {
		if b.MinWall <= b.MaxWall {
			points = append(points, datePoint{b.MinWall, b}, datePoint{b.MaxWall, b}, datePoint{b.To.Wall, b})
		}
	}
	for i := 1; i < len(points); i++ {
		if points[i].wall < points[i-1].wall-maxClockStep {
			runs = append(runs, explainStep(points, i)...)
		}
	}
	return runs
}

// explainStep returns the runs that could have caused the step back to points[i].
func explainStep(points []datePoint, i int) (runs []misdated) {
	high, low := points[i-1], points[i]
	undoes := func(j int) bool { return points[j+1].wall-points[j].wall >= high.wall-low.wall-maxClockStep }
	fast := misdated{upTo: high.block.To.Pos, first: low.wall, last: high.wall, from: math.MinInt64, to: low.wall}
	for j, p := range slices.Backward(points[:i-1]) {
		if p.wall <= low.wall {
			fast.after, fast.first, fast.from = p.block.From.Pos, points[j+1].wall, p.wall
			if undoes(j) {
				runs = append(runs, fast)
			}
			break
		}
	}
	slow := misdated{after: low.block.From.Pos, upTo: math.MaxUint64, first: low.wall, last: high.wall, from: high.wall, to: math.MaxInt64}
	for j := i + 1; j < len(points); j++ {
		if p := points[j]; p.wall >= high.wall {
			slow.upTo, slow.last, slow.to = p.block.To.Pos, points[j-1].wall, p.wall
			if undoes(j - 1) {
				runs = append(runs, slow)
			}
			break
		}
	}
	if len(runs) == 0 {
		return []misdated{fast, slow}
	}
	runs[0].certain = len(runs) == 1
	return runs
}

// bounds returns the earliest and latest time at which a record can have been written.
func (s *search) bounds(at mark) (earliest, latest int64) {
	earliest, latest = at.Wall, at.Wall
	for _, m := range s.misdated {
		switch {
		case !m.contains(at):
		case m.certain:
			return m.from, m.to
		default:
			earliest, latest = min(earliest, m.from), max(latest, m.to)
		}
	}
	return earliest, latest
}

// clockGaps returns the runs that overlap the period, by either their dates or their true times, or that
// date an interval on the page.
func (s *search) clockGaps() (gaps []Gap) {
	for _, m := range s.misdated {
		if m.from <= s.until && m.to >= s.since || m.first <= s.until && m.last >= s.since || slices.ContainsFunc(s.found, m.dates) {
			g := Gap{Cause: ClockStep}
			if m.from != math.MinInt64 {
				g.Start = toTime(m.from)
			}
			if m.to != math.MaxInt64 {
				g.End = toTime(m.to)
			}
			gaps = append(gaps, g)
		}
	}
	return gaps
}

func (m misdated) dates(i *Interval) bool { return m.contains(i.marks[0]) || m.contains(i.marks[1]) }
