// Command bench measures Holdfast: against its targets, against the limits of the machine and the
// libraries, and against peers. docs/benchmarks/README.md is what it writes.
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

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/bare"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/peers"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/report"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/scenario"
)

const usage = `usage: bench COMMAND [FLAGS]

  run      measure the targets            (-only NAMES, -quick, -scale F, -out FILE)
  peers    measure etcd, ZooKeeper, Redis and Holdfast in turns    (-only NAMES, -scale F, -out FILE)
  page     write docs/benchmarks/README.md from the last results
  compare  say how far runs agree         (FILE...)
  list     say which scenarios run has

It is started within the repository, and wants bin/holdfast. Exit code 1: a target is not met though
nothing measured beside it forbids that, it was not measured, or a part of the run has failed.
`

// errTargets is why a run that went well ends with 1.
var errTargets = errors.New("not all targets are met")

// garbage is GOGC for the callers of what is measured, and for the bare servers. What a collection takes of the
// processors is missing where it is measured; busy servers of Holdfast let much garbage come together too.
const garbage = 800

func main() {
	debug.SetGCPercent(garbage)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := command(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		stop()
		os.Exit(1) //nolint:gocritic // stop was called
	}
}

func command(ctx context.Context, args []string) error {
	if len(args) == 0 {
		fmt.Fprint(os.Stderr, usage)
		return errors.New("no command was given")
	}
	switch name, args := args[0], args[1:]; name {
	case "run":
		return run(ctx, args)
	case "peers":
		return runPeers(ctx, args)
	case "page":
		return page()
	case "compare":
		return compare(args)
	case "list":
		for _, sc := range scenario.All() {
			fmt.Printf("%-10s %s\n", sc.Name, sc.About)
		}
		return nil
	case "child": // what we start ourselves
		return child(args)
	default:
		fmt.Fprint(os.Stderr, usage)
		return fmt.Errorf("%s is no command", name)
	}
}

func child(args []string) error {
	if len(args) == 0 {
		return errors.New("child of what kind?")
	}
	signal.Reset(os.Interrupt, syscall.SIGTERM) // a child has nothing to tidy up, and its parent waits for its end
	switch args[0] {
	case "raft":
		return bare.RaftChild(args[1:], os.Stdin, os.Stdout)
	case "echo":
		return bare.EchoChild(args[1:], os.Stdin)
	}
	return fmt.Errorf("no child is a %s", args[0])
}

// options of both kinds of run.
type options struct {
	only  string
	out   string
	dir   string
	quick bool
	scale float64
}

func parse(name string, args []string) (options, error) {
	o := options{}
	flags := flag.NewFlagSet("bench "+name, flag.ContinueOnError)
	flags.StringVar(&o.only, "only", "", "names of those to measure, with commas; empty means all")
	flags.StringVar(&o.out, "out", "", "file for the results; - for none (default docs/benchmarks/"+name+".json for a whole run)")
	flags.StringVar(&o.dir, "dir", "", "directory for data, on a real disk (default .cache/bench of the repository)")
	flags.Float64Var(&o.scale, "scale", 1, "shorten all times by this factor, to try things out")
	flags.BoolVar(&o.quick, "quick", false, "the main ratios in two minutes")
	if err := flags.Parse(args); err != nil {
		return o, err
	}
	if flags.NArg() > 0 {
		return o, fmt.Errorf("%q is not expected", flags.Arg(0))
	}
	if o.scale <= 0 || o.scale > 10 {
		return o, fmt.Errorf("-scale %g: more than 0, at most 10", o.scale)
	}
	return o, nil
}

// names are those given by -only.
func (o options) names() []string {
	if o.only == "" {
		return nil
	}
	return strings.Split(o.only, ",")
}

// place is where a run works.
type place struct {
	root, binary, self, dir string
}

// prepare finds the repository, checks what is needed, and makes a directory for data.
func prepare(o options) (place, func(), error) {
	p := place{}
	var err error
	if p.root, err = repository(); err != nil {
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
	if _, err := proc.RaiseFiles(); err != nil {
		fmt.Fprintln(os.Stderr, "bench: the limit of open files stays as it is:", err)
	}
	return p, func() { _ = os.RemoveAll(p.dir) }, nil
}

// repository is the directory above us with the Makefile and the server.
func repository() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; dir != "/" && dir != "."; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "server", "go.mod")); err == nil {
			return dir, nil
		}
	}
	return "", errors.New("this is not within the repository")
}

func (p place) newRun(kind string, o options) *results.Run {
	r := &results.Run{Kind: kind, Started: time.Now().UTC().Truncate(time.Second), Scale: o.scale, Only: o.names(),
		Machine: results.ThisMachine(p.dir), Remark: others()}
	if r.Remark != "" {
		fmt.Println("This run will be worth little:", r.Remark)
	}
	if out, err := exec.Command(p.binary, "version").Output(); err == nil {
		if fields := strings.Fields(string(out)); len(fields) > 1 {
			r.Version = fields[1]
		}
	}
	return r
}

func run(ctx context.Context, args []string) error {
	o, err := parse("bench", args)
	if err != nil {
		return err
	}
	all, err := chosen(o)
	if err != nil {
		return err
	}
	p, done, err := prepare(o)
	if err != nil {
		return err
	}
	defer done()
	r := p.newRun("bench", o)
	began, lost := time.Now(), watchStolen()
	if err := p.measure(ctx, r, o, all); err != nil {
		return err
	}
	r.Seconds, r.Stolen = time.Since(began).Seconds(), lost()
	return finish(p, r, o, "bench")
}

// measure adds scenarios to a run. It fails only if it is interrupted: what went wrong in one is told by the run.
func (p place) measure(ctx context.Context, r *results.Run, o options, all []scenario.Scenario) error {
	config := scenario.Config{Root: p.root, Binary: p.binary, Self: p.self, Dir: p.dir, Scale: o.scale, Quick: o.quick,
		Run: r, Say: say}
	for _, sc := range all {
		_ = scenario.Measure(ctx, config, sc)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	return nil
}

func say(format string, args ...any) { fmt.Printf(format+"\n", args...) }

// watchStolen returns a function that tells which part of the processor time was not ours since.
func watchStolen() func() float64 {
	began := results.Processors()
	return func() float64 {
		now := results.Processors().Since(began)
		return now.Stolen / now.All
	}
}

// othersMost is the part of the processors that others may have before a run begins.
const othersMost = 0.03

// others tells if somebody else is busy: something forgotten spoils all figures, and nobody sees it in them.
func others() string {
	before := results.Processors()
	time.Sleep(2 * time.Second)
	now := results.Processors().Since(before)
	if part := 1 - (now.Idle+now.Stolen)/now.All; part > othersMost {
		return fmt.Sprintf("others used %.0f %% of the processors when it began", 100*part)
	}
	return ""
}

// chosen are the scenarios that are asked for.
func chosen(o options) ([]scenario.Scenario, error) {
	all, names := scenario.Order(), o.names()
	if o.quick {
		all = scenario.All()
	} else if names != nil {
		all = append(all, slices.DeleteFunc(scenario.All(), func(sc scenario.Scenario) bool { return !sc.Aside })...)
	}
	for _, name := range names {
		if !slices.ContainsFunc(all, func(sc scenario.Scenario) bool { return sc.Name == name }) {
			return nil, fmt.Errorf("no scenario is called %s (hint: bench list)", name)
		}
	}
	return slices.DeleteFunc(all, func(sc scenario.Scenario) bool {
		return names != nil && !slices.Contains(names, sc.Name) || o.quick && !sc.Quick
	}), nil
}

func runPeers(ctx context.Context, args []string) error {
	o, err := parse("peers", args)
	if err != nil {
		return err
	}
	p, done, err := prepare(o)
	if err != nil {
		return err
	}
	defer done()
	r := p.newRun("peers", o)
	began, lost := time.Now(), watchStolen()
	if err := p.measure(ctx, r, o, scenario.Limits()); err != nil {
		return err
	}
	err = peers.Measure(ctx, peers.Config{Root: p.root, Binary: p.binary, Self: p.self, Dir: p.dir, Scale: o.scale,
		Only: o.names(), Run: r, Say: say})
	if err != nil {
		return err
	}
	if err := report.Ratios(os.Stdout, r); err != nil {
		return err
	}
	r.Seconds, r.Stolen = time.Since(began).Seconds(), lost()
	return finish(p, r, o, "peers")
}

// finish keeps the results, writes the page after a whole run, and says what was not met.
func finish(p place, r *results.Run, o options, name string) error {
	whole := !o.quick && o.only == "" && o.scale == 1
	file := o.out
	if file == "" && whole {
		file = filepath.Join(p.root, "docs", "benchmarks", name+".json")
		if err := setAside(filepath.Dir(file), name); err != nil {
			return err
		}
	}
	if file != "" && file != "-" {
		if err := r.Write(file); err != nil {
			return err
		}
		fmt.Println("results:", file)
	}
	if whole && o.out == "" {
		if err := page(); err != nil {
			return err
		}
	}
	notMet, notMeasured := r.Count(results.NotMet), r.Count(results.NotMeasured)
	fmt.Printf("%d targets, %d out of reach, %d not met, %d not measured, in %.0f s\n", len(r.Checks),
		r.Count(results.OutOfReach), notMet, notMeasured, r.Seconds)
	for _, part := range r.Parts {
		if part.Error != "" { // maybe after its targets had their figures
			return fmt.Errorf("%s has failed: %s", part.Name, part.Error)
		}
	}
	if notMet+notMeasured > 0 {
		return errTargets
	}
	return nil
}

// keptRuns are names of files with the last runs of a kind, the newest first.
func keptRuns(kind string) []string { return []string{kind, kind + "-before", kind + "-long-before"} }

// setAside keeps the last results beside those that come, to tell how far runs agree.
func setAside(dir, kind string) error {
	newer := keptRuns(kind)
	for i := len(newer) - 1; i > 0; i-- {
		err := os.Rename(filepath.Join(dir, newer[i-1]+".json"), filepath.Join(dir, newer[i]+".json"))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}

// page writes docs/benchmarks/README.md from what was measured last.
func page() error {
	root, err := repository()
	if err != nil {
		return err
	}
	docs := filepath.Join(root, "docs")
	read := func(name string) (*results.Run, error) {
		r, err := results.Read(filepath.Join(docs, "benchmarks", name+".json"))
		if errors.Is(err, os.ErrNotExist) {
			return nil, nil
		}
		return r, err
	}
	bench, err1 := read("bench")
	others, err2 := read("peers")
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	var earlier []*results.Run
	for _, name := range slices.Concat(keptRuns("bench")[1:], keptRuns("peers")[1:]) {
		r, err := read(name)
		if err != nil {
			return err
		}
		if r != nil {
			earlier = append(earlier, r)
		}
	}
	return report.Page(docs, bench, others, earlier...)
}

func compare(files []string) error {
	if len(files) < 2 {
		return errors.New("which files? (bench compare a.json b.json c.json)")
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
		return fmt.Errorf("some ratios differ by more than %.0f %%, or are missing", 100*report.SpreadMost)
	}
	return nil
}
