// Package suite schedules conformance cases across SDKs and cluster sizes and collects the results.
package suite

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/internal/driver"
	"github.com/holdfast-dev/holdfast/conformance/internal/engine"
	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	"github.com/holdfast-dev/holdfast/conformance/internal/servers"
	pb "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/conformance/v1"
)

// Config selects the cases, SDKs and servers to test.
type Config struct {
	Cases         []*scenario.Case
	SDKs          map[string][]string // driver command line by SDK name
	Nodes         []int               // cluster sizes: 1, 3 or both
	FirstSizeOnly bool                // run a case only on the first of Nodes that it supports
	Binary        string              // path of the server binary
	Server        string              // base URL of an external server; overrides Binary
	Scale         float64
	Jobs          int
	Pairs         bool // test all ordered SDK pairs on a case's first cluster size
	OneFlavor     bool // use only the default flavor of each SDK, unless a case names another
	Repeat        int
	KnownFailures map[string]KnownFailures // by SDK
	Console       io.Writer
	Terminal      bool // Console is a terminal, so progress can be redrawn
}

// Status is the outcome of a CaseRun. It is empty until the run finishes.
type Status string

// Outcomes of a CaseRun.
const (
	Passed      Status = "passed"
	Failed      Status = "failed"
	KnownFailed Status = "known"       // failed, as listed in KnownFailures
	Unsupported Status = "unsupported" // unsupported by one flavor, but passed by another
)

// CaseRun is one execution of a case with a specific actor assignment and cluster size.
type CaseRun struct {
	ID      string   `json:"id"`
	Area    string   `json:"area"`
	Name    string   `json:"name"`
	Clauses []string `json:"clauses"`
	Nodes   int      `json:"nodes"`
	Actors  []string `json:"actors"`
	Status  Status   `json:"status"`
	Took    float64  `json:"seconds"`
	Failure string   `json:"failure,omitempty"`
	Steps   []string `json:"steps,omitempty"`
	Wire    []string `json:"wire,omitempty"`
	History []string `json:"history,omitempty"`

	testCase      *scenario.Case
	assignment    []engine.Variant
	unsupportedBy engine.Variant // set if Status is Unsupported
}

// Report holds the results of the suite. It is the schema of results.json.
type Report struct {
	Started  time.Time  `json:"started"`
	Seconds  float64    `json:"seconds"`
	SDKs     []string   `json:"sdks"`
	Versions []string   `json:"versions"`
	Runs     []*CaseRun `json:"runs"`
	Skipped  []string   `json:"skipped,omitempty"` // skipped cases, with reasons
	Errors   []string   `json:"errors,omitempty"`  // errors not tied to one case
}

// OK reports whether there were no errors and no unexpected failures.
func (r *Report) OK() bool { return len(r.Errors) == 0 && r.Count(Failed) == 0 }

// Count returns the number of runs with the given status.
func (r *Report) Count(s Status) int {
	n := 0
	for _, run := range r.Runs {
		if run.Status == s {
			n++
		}
	}
	return n
}

// runner is the state of one call to Run. While cases are running, mu guards the counters, shared,
// idle and report.Runs.
type runner struct {
	cfg      Config
	report   *Report
	infos    []*pb.Driver // Hello response of each SDK
	shared   map[engine.Variant]*driver.Driver
	idle     map[string][]*driver.Driver // dedicated drivers available for reuse, by SDK
	clusters map[clusterKind]*servers.Cluster
	prefix   string

	mu      sync.Mutex
	next    int
	done    int
	failed  int
	running int
}

// Run executes the suite. It returns an error only if setup fails; case failures are in the report.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	r := &runner{cfg: cfg, report: &Report{Started: time.Now()}, shared: map[engine.Variant]*driver.Driver{},
		idle: map[string][]*driver.Driver{}, clusters: map[clusterKind]*servers.Cluster{}, prefix: fmt.Sprintf("c%05d", rand.IntN(100_000))}
	defer r.cleanUp()
	if err := r.startDrivers(ctx); err != nil {
		return nil, err
	}
	plan := r.plan()
	if len(r.report.Runs) == 0 {
		r.report.Errors = append(r.report.Errors, "all selected cases were skipped")
	}
	for _, nodes := range cfg.Nodes {
		if err := r.startServers(ctx, nodes); err != nil {
			return nil, err
		}
	}
	r.warmUpDrivers(ctx)
	reducedJobs := max(1, cfg.Jobs/4)
	var wg sync.WaitGroup // disruptive cases mostly sleep, so overlap them
	wg.Go(func() { r.runAll(ctx, plan.disruptive, reducedJobs) })
	// Regular cases keep the CPUs busy and the drivers are still cold, so real-time cases follow them.
	r.runAll(ctx, slices.Concat(plan.regular, plan.realTime), cfg.Jobs)
	wg.Wait()
	r.runAll(ctx, plan.heavy, reducedJobs)
	if ctx.Err() == nil {
		r.closeDrivers()
		r.checkUnsupported()
		r.checkKnownFailures()
	} else {
		r.markInterrupted()
	}
	r.report.Seconds = time.Since(r.report.Started).Seconds()
	return r.report, nil
}

// markInterrupted removes unfinished runs from the report and records the interruption.
func (r *runner) markInterrupted() {
	total := len(r.report.Runs)
	r.report.Runs = slices.DeleteFunc(r.report.Runs, func(run *CaseRun) bool { return run.Status == "" })
	r.report.Errors = append(r.report.Errors,
		fmt.Sprintf("interrupted after %d of %d runs", len(r.report.Runs), total))
}

func (r *runner) startDrivers(ctx context.Context) error {
	for name := range r.cfg.SDKs {
		r.report.SDKs = append(r.report.SDKs, name)
	}
	slices.Sort(r.report.SDKs)
	for _, name := range r.report.SDKs {
		d, err := r.startDriver(ctx, name)
		if err != nil {
			return err
		}
		r.infos = append(r.infos, d.Info)
		r.shared[engine.Variant{SDK: name, Flavor: d.Info.GetFlavors()[0]}] = d // warmUpDrivers starts the other flavors
		r.report.Versions = append(r.report.Versions, fmt.Sprintf("%s %s (%s)", name, d.Info.GetVersion(),
			strings.Join(d.Info.GetFlavors(), ", ")))
	}
	return nil
}

func (r *runner) startDriver(ctx context.Context, sdk string) (*driver.Driver, error) {
	d, err := driver.Start(ctx, sdk, r.cfg.SDKs[sdk])
	if err == nil {
		d.Info.Sdk = sdk
	}
	return d, err
}

func (r *runner) runAll(ctx context.Context, runs []*CaseRun, jobs int) {
	queue := make(chan *CaseRun)
	var workers sync.WaitGroup
	for range jobs {
		workers.Go(func() {
			for run := range queue {
				for ; run != nil; run = r.fallback(run) {
					r.runOne(ctx, run)
				}
			}
		})
	}
	for _, run := range runs {
		if ctx.Err() != nil {
			break
		}
		queue <- run
	}
	close(queue)
	workers.Wait()
}

// caseTimeout aborts a hung case. It is multiplied by the time scale.
const caseTimeout = 3 * time.Minute

func (r *runner) runOne(suiteCtx context.Context, run *CaseRun) {
	ctx, cancel := context.WithTimeoutCause(suiteCtx, time.Duration(float64(caseTimeout)*r.cfg.Scale),
		fmt.Errorf("case timed out after %s (before time scaling)", caseTimeout))
	defer cancel()
	r.admit(ctx, run)
	result := r.execute(ctx, run)
	r.mu.Lock()
	r.running--
	r.mu.Unlock()
	if suiteCtx.Err() != nil {
		return // interrupted, so the result is meaningless
	}
	run.Took = result.Took.Seconds()
	var unsupported engine.UnsupportedError
	switch {
	case result.Err == nil:
		run.Status = Passed
	case errors.As(result.Err, &unsupported):
		run.Status = Unsupported
		run.unsupportedBy = unsupported.Variant
		run.Failure = result.Err.Error()
	default:
		run.Status = Failed
		if r.isKnownFailure(run) {
			run.Status = KnownFailed
		}
		run.Failure = result.Err.Error()
		run.Steps, run.Wire, run.History = result.Steps, result.Wire, result.History
	}
	r.printProgress(run)
}

// fallback adds and returns a copy of an unsupported run that uses the SDK's default flavor, so
// that the combination of SDKs is still tested. It returns nil if no such run is needed or
// possible.
func (r *runner) fallback(run *CaseRun) *CaseRun {
	if run.Status != Unsupported || len(run.assignment) == 1 {
		return nil
	}
	assignment := slices.Clone(run.assignment)
	for i, variant := range assignment {
		if variant == run.unsupportedBy {
			assignment[i] = r.defaultVariant(variant.SDK)
		}
	}
	if slices.Equal(assignment, run.assignment) {
		return nil
	}
	next := newCaseRun(run.testCase, run.Nodes, assignment)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.report.Runs = append(r.report.Runs, next)
	return next
}

// defaultVariant returns the first flavor of an SDK, which is expected to be the most complete.
func (r *runner) defaultVariant(sdk string) engine.Variant {
	i := slices.IndexFunc(r.infos, func(d *pb.Driver) bool { return d.GetSdk() == sdk })
	return engine.Variant{SDK: sdk, Flavor: r.infos[i].GetFlavors()[0]}
}

// execute runs a case in a new namespace, with a dedicated cluster or drivers if it disrupts them.
func (r *runner) execute(ctx context.Context, run *CaseRun) engine.Result {
	r.mu.Lock()
	r.next++
	namespace := fmt.Sprintf("%s-%d", r.prefix, r.next)
	r.mu.Unlock()
	kind := run.clusterKind()
	env := engine.Env{Servers: r.clusters[kind], Namespace: namespace, Scale: r.cfg.Scale,
		Driver: func(_ string, variant engine.Variant) (*driver.Driver, error) { return r.sharedDriver(ctx, variant) }}
	if run.testCase.DisruptsServers {
		cluster, err := r.startCluster(ctx, kind)
		if err != nil {
			return engine.Result{Err: err}
		}
		defer cluster.Stop()
		env.Servers = cluster
	}
	if !run.testCase.DisruptsDrivers {
		return engine.Run(ctx, run.testCase, run.assignment, env)
	}
	var dedicated []*driver.Driver
	env.Driver = func(_ string, variant engine.Variant) (*driver.Driver, error) {
		d, err := r.acquireDriver(ctx, variant.SDK)
		if err != nil {
			return nil, err
		}
		dedicated = append(dedicated, d)
		warmUp(ctx, d, variant.Flavor, r.clusters[clusterKind{nodes: run.Nodes}])
		return d, nil
	}
	result := engine.Run(ctx, run.testCase, run.assignment, env)
	for _, d := range dedicated {
		r.releaseDriver(d, result.Err == nil)
	}
	return result
}

// acquireDriver returns an idle or new driver for exclusive use by one actor.
func (r *runner) acquireDriver(ctx context.Context, sdk string) (*driver.Driver, error) {
	r.mu.Lock()
	if idle := r.idle[sdk]; len(idle) > 0 {
		d := idle[len(idle)-1]
		r.idle[sdk] = idle[:len(idle)-1]
		r.mu.Unlock()
		return d, nil
	}
	r.mu.Unlock()
	return r.startDriver(ctx, sdk)
}

// releaseDriver keeps a dedicated driver for reuse if its case passed, and kills it otherwise.
func (r *runner) releaseDriver(d *driver.Driver, passed bool) {
	if d.Exited() {
		return
	}
	if !passed {
		d.Kill()
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.idle[d.Info.GetSdk()] = append(r.idle[d.Info.GetSdk()], d)
}

// sharedDriver returns the shared driver of a variant, restarting it if it has exited. Each flavor
// has its own process because Node.js and Python execute on one CPU at a time.
func (r *runner) sharedDriver(ctx context.Context, variant engine.Variant) (*driver.Driver, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if d := r.shared[variant]; d != nil && !d.Exited() {
		return d, nil
	}
	d, err := r.startDriver(ctx, variant.SDK)
	if err != nil {
		return nil, err
	}
	r.shared[variant] = d
	return d, nil
}

// exitTimeout returns the scaled 5 s that the protocol allows a driver for exiting.
func (r *runner) exitTimeout() time.Duration {
	return time.Duration(5 * r.cfg.Scale * float64(time.Second))
}

// closeDrivers shuts down all drivers and reports those that do not exit cleanly.
func (r *runner) closeDrivers() {
	for _, d := range r.drivers() {
		if err := d.Close(r.exitTimeout()); err != nil {
			r.report.Errors = append(r.report.Errors, fmt.Sprintf("driver %s: %v", d.Info.GetSdk(), err))
		}
	}
	clear(r.shared)
	clear(r.idle)
}

// drivers returns all shared and idle drivers.
func (r *runner) drivers() []*driver.Driver {
	return slices.Concat(slices.Collect(maps.Values(r.shared)), slices.Concat(slices.Collect(maps.Values(r.idle))...))
}

// cleanUp kills any remaining drivers and servers.
func (r *runner) cleanUp() {
	for _, d := range r.drivers() {
		d.Kill()
	}
	for _, c := range r.clusters {
		c.Stop()
	}
}

// The first failures are printed with the end of their traces, because CI may keep only the output.
const (
	maxTracedFailures = 3
	maxTraceLines     = 20
)

func printTail(w io.Writer, title string, lines []string) {
	if len(lines) > 0 {
		fmt.Fprintf(w, "    last %s:\n    %s\n", title, strings.Join(lines[max(0, len(lines)-maxTraceLines):], "\n    "))
	}
}

// printProgress reports a finished run. tools/project/mutants parses the "FAILED <ID>" prefix.
func (r *runner) printProgress(run *CaseRun) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.done++
	if run.Status == Failed {
		if r.cfg.Terminal {
			fmt.Fprint(r.cfg.Console, "\r")
		}
		fmt.Fprintf(r.cfg.Console, "FAILED %s [%s, %d node(s)]\n    %s\n", run.ID, strings.Join(run.Actors, " "), run.Nodes,
			strings.ReplaceAll(run.Failure, "\n", "\n    "))
		r.failed++
		if r.failed <= maxTracedFailures {
			printTail(r.cfg.Console, "steps", run.Steps)
			printTail(r.cfg.Console, "calls", run.Wire)
		}
	}
	total := len(r.report.Runs)
	switch {
	case r.cfg.Terminal:
		fmt.Fprintf(r.cfg.Console, "\r%d of %d ", r.done, total)
		if r.done == total {
			fmt.Fprintln(r.cfg.Console)
		}
	case r.done*10/total != (r.done-1)*10/total: // log every 10%
		fmt.Fprintf(r.cfg.Console, "%d of %d\n", r.done, total)
	}
}
