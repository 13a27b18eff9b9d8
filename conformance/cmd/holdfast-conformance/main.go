// Command holdfast-conformance runs the conformance suite against SDKs, and against servers.
//
//	holdfast-conformance run --sdk go,python
//	holdfast-conformance run --cmd ./my-driver --level core
//	holdfast-conformance run --server http://127.0.0.1:7480 --sdk go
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
	"github.com/holdfast-dev/holdfast/conformance/internal/report"
	"github.com/holdfast-dev/holdfast/conformance/internal/story"
	"github.com/holdfast-dev/holdfast/conformance/internal/suite"
)

const usage = `usage: holdfast-conformance run [flags]      run the suite
       holdfast-conformance list [flags]     list the cases that run would run
       holdfast-conformance clauses FILE     list the clauses that no case cites
`

func main() {
	if len(os.Args) < 2 {
		fmt.Fprint(os.Stderr, usage)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	ok, err := command(ctx, os.Args[1], os.Args[2:])
	if err != nil {
		fmt.Fprintln(os.Stderr, "holdfast-conformance:", err)
		os.Exit(2) //nolint:gocritic // nothing is left to stop
	}
	if !ok {
		os.Exit(1)
	}
}

func command(ctx context.Context, name string, args []string) (ok bool, err error) {
	switch name {
	case "run", "list":
		o, err := parse(name, args)
		if err != nil {
			return false, err
		}
		cases, err := o.cases()
		if err != nil {
			return false, err
		}
		if name == "list" {
			list(cases)
			return true, nil
		}
		return o.run(ctx, cases)
	case "clauses":
		if len(args) != 1 {
			return false, fmt.Errorf("clauses FILE: the page of clauses")
		}
		return clauses(args[0])
	}
	return false, fmt.Errorf("%q is no command\n%s", name, usage)
}

// options are the flags of run and list.
type options struct {
	sdk, cmd, server, binary, root, level, only, skip, nodes, dir, known, out string
	scale                                                                     float64
	jobs, repeat                                                              int
	pairs                                                                     bool
}

func parse(name string, args []string) (*options, error) {
	o := &options{}
	f := flag.NewFlagSet(name, flag.ExitOnError)
	f.StringVar(&o.sdk, "sdk", "", "SDKs of this repository: go,python,java,ts")
	f.StringVar(&o.cmd, "cmd", "", "command line of your own driver, named `other`; or NAME=command line")
	f.StringVar(&o.server, "server", "", "base `URL` of a server that runs already; cases that harm servers are left out")
	f.StringVar(&o.binary, "binary", "", "the holdfast binary (default: bin/holdfast below --root)")
	f.StringVar(&o.root, "root", ".", "root of the repository, where the drivers are")
	f.StringVar(&o.level, "level", "full", "core, standard or full")
	f.StringVar(&o.only, "only", "", "only cases whose area/name matches the regular `expression`")
	f.StringVar(&o.skip, "skip", "", "no cases whose area/name matches the regular `expression`")
	f.StringVar(&o.nodes, "nodes", "1", "1, 3, or 1,3 for both")
	f.StringVar(&o.dir, "cases", "", "directory of cases instead of those built in")
	f.StringVar(&o.known, "known-failing", "", "directory of lists instead of those built in")
	f.StringVar(&o.out, "out", "", "directory for junit.xml, results.json and index.html")
	f.Float64Var(&o.scale, "time-scale", 1, "stretch upper bounds of time; lower bounds stay")
	f.IntVar(&o.jobs, "jobs", 16, "cases to run side by side")
	f.IntVar(&o.repeat, "repeat", 1, "perform everything so often")
	f.BoolVar(&o.pairs, "pairs", true, "let every ordered pair of SDKs meet on the first of --nodes; else each flavour plays each part")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	if f.NArg() > 0 {
		return nil, fmt.Errorf("%q is no flag", f.Arg(0))
	}
	return o, nil
}

// cases are those that the flags choose.
func (o *options) cases() ([]*story.Case, error) {
	dir := conformance.Cases()
	if o.dir != "" {
		dir = os.DirFS(o.dir)
	}
	all, err := story.Load(dir)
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
	most := slices.Index(story.Levels, o.level)
	if most < 0 {
		return nil, fmt.Errorf("level %q: one of %s", o.level, strings.Join(story.Levels, ", "))
	}
	chosen := slices.DeleteFunc(all, func(c *story.Case) bool {
		return slices.Index(story.Levels, c.Level) > most || !only.MatchString(c.ID()) ||
			o.skip != "" && skip.MatchString(c.ID())
	})
	if len(chosen) == 0 {
		return nil, fmt.Errorf("no case is chosen")
	}
	return chosen, nil
}

func list(cases []*story.Case) {
	for _, c := range cases {
		fmt.Printf("%-8s %-90s %s\n", c.Level, c.ID(), strings.Join(c.Clauses, " "))
	}
	fmt.Printf("%d cases\n", len(cases))
}

func (o *options) run(ctx context.Context, cases []*story.Case) (bool, error) {
	cfg := suite.Config{Cases: cases, SDKs: map[string][]string{}, Server: o.server, Scale: o.scale, Jobs: o.jobs,
		Pairs: o.pairs, Repeat: o.repeat, Known: map[string]suite.Known{}, Console: os.Stderr}
	if info, err := os.Stderr.Stat(); err == nil {
		cfg.Terminal = info.Mode()&os.ModeCharDevice != 0
	}
	if o.scale < 1 {
		return false, fmt.Errorf("time scale %g: at least 1", o.scale)
	}
	for _, text := range strings.Split(o.nodes, ",") {
		switch text {
		case "1":
			cfg.Nodes = append(cfg.Nodes, 1)
		case "3":
			cfg.Nodes = append(cfg.Nodes, 3)
		default:
			return false, fmt.Errorf("nodes %q: 1, 3, or 1,3", o.nodes)
		}
	}
	if err := o.drivers(&cfg); err != nil {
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
		fmt.Fprintf(os.Stderr, "results in %s\n", o.out)
	}
	summary(r)
	return r.OK(), nil
}

// drivers says how the chosen SDKs are started.
func (o *options) drivers(cfg *suite.Config) error {
	for name := range strings.SplitSeq(o.sdk, ",") {
		if name != "" {
			cfg.SDKs[name] = []string{filepath.Join(o.root, "conformance", "drivers", name, "run")}
		}
	}
	if o.cmd != "" {
		name, line := "other", o.cmd
		if before, after, named := strings.Cut(o.cmd, "="); named && !strings.ContainsAny(before, " /") {
			name, line = before, after
		}
		cfg.SDKs[name] = strings.Fields(line)
	}
	if len(cfg.SDKs) == 0 {
		return fmt.Errorf("choose SDKs with --sdk, or your driver with --cmd")
	}
	lists := conformance.KnownFailing()
	if o.known != "" {
		lists = os.DirFS(o.known)
	}
	for name := range cfg.SDKs {
		known, err := suite.ReadKnown(lists, name)
		if err != nil {
			return err
		}
		cfg.Known[name] = known
	}
	return nil
}

func summary(r *suite.Report) {
	for _, text := range r.Skipped {
		fmt.Fprintln(os.Stderr, "not run:", text)
	}
	for _, text := range r.Faults {
		fmt.Fprintln(os.Stderr, "fault:", text)
	}
	fmt.Printf("%d passed, %d failed, %d known to fail, %d not offered by a flavour, in %.0f s (%s)\n",
		r.Count(suite.Passed), r.Count(suite.Failed), r.Count(suite.KnownFailed), r.Count(suite.Unsupported),
		r.Seconds, strings.Join(r.Versions, "; "))
}
