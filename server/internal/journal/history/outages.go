package history

import (
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

const (
	minOutage  = int64(2 * time.Second / time.Microsecond)
	maxOutages = 1000
)

// Outage is a period in which cluster time stood still at Time.
type Outage struct {
	Time     lockcmd.Millis
	Duration time.Duration
}

// Outages relates cluster time to the wall clock. The fields are documented on holdfast.v1.ListOutagesResponse.
type Outages struct {
	List                    []Outage
	CompleteSince, NewestAt lockcmd.Millis
	Newest                  time.Time
}

// stalledSince returns by how much more the wall clock has advanced than cluster time since an earlier mark.
func (m mark) stalledSince(earlier mark) int64 {
	if earlier.Wall == 0 { // the start of the log
		return 0
	}
	return m.wallAt(earlier.Cluster) - earlier.Wall
}

// Outages finds the outages from the headers, since the first entry after one begins a block (HF-20.8).
func (l *Log) Outages() Outages {
	v := l.logView()
	out := Outages{Newest: toTime(v.newest().Wall), NewestAt: v.newest().Cluster}
	var last mark
	var slowBy int64
	for _, b := range v.blocks {
		for _, m := range [...]mark{b.From, b.To} {
			// A step of a leader's clock looks like an outage, unless the opposite step precedes or follows it.
			switch step, n := m.stalledSince(last), len(out.List); {
			case step >= minOutage && slowBy > 0 && undoes(step, slowBy):
				slowBy = 0
			case step >= minOutage:
				out.List = append(out.List, Outage{last.Cluster, time.Duration(step) * time.Microsecond})
			case step <= -minOutage && n > 0 && undoes(-step, out.List[n-1].Duration.Microseconds()):
				out.List = out.List[:n-1]
			case step <= -minOutage:
				slowBy = -step
			}
			last = m
		}
	}
	if n := len(v.gaps); n > 0 {
		out.CompleteSince = v.gaps[n-1].to.Cluster
	}
	if extra := len(out.List) - maxOutages; extra > 0 {
		out.CompleteSince, out.List = max(out.CompleteSince, out.List[extra-1].Time+1), out.List[extra:]
	}
	return out
}

// undoes reports whether two steps have about the same size. Each may include an election.
func undoes(a, b int64) bool { return max(a-b, b-a) < minOutage+min(a, b)/10 }
