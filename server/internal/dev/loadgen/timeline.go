package loadgen

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	bucketWidth = 10 * time.Millisecond
	minGap      = 50 * time.Millisecond
	maxGaps     = 100_000 // limit on the length of each list of gaps
)

// timeline records completions over time and the gaps between them, overall and per client. When a
// node is killed, a client's gap is the failover time that it observed.
type timeline struct {
	begin   time.Time
	buckets []atomic.Uint32
	last    atomic.Int64 // time of the latest completion, in nanoseconds since begin
	clients []atomic.Int64

	mu         sync.Mutex
	gaps       []gap // no client completed an operation
	clientGaps []gap // one client completed no operation
	dropped    int   // gaps discarded because of maxGaps
}

// gap is an interval without completions, in nanoseconds since timeline.begin.
type gap struct {
	from, to int64
	client   int
}

func newTimeline(begin time.Time, length time.Duration, clients int) *timeline {
	return &timeline{begin: begin, buckets: make([]atomic.Uint32, length/bucketWidth+1),
		clients: make([]atomic.Int64, clients)}
}

func (t *timeline) recordCompletion(client int, at time.Time) {
	now := at.Sub(t.begin).Nanoseconds()
	if i := now / bucketWidth.Nanoseconds(); i >= 0 && int(i) < len(t.buckets) {
		t.buckets[i].Add(1)
	}
	t.advance(&t.last, now, &t.gaps, 0)
	t.advance(&t.clients[client], now, &t.clientGaps, client)
}

// advance moves *last to now, and records a gap if they are at least minGap apart. Concurrent
// workers may call it out of order, but by much less than minGap.
func (t *timeline) advance(last *atomic.Int64, now int64, gaps *[]gap, client int) {
	before := last.Load()
	if now <= before || !last.CompareAndSwap(before, now) {
		return // another worker advanced it to about the same time
	}
	if now-before < minGap.Nanoseconds() {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(*gaps) < maxGaps {
		*gaps = append(*gaps, gap{before, now, client})
	} else {
		t.dropped++
	}
}

// Timeline holds the results of the Failover scenario. Times are in milliseconds since the start of
// the measurement window.
type Timeline struct {
	BucketMs  int      `json:"bucket_ms"`
	Completed []uint32 `json:"completed_per_bucket"`
	Gaps      []Gap    `json:"gaps"`
	// ClientGaps lists each client's gaps, even if other clients made progress during them.
	ClientGaps []ClientGap `json:"client_gaps"`
	LongestGap float64     `json:"longest_gap_ms"`
	Dropped    int         `json:"client_gaps_dropped"` // gaps beyond the limit of 100,000
}

// ClientGap is an interval in which one client completed no operation.
type ClientGap struct {
	Client int     `json:"client"`
	Start  float64 `json:"start_ms"`
	Length float64 `json:"length_ms"`
}

// Gap is an interval in which no client completed an operation. A client's resume time is the
// length of its longest ClientGap that overlaps the interval.
type Gap struct {
	Start     float64 `json:"start_ms"`
	Length    float64 `json:"length_ms"`
	Resumed   int     `json:"clients_resumed"`
	ResumeP50 float64 `json:"resume_p50_ms"`
	ResumeP99 float64 `json:"resume_p99_ms"`
	ResumeMax float64 `json:"resume_max_ms"`

	Resume []float64 `json:"resume_ms"` // one per client, in ascending order
}

// report summarizes the timeline up to end, including any gap that is still open.
func (t *timeline) report(end time.Time) *Timeline {
	until := end.Sub(t.begin).Nanoseconds()
	t.advance(&t.last, until, &t.gaps, 0)
	for i := range t.clients {
		t.advance(&t.clients[i], until, &t.clientGaps, i)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	out := &Timeline{BucketMs: int(bucketWidth.Milliseconds()), Gaps: []Gap{}, ClientGaps: []ClientGap{}, Dropped: t.dropped}
	for i := range min(int64(len(t.buckets)), until/bucketWidth.Nanoseconds()+1) {
		out.Completed = append(out.Completed, t.buckets[i].Load())
	}
	for _, cg := range t.clientGaps {
		out.ClientGaps = append(out.ClientGaps, ClientGap{cg.client, millis(cg.from), millis(cg.to - cg.from)})
	}
	slices.SortFunc(t.gaps, func(a, b gap) int { return int(a.from - b.from) })
	for _, g := range t.gaps {
		summary := t.summarize(g)
		out.LongestGap = max(out.LongestGap, summary.Length)
		out.Gaps = append(out.Gaps, summary)
	}
	return out
}

// summarize computes the clients' resume times for a cluster-wide gap.
func (t *timeline) summarize(g gap) Gap {
	out := Gap{Start: millis(g.from), Length: millis(g.to - g.from)}
	longest := make(map[int]int64)
	for _, cg := range t.clientGaps {
		if cg.from < g.to && g.from < cg.to {
			longest[cg.client] = max(longest[cg.client], cg.to-cg.from)
		}
	}
	for _, keys := range slices.Sorted(maps.Values(longest)) {
		out.Resume = append(out.Resume, millis(keys))
	}
	if n := len(out.Resume); n > 0 {
		out.Resumed = n
		out.ResumeP50, out.ResumeP99, out.ResumeMax = out.Resume[(n-1)/2], out.Resume[(n-1)*99/100], out.Resume[n-1]
	}
	return out
}

// millis converts nanoseconds to milliseconds with microsecond precision.
func millis(keys int64) float64 { return float64(keys/1000) / 1000 }
