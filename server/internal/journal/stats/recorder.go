// Package stats derives lock statistics and lock-level Prometheus metrics from applied log entries
// (HF-19). See DESIGN.md.
package stats

import (
	"strings"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// maxClockStep is how far the time of an entry may lie before that of an earlier one. After a larger
// step, the recorded buckets lie in the future and are discarded.
const maxClockStep = 5 * time.Minute

// Recorder keeps the statistics of the last hour in bounded memory. Applied and Restored must be called
// in log order from one goroutine. Queries may run concurrently with them and with each other.
type Recorder struct {
	journal.NopConsumer

	mu      sync.Mutex
	open    *openBucket    // nil before the first entry
	archive func() archive // blocks while the last closed bucket is being added
	first   time.Time      // start of the recording; zero before the first entry or snapshot
	latest  time.Time      // greatest time of any entry
	gap     bool           // entries before first are missing
	// arrivals has the time at which each namespace last moved to this cluster, which lacks its earlier events.
	// The directory bounds the number of namespaces that can move (HF-31.5).
	arrivals map[string]time.Time
}

// NewRecorder returns a Recorder for the start of the log.
func NewRecorder() *Recorder {
	return &Recorder{archive: emptyArchive, arrivals: map[string]time.Time{}}
}

func emptyArchive() archive { return archive{} }

// Restored starts over, because a snapshot has replaced entries that were not recorded (HF-19.3).
func (r *Recorder) Restored(journal.Snapshot) { r.restoredAt(time.Now()) }

func (r *Recorder) restoredAt(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.reset(now)
}

func (r *Recorder) reset(now time.Time) {
	r.open, r.archive, r.first, r.latest, r.gap = nil, emptyArchive, now, time.Time{}, true
	clear(r.arrivals)
}

// Applied records an entry.
func (r *Recorder) Applied(e *journal.Entry) {
	effects := &e.Effects
	r.mu.Lock()
	defer r.mu.Unlock()
	r.advance(e.Appended.Round(0)) // on the leader, the time has a monotonic reading that other nodes lack
	for i := range effects.Events {
		r.open.addEvent(&effects.Events[i])
	}
	for i, c := range e.Commands {
		if claims := refusedClaims(c, &effects.Results[i], effects.Events); claims != nil {
			r.open.addRefusal(effects.Results[i].Namespace, claims)
		}
		if c, ok := c.(*lockcmd.SetPlacement); ok && effects.Admission != nil && effects.Admission.ArrivedAt(c.Placement.Namespace) == effects.Index {
			r.arrivals[strings.Clone(c.Placement.Namespace)] = r.latest
		}
	}
}

// advance opens the bucket for a time. An entry from a leader whose clock is behind that of its
// predecessor goes into the current bucket.
func (r *Recorder) advance(now time.Time) {
	if r.latest.Sub(now) > maxClockStep {
		r.reset(now)
	}
	r.latest = later(r.latest, now)
	switch {
	case r.open == nil:
		r.open = newOpenBucket(now.Truncate(MinWindow))
		if r.first.IsZero() || now.Before(r.first) {
			r.first = now
		}
	case now.Sub(r.open.start) >= MinWindow:
		// Archiving takes milliseconds, so it runs in the background. The previous run can still be
		// in progress only while the log is replayed.
		closed, previous := r.open, r.archive()
		r.open = closed.next(now.Truncate(MinWindow))
		r.archive = sync.OnceValue(func() archive { return previous.with(closed.snapshot().sortRows()) })
		go r.archive()
	}
}

// period is an immutable copy of the buckets of a window.
type period struct {
	start, end      time.Time
	arrival         time.Time // of the namespace; zero if it has not moved here
	truncated       bool
	figures, series resolution
}

type resolution struct {
	width   time.Duration
	buckets []*bucket
}

func (r *Recorder) period(now time.Time, window time.Duration, namespace string) period {
	r.mu.Lock()
	var open []*bucket
	if r.open != nil {
		open = append(open, r.open.snapshot())
	}
	closed, first, gap, end := r.archive, r.first, r.gap, later(now.Round(0), r.latest)
	arrival := r.arrivals[namespace]
	r.mu.Unlock()

	for _, b := range open {
		b.sortRows()
	}
	figures, series := tiersFor(window)
	start := end.Add(-window).Truncate(tiers[figures].width)
	at := func(tier int) resolution {
		buckets := closed()[tier]
		return resolution{tiers[tier].width, since(append(buckets[:len(buckets):len(buckets)], open...), start)}
	}
	return period{start: later(start, first), end: end, arrival: arrival, truncated: gap && first.After(start), figures: at(figures), series: at(series)}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
