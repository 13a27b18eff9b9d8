// Package scenario defines the benchmarks of `bench run`. Each one starts its own servers.
package scenario

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/baseline"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/cluster"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/generator"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
)

// Metric declares a value that a scenario measures. Metrics are declared up front so that the
// report can list those that a failed scenario did not reach.
type Metric struct {
	Name     string            // unique within the scenario
	Unit     string            // "x" for ratios, otherwise ms, ops/s, MiB and so on
	Command  string            // how to reproduce the load
	Baseline *results.Baseline // set while the scenario runs
}

// Scenario is a named benchmark.
type Scenario struct {
	Name        string
	Description string
	Quick       bool // included in -quick runs
	Repeated    bool // runs three times in a full run and accumulates its samples
	Optional    bool // runs only if selected with -only
	Metrics     []Metric
	run         func(ctx context.Context, s *runner) error
}

// All returns every scenario that -only can select.
func All() []Scenario {
	return []Scenario{
		storageBaseline(), serial(), openLoop(), closedLoop(), manyHot(), unaryCalls(), manySessions(), millionLocks(),
		depthLevels(), failover(), tableBenchmarks(), leaders(),
	}
}

// Baselines returns the scenarios that measure only the disk and the libraries.
func Baselines() []Scenario { return []Scenario{storageBaseline(), echoBaseline()} }

// Order returns the schedule of a full run, with repeated scenarios spread evenly across it.
func Order() []Scenario {
	const repetitions = 3
	all := All()
	var repeated, others []Scenario
	for _, sc := range all {
		if sc.Repeated {
			repeated = append(repeated, sc)
		} else if !sc.Optional {
			others = append(others, sc)
		}
	}
	var order []Scenario
	for i := range repetitions {
		order = append(order, repeated...)
		order = append(order, others[i*len(others)/repetitions:(i+1)*len(others)/repetitions]...)
	}
	return order
}

// Config holds the settings shared by all scenarios of a run.
type Config struct {
	Root   string  // repository root
	Binary string  // bin/holdfast
	Self   string  // path of the bench executable
	Dir    string  // data directory, on the disk to be measured
	Scale  float64 // multiplies durations; values below 1 also reduce counts
	Quick  bool
	Run    *results.Run
	Logf   func(format string, args ...any)
}

// runner executes one scenario and owns its processes and data directory.
type runner struct {
	Config
	scenario Scenario
	dir      string
	group    *proc.Group
	recorded map[string]bool // names of the metrics recorded so far
	logs     []string        // server log tails, saved before the directories are removed
}

// Measure runs sc and adds its measurements, including failed ones, to config.Run.
func Measure(ctx context.Context, config Config, sc Scenario) error {
	start := time.Now()
	s := &runner{Config: config, scenario: sc, group: &proc.Group{}, recorded: map[string]bool{}}
	s.Logf("== %s: %s", sc.Name, sc.Description)
	err := s.measure(ctx)
	phase := results.Phase{Name: sc.Name, Seconds: time.Since(start).Seconds()}
	reason := "not reached by the scenario"
	if err != nil {
		phase.Error = err.Error()
		reason, _, _ = strings.Cut(phase.Error, "\n")
		s.Logf("   failed: %v", err)
		for _, log := range s.logs {
			s.Logf("   server log tail:\n%s", log)
		}
	}
	for _, t := range sc.Metrics {
		if !s.recorded[t.Name] && (!config.Quick || len(s.recorded) == 0) {
			s.add(t.Name, results.Measurement{Error: reason})
		}
	}
	s.Run.Phases = append(s.Run.Phases, phase)
	return err
}

func (s *runner) measure(ctx context.Context) error {
	dir, err := os.MkdirTemp(s.Dir, s.scenario.Name+"-")
	if err != nil {
		return err
	}
	s.dir = dir
	defer func() { _ = os.RemoveAll(dir) }()
	defer s.group.Stop(time.Second)
	return s.scenario.run(ctx, s)
}

// recordError marks the named metrics as failed if err is non-nil, unless they already have a
// value. It returns err.
func (s *runner) recordError(err error, metrics ...string) error {
	if err == nil {
		return nil
	}
	for _, t := range s.scenario.Metrics {
		if slices.Contains(metrics, t.Name) && !s.recorded[t.Name] {
			s.add(t.Name, results.Measurement{Error: err.Error()})
		}
	}
	return err
}

// record stores a metric's value. note is a format string for args.
func (s *runner) record(name string, value float64, note string, args ...any) {
	s.add(name, results.Measurement{Value: value, Note: fmt.Sprintf(note, args...)})
}

// recordRatio stores a comparison's ratio and margin of error as a metric's value.
func (s *runner) recordRatio(name string, c results.Comparison, note string, args ...any) {
	s.add(name, results.Measurement{Value: c.Ratio, Margin: c.Margin, Note: fmt.Sprintf(note, args...)})
}

// setBaseline attaches a baseline to a metric. It must be called before the metric is recorded.
func (s *runner) setBaseline(name string, value float64, description string, args ...any) {
	s.metric(name).Baseline = &results.Baseline{Value: value, Description: fmt.Sprintf(description, args...)}
}

// logBaselineError logs err if it is non-nil. A missing baseline does not fail the scenario.
func (s *runner) logBaselineError(err error) {
	if err != nil {
		s.Logf("   baseline unavailable: %v", err)
	}
}

func (s *runner) metric(name string) *Metric {
	for i := range s.scenario.Metrics {
		if s.scenario.Metrics[i].Name == name {
			return &s.scenario.Metrics[i]
		}
	}
	panic("scenario " + s.scenario.Name + " has no metric " + name)
}

// add completes m from the named metric's declaration, stores it and prints it.
func (s *runner) add(name string, m results.Measurement) {
	metric := s.metric(name)
	m.Benchmark, m.Name = s.scenario.Name, name
	m.Unit, m.Command, m.Baseline = metric.Unit, metric.Command, metric.Baseline
	s.recorded[name] = true
	s.Run.Add(m)
	if m.Error != "" {
		s.Logf("   %s: not measured: %s", name, m.Error)
		return
	}
	line := strings.TrimSpace(results.Number(m.Value) + " " + m.Unit)
	if m.Note != "" {
		line += " (" + m.Note + ")"
	}
	s.Logf("   %s: %s", name, line)
}

// recordFigure stores a supporting value that is not a declared metric.
func (s *runner) recordFigure(name string, value float64, unit string) {
	s.Run.Figures = append(s.Run.Figures, results.Figure{Name: name, Value: value, Unit: unit})
	s.Logf("   %s: %s %s", name, results.Number(value), unit)
}

// duration applies Scale to d, but does not shorten it below one second.
func (s *runner) duration(d time.Duration) time.Duration {
	return max(time.Duration(float64(d)*s.Scale), min(d, time.Second)).Round(100 * time.Millisecond)
}

// count reduces n in a scaled-down run, to a minimum of 2.
func (s *runner) count(n int) int { return max(2, int(float64(n)*min(1, s.Scale))) }

// quickOr returns quick in a -quick run and d otherwise, scaled in both cases.
func (s *runner) quickOr(quick, d time.Duration) time.Duration {
	if s.Quick {
		d = quick
	}
	return s.duration(d)
}

// startCluster returns a new cluster, a load generator for it and a cleanup function. The cleanup
// also stops the scenario's generators and baseline servers.
func (s *runner) startCluster(ctx context.Context) (*cluster.Cluster, *generator.Generator, func(), error) {
	dir, err := os.MkdirTemp(s.dir, "holdfast-")
	if err != nil {
		return nil, nil, nil, err
	}
	c, err := cluster.Start(ctx, s.Binary, dir)
	if err != nil {
		return nil, nil, nil, err
	}
	g := &generator.Generator{Binary: s.Binary, Endpoints: c.Endpoints(), Processes: s.group,
		LogFile: filepath.Join(s.dir, "generator.log")}
	saveLogs := sync.OnceFunc(func() {
		for _, p := range c.Processes() {
			s.logs = append(s.logs, p.LogTail())
		}
	})
	return c, g, func() {
		saveLogs()
		s.group.Stop(time.Second)
		c.Stop()
		_ = os.RemoveAll(dir)
	}, nil
}

// startBaseline starts a baseline Raft cluster.
func (s *runner) startBaseline(ctx context.Context, log baseline.LogStore) (*baseline.Raft, error) {
	return baseline.StartRaft(ctx, s.group, s.Self, filepath.Join(s.dir, fmt.Sprint("raft-", log)), log)
}

// startWithBaseline starts both a Holdfast cluster and a baseline Raft cluster.
func (s *runner) startWithBaseline(ctx context.Context, log baseline.LogStore) (*generator.Generator, *baseline.Raft, func(), error) {
	_, g, stop, err := s.startCluster(ctx)
	if err != nil {
		return nil, nil, nil, err
	}
	raft, err := s.startBaseline(ctx, log)
	if err != nil {
		stop()
		return nil, nil, nil, err
	}
	return g, raft, stop, nil
}

// generatorTimeout bounds a generator run of length d, allowing time to connect and drain.
func generatorTimeout(d time.Duration) time.Duration { return 2*d + 150*time.Second }

// runLoad runs the generator and validates its report.
func (s *runner) runLoad(ctx context.Context, g *generator.Generator, warmUp, d time.Duration, args ...string,
) (*generator.Report, error) {
	args = append(args, "--warm-up", warmUp.String(), "--duration", d.String())
	return validate(g.Run(ctx, generatorTimeout(warmUp+d), args...))
}

// validate rejects a report with no operations, failed operations, lost locks or unchecked FIFO
// order. The generator does not treat these as violations, but they make its figures misleading.
func validate(r *generator.Report, err error) (*generator.Report, error) {
	if err != nil {
		return nil, err
	}
	if r.Operations == 0 && r.Hot.HandoffsPerSecond == 0 {
		return nil, errors.New("no operation completed: " + r.FirstError)
	}
	if r.Failed()+r.Checks.Lost > 0 {
		return nil, fmt.Errorf("%d operations failed and %d locks were lost; first error: %s", r.Failed(), r.Checks.Lost, r.FirstError)
	}
	if r.Checks.FIFOGaps > 0 {
		return nil, errors.New("the FIFO check missed events")
	}
	return r, nil
}
