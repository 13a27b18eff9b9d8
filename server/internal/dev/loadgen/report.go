package loadgen

import (
	"math"
	"runtime"
	"runtime/metrics"
	"time"

	"golang.org/x/sys/unix"
)

// Report is the result of a run and the schema of `holdfast bench --output json`. Scripts depend on
// the JSON field names.
type Report struct {
	Scenario    Scenario `json:"scenario"`
	Loop        string   `json:"loop"`            // open or closed
	Started     int64    `json:"started_unix_ms"` // start of the measurement window
	WarmUp      float64  `json:"warm_up_seconds"`
	Seconds     float64  `json:"seconds"`
	Interrupted bool     `json:"interrupted"`
	Clients     int      `json:"clients"`
	Outstanding int      `json:"outstanding"`
	Connections int      `json:"connections"` // shared connection pools; 0 if not shared
	Locks       int      `json:"locks,omitempty"`
	Depth       int      `json:"depth,omitempty"`

	TargetRate float64 `json:"target_operations_per_second,omitempty"`
	PerSecond  float64 `json:"operations_per_second"` // acquires plus releases completed in the window
	Operations int64   `json:"operations"`

	// Latencies cover the operations that started, or were scheduled to start, in the window.
	Acquire    *Latency `json:"acquire,omitempty"`
	Release    *Latency `json:"release,omitempty"`
	StartDelay *Latency `json:"start_delay,omitempty"` // open loop: actual minus intended start time

	MaxBacklog        int64    `json:"max_backlog,omitempty"` // sum of each client's peak of overdue arrivals
	NotStarted        int64    `json:"not_started,omitempty"` // arrivals dropped after the run
	Unfinished        int64    `json:"unfinished,omitempty"`  // in-flight operations aborted after the run
	Saturated         bool     `json:"saturated"`
	SaturationReasons []string `json:"saturation_reasons,omitempty"`

	Errors     map[string]int64 `json:"errors"`
	FirstError string           `json:"first_error,omitempty"`
	Checks     Checks           `json:"checks"`
	Generator  Generator        `json:"generator"`
	Series     []Second         `json:"series,omitempty"`

	Hot      *HotReport      `json:"hot,omitempty"`
	Sessions *SessionsReport `json:"sessions,omitempty"`
	Hold     *HoldReport     `json:"hold,omitempty"`
	Failover *Timeline       `json:"failover,omitempty"`

	firstError error
}

// Checks summarizes the correctness checks. The counts include warm-up and drain.
type Checks struct {
	Grants     int64    `json:"grants"`
	Releases   int64    `json:"releases"`
	Lost       int64    `json:"lost"`      // locks lost before their release
	LeftHeld   int64    `json:"left_held"` // locks that still had holders or waiters after the run
	FIFONames  int      `json:"fifo_names"`
	FIFOGrants int64    `json:"fifo_grants"` // grants whose order was checked
	FIFOGaps   int      `json:"fifo_gaps"`   // gaps in the event stream, which went unchecked
	Violations int64    `json:"violations"`
	Examples   []string `json:"violation_examples,omitempty"`
}

// Generator is the load generator's own resource usage during the window.
type Generator struct {
	CPUSeconds      float64 `json:"cpu_seconds"`
	CPUPerOperation float64 `json:"cpu_us_per_operation"`
	HeapBytes       uint64  `json:"heap_bytes"`
	GOMAXPROCS      int     `json:"gomaxprocs"`
}

// Second is one second of the measured window.
type Second struct {
	Second     int   `json:"second"` // starts at 1
	Acquires   int64 `json:"acquires"`
	Releases   int64 `json:"releases"`
	Errors     int64 `json:"errors"`
	AcquireP50 int64 `json:"acquire_p50_us"`
	AcquireP99 int64 `json:"acquire_p99_us"`
	AcquireMax int64 `json:"acquire_max_us"`
}

// HotReport holds the results of the Hot and ManyHot scenarios.
type HotReport struct {
	Handoffs  int64   `json:"handoffs"`
	PerSecond float64 `json:"handoffs_per_second"`
}

// FirstErr returns the first operation error, or nil.
func (r *Report) FirstErr() error { return r.firstError }

// newReport returns a report with the configuration fields set.
func newReport(c Config) *Report {
	r := &Report{Scenario: c.Scenario, Loop: "closed", WarmUp: c.WarmUp.Seconds(), Clients: c.Clients,
		Outstanding: c.Outstanding, Connections: c.Connections, Locks: c.Locks, Errors: map[string]int64{}}
	if c.Rate > 0 {
		r.Loop, r.TargetRate = "open", c.Rate
	}
	return r
}

// setTotals copies the measurements into r. Call r.Generator.measure first.
func (r *Report) setTotals(t totals, w *window) {
	r.Started = w.from.UnixMilli()
	r.Seconds = max(0, round3(w.end().Sub(w.from).Seconds()))
	r.Interrupted = w.truncatedAt.Load() != nil
	r.Operations = t.completed[opAcquire] + t.completed[opRelease]
	r.PerSecond = perSecond(r.Operations, r.Seconds)
	r.Acquire, r.Release = latencyOf(t.latency[opAcquire]), latencyOf(t.latency[opRelease])
	if r.TargetRate > 0 {
		r.StartDelay = latencyOf(t.delay)
	}
	r.Errors = t.errors
	if t.firstErr != nil {
		r.firstError, r.FirstError = t.firstErr, t.firstErr.Error()
	}
	r.Checks.Grants, r.Checks.Releases, r.Checks.Lost = t.succeeded[opAcquire], t.succeeded[opRelease], t.lost
	if r.Operations > 0 {
		r.Generator.CPUPerOperation = round3(1e6 * r.Generator.CPUSeconds / float64(r.Operations))
	}
}

// recordError counts an error that occurred during cleanup.
func (r *Report) recordError(err error) {
	r.Errors[reasonOf(err)]++
	if r.firstError == nil {
		r.firstError, r.FirstError = err, err.Error()
	}
}

// errorFree reports whether every operation succeeded and no lock was lost.
func (r *Report) errorFree() bool {
	return len(r.Errors) == 0 && r.Unfinished == 0 && r.Checks.Lost == 0
}

func (r *Report) setViolations(v *violationLog) {
	v.mu.Lock()
	defer v.mu.Unlock()
	r.Checks.Violations, r.Checks.Examples = v.count, v.examples
}

// cpuTime returns the user and system CPU time used by this process.
func cpuTime() time.Duration {
	var u unix.Rusage
	if unix.Getrusage(unix.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

func (g *Generator) measure(cpu time.Duration) {
	g.CPUSeconds, g.GOMAXPROCS = round3(cpu.Seconds()), runtime.GOMAXPROCS(0)
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(sample)
	g.HeapBytes = sample[0].Value.Uint64()
}

func (s sample) report(number int) Second {
	return Second{Second: number, Acquires: s.completed[opAcquire], Releases: s.completed[opRelease], Errors: s.errors,
		AcquireP50: s.acquire.ValueAtQuantile(50), AcquireP99: s.acquire.ValueAtQuantile(99), AcquireMax: s.acquire.Max()}
}

func round1(f float64) float64 { return math.Round(f*10) / 10 }
func round3(f float64) float64 { return math.Round(f*1000) / 1000 }
