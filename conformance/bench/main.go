// Command bench benchmarks Holdfast, compares it with baselines and with other lock services, and
// generates docs/benchmarks/README.md.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/baseline"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/peers"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/report"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/scenario"
)

const usage = `usage: bench COMMAND [FLAGS]

  run      run the benchmarks (-only NAMES, -quick, -scale F, -out FILE)
  peers    compare with etcd, ZooKeeper and Redis (-only NAMES, -scale F, -out FILE)
  page     regenerate docs/benchmarks/README.md from the recorded results
  compare  show the results of several runs side by side (FILE...)
  list     list the benchmarks

Run bench inside the repository, after "make build". It exits with 1 if a benchmark fails or a
metric could not be measured.
`

// gcPercent is GOGC for the in-process load and the baseline servers. It is high so that their
// garbage collection takes little CPU from the system under test.
const gcPercent = 800

func main() {
	debug.SetGCPercent(gcPercent)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := dispatch(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		stop()
		os.Exit(1) //nolint:gocritic // stop is called explicitly above
	}
}

func dispatch(ctx context.Context, args []string) error {
	if len(args) == 0 {
		fmt.Fprint(os.Stderr, usage)
		return errors.New("missing command")
	}
	switch name, args := args[0], args[1:]; name {
	case "run":
		return run(ctx, args)
	case "peers":
		return runPeers(ctx, args)
	case "page":
		return writePage()
	case "compare":
		return compare(args)
	case "list":
		for _, sc := range scenario.All() {
			fmt.Printf("%-10s %s\n", sc.Name, sc.Description)
		}
		return nil
	case "child": // internal: runs a baseline server
		return runChild(args)
	default:
		fmt.Fprint(os.Stderr, usage)
		return fmt.Errorf("unknown command %q", name)
	}
}

func runChild(args []string) error {
	if len(args) == 0 {
		return errors.New("usage: bench child raft|echo [FLAGS]")
	}
	signal.Reset(os.Interrupt, syscall.SIGTERM) // A child needs no cleanup and should exit immediately.
	switch args[0] {
	case "raft":
		return baseline.ServeRaft(args[1:], os.Stdin, os.Stdout)
	case "echo":
		return baseline.ServeEcho(args[1:], os.Stdin)
	}
	return fmt.Errorf("unknown child type %q", args[0])
}

// options holds the flags of the run and peers commands.
type options struct {
	only  string
	out   string
	dir   string
	quick bool
	scale float64
}

func parseFlags(name string, args []string) (options, error) {
	o := options{}
	flags := flag.NewFlagSet("bench "+name, flag.ContinueOnError)
	flags.StringVar(&o.only, "only", "", "comma-separated benchmarks or systems to measure (default all)")
	flags.StringVar(&o.out, "out", "", "results file, or - for none (default docs/benchmarks/"+name+".json for a full run)")
	flags.StringVar(&o.dir, "dir", "", "data directory, which must be on a disk (default .cache/bench in the repository)")
	flags.Float64Var(&o.scale, "scale", 1, "multiply durations by this factor; below 1, also reduce lock and session counts")
	flags.BoolVar(&o.quick, "quick", false, "run a subset in about two minutes")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	if flags.NArg() > 0 {
		return o, fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	if o.scale <= 0 || o.scale > 10 {
		return o, fmt.Errorf("-scale %g: must be greater than 0 and at most 10", o.scale)
	}
	return o, nil
}

// names returns the values of -only, or nil if it is unset.
func (o options) names() []string {
	if o.only == "" {
		return nil
	}
	return strings.Split(o.only, ",")
}

// paths locates the repository root, the holdfast and bench executables, and the data directory.
type paths struct {
	root, binary, self, dir string
}

// prepare checks the prerequisites and creates a data directory, which the returned function
// removes.
func prepare(o options) (paths, func(), error) {
	p := paths{}
	var err error
	if p.root, err = repositoryRoot(); err != nil {
		return p, nil, err
	}
	p.binary = filepath.Join(p.root, "bin", "holdfast")
	if _, err := os.Stat(p.binary); err != nil {
		return p, nil, fmt.Errorf("%w (hint: make build)", err)
	}
	if p.self, err = os.Executable(); err != nil {
		return p, nil, err
	}
	parent := o.dir
	if parent == "" {
		parent = filepath.Join(p.root, ".cache", "bench")
	}
	if err := os.MkdirAll(parent, 0o755); err != nil {
		return p, nil, err
	}
	if results.InMemory(parent) {
		return p, nil, fmt.Errorf("%s is in memory: choose a directory on a disk with -dir", parent)
	}
	if p.dir, err = os.MkdirTemp(parent, "run-"); err != nil {
		return p, nil, err
	}
	if _, err := proc.RaiseFileLimit(); err != nil {
		fmt.Fprintln(os.Stderr, "bench: cannot raise the open file limit:", err)
	}
	return p, func() { _ = os.RemoveAll(p.dir) }, nil
}

// repositoryRoot searches upwards from the working directory for server/go.mod.
func repositoryRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; dir != "/" && dir != "."; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "server", "go.mod")); err == nil {
			return dir, nil
		}
	}
	return "", errors.New("bench must be run inside the Holdfast repository")
}

func (p paths) newRun(kind string, o options) *results.Run {
	r := &results.Run{Kind: kind, Started: time.Now().UTC().Truncate(time.Second), Scale: o.scale, Only: o.names(),
		Machine: results.ThisMachine(p.dir), Caveat: backgroundLoadWarning()}
	if r.Caveat != "" {
		fmt.Println("warning:", r.Caveat)
	}
	if out, err := exec.Command(p.binary, "version").Output(); err == nil {
		if fields := strings.Fields(string(out)); len(fields) > 1 {
			r.Version = fields[1]
		}
	}
	return r
}

func run(ctx context.Context, args []string) error {
	o, err := parseFlags("bench", args)
	if err != nil {
		return err
	}
	scenarios, err := selectScenarios(o)
	if err != nil {
		return err
	}
	p, cleanup, err := prepare(o)
	if err != nil {
		return err
	}
	defer cleanup()
	r := p.newRun("bench", o)
	start, stolen := time.Now(), watchStolen()
	if err := p.measure(ctx, r, o, scenarios); err != nil {
		return err
	}
	r.Seconds, r.Stolen = time.Since(start).Seconds(), stolen()
	return finish(p, r, o, "bench")
}

// measure runs the scenarios. It returns an error only if interrupted; failures are recorded in r.
func (p paths) measure(ctx context.Context, r *results.Run, o options, scenarios []scenario.Scenario) error {
	config := scenario.Config{Root: p.root, Binary: p.binary, Self: p.self, Dir: p.dir, Scale: o.scale, Quick: o.quick,
		Run: r, Logf: logf}
	for _, sc := range scenarios {
		_ = scenario.Measure(ctx, config, sc)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	return nil
}

func logf(format string, args ...any) { fmt.Printf(format+"\n", args...) }

// watchStolen returns a function that reports the fraction of CPU steal time since this call.
func watchStolen() func() float64 {
	start := results.CPUTicks()
	return func() float64 {
		now := results.CPUTicks().Since(start)
		return now.Stolen / now.All
	}
}

// maxBackgroundCPU is the fraction of CPU time that other processes may use without a warning.
const maxBackgroundCPU = 0.03

// backgroundLoadWarning samples CPU usage for two seconds. It returns "" if the machine is idle.
func backgroundLoadWarning() string {
	before := results.CPUTicks()
	time.Sleep(2 * time.Second)
	now := results.CPUTicks().Since(before)
	if busy := 1 - (now.Idle+now.Stolen)/now.All; busy > maxBackgroundCPU {
		return fmt.Sprintf("Other processes were using %.0f%% of the CPU when the run started.", 100*busy)
	}
	return ""
}

// selectScenarios applies -only and -quick.
func selectScenarios(o options) ([]scenario.Scenario, error) {
	scenarios, names := scenario.Order(), o.names()
	if o.quick {
		scenarios = scenario.All()
	} else if names != nil {
		scenarios = append(scenarios, slices.DeleteFunc(scenario.All(), func(sc scenario.Scenario) bool { return !sc.Optional })...)
	}
	for _, name := range names {
		if !slices.ContainsFunc(scenarios, func(sc scenario.Scenario) bool { return sc.Name == name }) {
			return nil, fmt.Errorf("unknown benchmark %q (hint: bench list)", name)
		}
	}
	return slices.DeleteFunc(scenarios, func(sc scenario.Scenario) bool {
		return names != nil && !slices.Contains(names, sc.Name) || o.quick && !sc.Quick
	}), nil
}

func runPeers(ctx context.Context, args []string) error {
	o, err := parseFlags("peers", args)
	if err != nil {
		return err
	}
	p, cleanup, err := prepare(o)
	if err != nil {
		return err
	}
	defer cleanup()
	r := p.newRun("peers", o)
	start, stolen := time.Now(), watchStolen()
	if err := p.measure(ctx, r, o, scenario.Baselines()); err != nil {
		return err
	}
	err = peers.Measure(ctx, peers.Config{Root: p.root, Binary: p.binary, Self: p.self, Dir: p.dir, Scale: o.scale,
		Only: o.names(), Run: r, Logf: logf})
	if err != nil {
		return err
	}
	if err := report.WritePeakTable(os.Stdout, r); err != nil {
		return err
	}
	r.Seconds, r.Stolen = time.Since(start).Seconds(), stolen()
	return finish(p, r, o, "peers")
}

// finish saves the results and, after a full run, regenerates the page. It returns an error if a
// phase failed or a metric is missing.
func finish(p paths, r *results.Run, o options, name string) error {
	fullRun := !o.quick && o.only == "" && o.scale == 1
	file := o.out
	if file == "" && fullRun {
		file = filepath.Join(p.root, "docs", "benchmarks", name+".json")
	}
	if file != "" && file != "-" {
		if err := r.Write(file); err != nil {
			return err
		}
		fmt.Println("results:", file)
	}
	if fullRun && o.out == "" {
		if err := writePage(); err != nil {
			return err
		}
	}
	missing := r.Missing()
	fmt.Printf("measured %d of %d metrics in %.0f s\n", len(r.Measurements)-missing, len(r.Measurements), r.Seconds)
	for _, phase := range r.Phases {
		if phase.Error != "" { // A phase can fail after recording all its metrics.
			return fmt.Errorf("%s failed: %s", phase.Name, phase.Error)
		}
	}
	if missing > 0 {
		return fmt.Errorf("%d metrics could not be measured", missing)
	}
	return nil
}

// writePage generates docs/benchmarks/README.md from the JSON files in the same directory.
func writePage() error {
	root, err := repositoryRoot()
	if err != nil {
		return err
	}
	docs := filepath.Join(root, "docs", "benchmarks")
	read := func(name string) (*results.Run, error) {
		r, err := results.Read(filepath.Join(docs, name+".json"))
		if errors.Is(err, os.ErrNotExist) {
			return nil, nil
		}
		return r, err
	}
	bench, err1 := read("bench")
	peerRun, err2 := read("peers")
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	return report.WritePage(docs, bench, peerRun)
}

func compare(files []string) error {
	if len(files) < 2 {
		return errors.New("usage: bench compare FILE FILE [FILE...]")
	}
	var runs []*results.Run
	for _, f := range files {
		r, err := results.Read(f)
		if err != nil {
			return err
		}
		runs = append(runs, r)
	}
	if !report.Compare(os.Stdout, runs) {
		return fmt.Errorf("some ratios differ by more than %.0f %%, or are missing", 100*report.MaxSpread)
	}
	return nil
}
