package stats

import "time"

// Report is the result of a query. GetStatsResponse in stats.proto documents its fields.
type Report struct {
	Start, End            time.Time
	Arrival               time.Time // zero unless it is in the period
	Truncated, Restricted bool
	Total                 Scope

	Children, MostContended       []Scope
	LongestHolders, WorstBlockers []Holder

	ChildrenExact, MostContendedExact, LongestHoldersExact bool

	Series []Interval
}

// Scope describes a name together with its descendants.
type Scope struct {
	Namespace, Name  string
	Holders, Waiters int           // now
	Waited           time.Duration // the rank in Report.MostContended
	Activity
}

// Accuracy says how much of a scope's activity was kept (HF-19.4).
type Accuracy uint8

// Accuracies.
const (
	Exact Accuracy = iota
	LowerBound
	Untracked
)

// Activity counts the events of a period.
type Activity struct {
	Accuracy       Accuracy
	Counts         [CachedGrants + 1]uint64 // by Counter
	MaxQueueLength uint64
	Wait, Hold     Durations
}

// Durations summarizes wait or hold times.
type Durations struct {
	Count                     uint64
	Total, P50, P90, P99, Max time.Duration
}

// Interval is a point of a time series.
type Interval struct {
	Start, End time.Time
	Activity
}
