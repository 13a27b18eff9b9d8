// Command holdfast-conformance runs the conformance suite against SDKs, and against servers.
//
//	holdfast-conformance run --sdk go,python
//	holdfast-conformance run --cmd ./my-driver --level core
//	holdfast-conformance run --server http://127.0.0.1:7480 --sdk go
//	holdfast-conformance transcripts --sdk java
//	holdfast-conformance list
//	holdfast-conformance clauses docs/reference/semantics.md
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/holdfast-dev/holdfast/conformance"
	"github.com/holdfast-dev/holdfast/conformance/internal/hosts"
	"github.com/holdfast-dev/holdfast/conformance/internal/report"
	"github.com/holdfast-dev/holdfast/conformance/internal/scenario"
	"github.com/holdfast-dev/holdfast/conformance/internal/suite"
)

const usage = `Usage:
  holdfast-conformance transcripts [flags]   Run transcripts in virtual time, without a server
  holdfast-conformance run [flags]           Run cases against real servers
  holdfast-conformance list [flags]          List the cases selected by the flags
  holdfast-conformance clauses FILE          Check that cases and transcripts cover the semantics document FILE

Add -h to a command for its flags.
Exit status: 0 on success, 1 if a check failed, 2 for a usage or setup error.
`

func main() {
	if len(os.Args) < 2 {
		fmt.Fprint(os.Stderr, usage)
		os.Exit(2)
	}
	ok, err := runCommand(context.Background(), os.Args[1], os.Args[2:])
	if err != nil {
		fmt.Fprintln(os.Stderr, "holdfast-conformance:", err)
		os.Exit(2)
	}
	if !ok {
		os.Exit(1)
	}
}

func runCommand(ctx context.Context, name string, args []string) (ok bool, err error) {
	switch name {
	case "run", "list":
		ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
		defer stop()
		o, err := parseFlags(name, args)
		if err != nil {
			return false, err
		}
		removeHosts, err := hosts.Create()
		if err != nil {
			return false, err
		}
		defer removeHosts()
		cases, err := o.cases()
		if err != nil {
			return false, err
		}
		if name == "list" {
			list(cases)
			return true, nil
		}
		return o.run(ctx, cases)
	case "help", "-h", "--help":
		fmt.Print(usage)
		return true, nil
	case "transcripts":
		return runTranscripts(args)
	case "clauses":
		if len(args) != 1 {
			return false, fmt.Errorf("clauses requires one argument: the path of semantics.md")
		}
		return checkClauses(args[0])
	}
	return false, fmt.Errorf("unknown command %q\n%s", name, usage)
}

// options are the flags of run and list.
type options struct {
	sdk, cmd, server, binary, root, level, minLevel, only, skip, nodes, dir, known, out string
	scale                                                                               float64
	jobs, repeat                                                                        int
	pairs, oneFlavor                                                                    bool
}

func (o *options) addDriverFlags(f *flag.FlagSet) {
	f.StringVar(&o.sdk, "sdk", "", "comma-separated SDKs from this repository to test: go, python, java, ts")
	f.StringVar(&o.cmd, "cmd", "", "command that starts your own driver, as `[NAME=]COMMAND` (default name: other)")
	f.StringVar(&o.root, "root", ".", "repository root, used to locate the server binary and the drivers")
}

func parseFlags(name string, args []string) (*options, error) {
	o := &options{}
	f := flag.NewFlagSet(name, flag.ExitOnError)
	o.addDriverFlags(f)
	f.StringVar(&o.server, "server", "", "base `URL` of a running server to test; skips cases that disrupt servers")
	f.StringVar(&o.binary, "binary", "", "path of the server binary (default: bin/holdfast under --root)")
	f.StringVar(&o.level, "level", "full", "conformance level: core, standard or full")
	f.StringVar(&o.minLevel, "min-level", "core", "skip the cases of the levels below this one")
	f.StringVar(&o.only, "only", "", "select only cases whose ID (area/name) matches `regexp`")
	f.StringVar(&o.skip, "skip", "", "skip cases whose ID (area/name) matches `regexp`")
	f.StringVar(&o.nodes, "nodes", "1", "cluster sizes to test: 1, 3, 1,3 for both, or min for the smallest that each case supports")
	f.StringVar(&o.dir, "cases", "", "load cases from `directory` instead of using the built-in cases")
	f.StringVar(&o.known, "known-failing", "", "load known-failure lists from `directory` instead of using the built-in lists")
	f.StringVar(&o.out, "out", "", "write junit.xml, results.json and index.html to `directory`")
	f.Float64Var(&o.scale, "time-scale", 1, "multiply timeouts by this factor on slow machines; lower bounds are not scaled")
	f.IntVar(&o.jobs, "jobs", 16, "number of cases to run in parallel")
	f.IntVar(&o.repeat, "repeat", 1, "number of times to run each case")
	f.BoolVar(&o.oneFlavor, "one-flavor", false, "use only the default flavor of each SDK, unless a case names another")
	f.BoolVar(&o.pairs, "pairs", true, "also test every ordered pair of SDKs, on the first cluster size that a case supports")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	if f.NArg() > 0 {
		return nil, fmt.Errorf("unexpected argument %q", f.Arg(0))
	}
	return o, nil
}

// cases loads the cases and filters them by level and ID.
func (o *options) cases() ([]*scenario.Case, error) {
	dir := conformance.Cases()
	if o.dir != "" {
		dir = os.DirFS(o.dir)
	}
	all, err := scenario.Load(dir)
	if err != nil {
		return nil, err
	}
	only, err := regexp.Compile(o.only)
	if err != nil {
		return nil, err
	}
	skip, err := regexp.Compile(o.skip)
	if err != nil {
		return nil, err
	}
	minLevel := slices.Index(scenario.Levels, o.minLevel)
	if minLevel < 0 {
		return nil, fmt.Errorf("invalid --min-level %q: must be one of %s", o.minLevel, strings.Join(scenario.Levels, ", "))
	}
	maxLevel := slices.Index(scenario.Levels, o.level)
	if maxLevel < 0 {
		return nil, fmt.Errorf("invalid --level %q: must be one of %s", o.level, strings.Join(scenario.Levels, ", "))
	}
	selected := slices.DeleteFunc(all, func(c *scenario.Case) bool {
		level := slices.Index(scenario.Levels, c.Level)
		return level < minLevel || level > maxLevel || !only.MatchString(c.ID()) ||
			o.skip != "" && skip.MatchString(c.ID())
	})
	if len(selected) == 0 {
		return nil, fmt.Errorf("no cases match --level, --min-level, --only and --skip")
	}
	return selected, nil
}

func list(cases []*scenario.Case) {
	for _, c := range cases {
		fmt.Printf("%-8s %-72s %s\n", c.Level, c.ID(), strings.Join(c.Clauses, " "))
	}
	fmt.Printf("%d cases\n", len(cases))
}

func (o *options) run(ctx context.Context, cases []*scenario.Case) (bool, error) {
	cfg := suite.Config{Cases: cases, Server: o.server, Scale: o.scale, Jobs: o.jobs,
		Pairs: o.pairs, OneFlavor: o.oneFlavor, Repeat: o.repeat, KnownFailures: map[string]suite.KnownFailures{}, Console: os.Stderr}
	if info, err := os.Stderr.Stat(); err == nil {
		cfg.Terminal = info.Mode()&os.ModeCharDevice != 0
	}
	if o.scale < 1 {
		return false, fmt.Errorf("invalid --time-scale %g: must be at least 1", o.scale)
	}
	for _, text := range strings.Split(o.nodes, ",") {
		switch text {
		case "1":
			cfg.Nodes = append(cfg.Nodes, 1)
		case "3":
			cfg.Nodes = append(cfg.Nodes, 3)
		case "min":
			cfg.Nodes, cfg.FirstSizeOnly = []int{1, 3}, true
		default:
			return false, fmt.Errorf("invalid --nodes %q: must be 1, 3, 1,3 or min", o.nodes)
		}
	}
	if err := o.configureDrivers(&cfg); err != nil {
		return false, err
	}
	cfg.Binary = o.binary
	if cfg.Binary == "" {
		cfg.Binary = filepath.Join(o.root, "bin", "holdfast")
	}
	r, err := suite.Run(ctx, cfg)
	if err != nil {
		return false, err
	}
	if o.out != "" {
		if err := report.Write(o.out, r); err != nil {
			return false, err
		}
		fmt.Fprintf(os.Stderr, "reports written to %s\n", o.out)
	}
	printSummary(r)
	return r.OK(), nil
}

// drivers returns the command line of each selected driver, by name.
func (o *options) drivers() (map[string][]string, error) {
	drivers := map[string][]string{}
	for name := range strings.SplitSeq(o.sdk, ",") {
		if name != "" {
			drivers[name] = []string{filepath.Join(o.root, "conformance", "drivers", name, "run")}
		}
	}
	if o.cmd != "" {
		name, line := "other", o.cmd
		if before, after, named := strings.Cut(o.cmd, "="); named && !strings.ContainsAny(before, " /") {
			name, line = before, after
		}
		drivers[name] = strings.Fields(line)
	}
	if len(drivers) == 0 {
		return nil, fmt.Errorf("no driver selected: pass --sdk or --cmd")
	}
	return drivers, nil
}

// configureDrivers adds the command line and known failures of each selected driver to cfg.
func (o *options) configureDrivers(cfg *suite.Config) error {
	var err error
	if cfg.SDKs, err = o.drivers(); err != nil {
		return err
	}
	lists := conformance.KnownFailing()
	if o.known != "" {
		lists = os.DirFS(o.known)
	}
	for name := range cfg.SDKs {
		known, err := suite.ReadKnownFailures(lists, name)
		if err != nil {
			return err
		}
		cfg.KnownFailures[name] = known
	}
	return nil
}

func printSummary(r *suite.Report) {
	for _, text := range r.Skipped {
		fmt.Fprintln(os.Stderr, "skipped:", text)
	}
	for _, text := range r.Errors {
		fmt.Fprintln(os.Stderr, "error:", text)
	}
	// tools/project/mutants parses the start of this line.
	fmt.Printf("%d passed, %d failed, %d known to fail, %d unsupported by a flavor, in %.0f s (%s)\n",
		r.Count(suite.Passed), r.Count(suite.Failed), r.Count(suite.KnownFailed), r.Count(suite.Unsupported),
		r.Seconds, strings.Join(r.Versions, "; "))
}
