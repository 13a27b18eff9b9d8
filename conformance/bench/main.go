// Command bench measures Holdfast and comparable systems, and generates docs/benchmarks. Run it with
// `make bench`, which builds and installs what each section needs. README.md lists the sections.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/report"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/results"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/suite"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/system"
	"github.com/holdfast-dev/holdfast/conformance/bench/internal/worker"
)

func main() {
	var s suite.Suite
	out := flag.String("out", "", "directory for the data, plots and page (default: docs/benchmarks)")
	flag.BoolVar(&s.Smoke, "smoke", false, "run one short round of small loads, and write to "+suite.CacheDir+"/smoke")
	flag.IntVar(&s.Rounds, "rounds", 3, "samples per point")
	flag.DurationVar(&s.Window, "window", 2*time.Second, "length of a sample")
	flag.StringVar(&s.Against, "against", "", "revision from which .bin/holdfast-against was built")
	flag.IntVar(&s.Trials, "trials", 20, "trials of each fault in the failover section")
	flag.IntVar(&s.Crowd, "crowd", min(2000*runtime.GOMAXPROCS(0), 10_000), "clients in the crowd section")
	flag.Func("interfaces", "regexp that selects interfaces; the output goes to "+suite.CacheDir+"/partial", selector(&s.Interfaces))
	flag.Func("operations", "regexp that selects operations or faults, likewise", selector(&s.Operations))
	isWorker := flag.Bool("worker", false, "run as a child process of a section")
	flag.Parse()
	if s.Smoke {
		s.Rounds, s.Trials, s.Window, *out = 1, 2, 600*time.Millisecond, cmp.Or(*out, suite.CacheDir+"/smoke")
	}
	if s.Interfaces != nil || s.Operations != nil {
		*out = cmp.Or(*out, suite.CacheDir+"/partial")
	}
	all := regexp.MustCompile("")
	s.Interfaces, s.Operations = cmp.Or(s.Interfaces, all), cmp.Or(s.Operations, all)
	log.SetFlags(log.Ltime)
	debug.SetGCPercent(400) // as in `holdfast bench`, for the clients of all systems
	var err error
	if *isWorker {
		err = work(context.Background(), flag.Arg(0), flag.Arg(1))
	} else {
		err = run(&s, flag.Args(), cmp.Or(*out, "docs/benchmarks"))
	}
	if err != nil {
		log.Fatal(err)
	}
}

// selector parses a flag as a regular expression that ignores case.
func selector(target **regexp.Regexp) func(string) error {
	return func(text string) (err error) {
		*target, err = regexp.Compile("(?i)" + text)
		return err
	}
}

// work runs a crowd that is given as JSON, or the Go worker of a flavor with its endpoints.
func work(ctx context.Context, flavor, argument string) error {
	if flavor != "crowd" {
		return worker.Serve(ctx, flavor, strings.Split(argument, ","), os.Stdin, os.Stdout)
	}
	var crowd worker.Crowd
	if err := json.Unmarshal([]byte(argument), &crowd); err != nil {
		return err
	}
	result, err := crowd.Run(ctx)
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(result)
}

// run measures the sections and regenerates the page. A section that fails keeps its previous data, and
// does not stop the others.
func run(s *suite.Suite, sections []string, out string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	for _, name := range sections {
		if !suite.Exists(name) {
			return fmt.Errorf("unknown section %q (hint: see conformance/bench/README.md)", name)
		}
	}
	if err := prepare(ctx, s); err != nil {
		return err
	}
	defer os.RemoveAll(s.Dir)
	defer s.Close()
	var failures error
	for _, name := range sections {
		log.Print("== ", name)
		section, err := s.Run(ctx, name)
		if err == nil && len(section.Samples) > 0 {
			err = section.Save(out, name)
		}
		if err != nil {
			log.Print(err)
			failures = errors.Join(failures, fmt.Errorf("section %s failed: %w", name, err))
		}
		if ctx.Err() != nil {
			break
		}
	}
	log.Print("writing ", filepath.Join(out, "README.md"))
	return errors.Join(failures, report.Write(out))
}

// prepare validates the settings, and sets the suite's commit and directory.
func prepare(ctx context.Context, s *suite.Suite) error {
	if min(s.Rounds, s.Trials, s.Crowd) < 1 || s.Window <= 0 {
		return errors.New("-rounds, -trials, -crowd and -window must be positive")
	}
	// Inherited settings would change the servers, or send the load to another cluster.
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "HOLDFAST_") || strings.HasPrefix(name, "ETCD_") {
			_ = os.Unsetenv(name)
		}
	}
	changes, err := system.Output(ctx, nil, "git", "status", "--porcelain", "--", ".", ":!docs")
	if err != nil {
		return err
	}
	if s.Commit, err = system.Output(ctx, nil, "git", "rev-parse", "--short", "HEAD"); err != nil {
		return err
	}
	if changes != "" {
		s.Commit += "-dirty"
	}
	cache, err := filepath.Abs(suite.CacheDir)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return err
	}
	if results.InMemory(cache) {
		return fmt.Errorf("%s must be on a disk, because fsync does nothing in memory", cache)
	}
	s.Dir, err = os.MkdirTemp(cache, "run-")
	return err
}
