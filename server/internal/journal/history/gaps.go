package history

import (
	"cmp"
	"slices"
	"time"
)

// Cause is the reason for a gap. The values are stored in files.
type Cause uint8

// The causes are documented on holdfast.v1.HistoryGapReason.
const (
	Retention Cause = iota + 1
	Snapshot
	Corruption
	Dropped
	NotApplied
	Moved
	ClockStep
)

const maxReportedGaps = 100

// Gap is a period of which the node has no records (HF-20.4). A zero time leaves that side unbounded.
type Gap struct {
	Cause      Cause
	Start, End time.Time
}

// gap lacks the records after from, up to and including to.
type gap struct {
	cause    Cause
	from, to mark
}

// logView is the history at one moment.
type logView struct {
	blocks []*block // in log order; never empty
	gaps   []gap    // in log order
}

// logView finds the gaps by comparing adjacent blocks, so that no loss depends on a marker having been
// written.
func (l *Log) logView() logView {
	var unwritten []*block
	l.mu.Lock()
	stored := l.blocks
	for _, b := range append(slices.Clip(l.queue), l.open) {
		b.shared = true
		unwritten = append(unwritten, &block{header: b.header, records: b.records})
	}
	l.mu.Unlock()

	all := slices.Concat(stored, unwritten)
	v := logView{blocks: all[:0]}
	var last mark
	unexplained := Retention
	for _, b := range all {
		if !b.corrupt.Load() {
			if b.From.Pos > last.Pos {
				v.gaps = append(v.gaps, gap{cmp.Or(b.Cause, unexplained), last, b.From})
			}
			v.blocks, last = append(v.blocks, b), b.To
		}
		unexplained = Corruption
	}
	return v
}

func (v logView) newest() mark { return v.blocks[len(v.blocks)-1].To }

// gapsAffecting returns the gaps that can hide an interval that overlaps a period. One record is enough
// to find an interval, so these are the gaps in the period or, failing that, a pair that encloses it.
func (v logView) gapsAffecting(since, until int64) []Gap {
	var before, within, after []Gap
	for _, g := range v.gaps {
		start, end := min(g.from.Wall, g.to.Wall), max(g.from.Wall, g.to.Wall)
		switch reported := (Gap{g.cause, toTime(start), toTime(end)}); {
		case end < since:
			before = append(before, reported)
		case start > until:
			after = append(after, reported)
		default:
			within = append(within, reported)
		}
	}
	if len(within) == 0 && len(before) > 0 && len(after) > 0 {
		return []Gap{before[len(before)-1], after[0]}
	}
	return within
}

// latestWallAt returns an upper bound on the wall time of a log entry. Only blocks have times, so it
// is the end of the block or gap that contains the entry.
func (v logView) latestWallAt(index uint64) int64 {
	for _, b := range v.blocks {
		if b.From.Pos >= endOfEntry(index) {
			return b.From.Wall
		} else if b.To.Pos >= endOfEntry(index) {
			return b.MaxWall
		}
	}
	return v.newest().Wall
}

func toTime(wall int64) time.Time {
	if wall == 0 {
		return time.Time{}
	}
	return time.UnixMicro(wall)
}
