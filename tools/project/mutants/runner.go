package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// hangTimeout replaces -timeout for mutants that are expected to hang. The unmodified code must
// pass within the same time, so a slow machine cannot cause a false kill unnoticed.
const hangTimeout = 30 * time.Second

var (
	noCasesRan = regexp.MustCompile(`(?m)^0 passed, 0 failed`)
	// loadError matches an invalid mutant that no compiler has caught.
	loadError = regexp.MustCompile(`\b(Syntax|Indentation|Import|Name|Attribute|Reference|NoSuchMethod|NoSuchField|NoClassDefFound)Error\b`)
)

// A runner tests mutants in dir, a temporary copy of the tree.
type runner struct {
	*tree
	dir  string
	opts options
}

func (r *runner) runAll(ctx context.Context, mutants []mutant) error {
	baselines := r.driverBaselines(ctx, mutants)
	killed := 0
	for _, m := range mutants {
		start := time.Now()
		err, ok := baselines[m.baselineKey()]
		if !ok {
			err = r.baseline(ctx, m)
			baselines[m.baselineKey()] = err
		}
		var failed bool
		var output string
		if err == nil {
			failed, output, err = r.mutateAndTest(ctx, m)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		status := "SURVIVED"
		if err != nil {
			status = "ERROR"
		} else if failed {
			status = "killed"
			killed++
		}
		fmt.Printf("%-8s %-50s %5.1fs  %s\n", status, m.name, time.Since(start).Seconds(), m.breaks)
		if err != nil {
			fmt.Println(err)
		}
		if err != nil || r.opts.verbose {
			fmt.Println(output)
		}
	}
	fmt.Printf("%d of %d mutants killed\n", killed, len(mutants))
	if killed < len(mutants) {
		return fmt.Errorf("%d mutants were not killed", len(mutants)-killed)
	}
	return nil
}

func (m mutant) baselineKey() string {
	return fmt.Sprintln(m.suite, m.kind, m.testDir, m.test, m.hangs)
}

// driverBaselines runs each SDK's cases together, and its transcripts together, because starting a driver
// costs more than a test. If such a run fails, its tests get no result here, and are repeated one by one.
func (r *runner) driverBaselines(ctx context.Context, mutants []mutant) map[string]error {
	groups := map[string][]mutant{}
	for _, m := range mutants {
		if m.kind != goTest && r.findTest(m) == nil {
			groups[m.suite+m.kind] = append(groups[m.suite+m.kind], m)
		}
	}
	baselines := map[string]error{}
	for _, group := range groups {
		var ids []string
		for _, m := range group {
			ids = append(ids, m.test)
		}
		if failed, _, err := r.runDriver(ctx, r.root, group[0], ids...); !failed && err == nil {
			for _, m := range group {
				baselines[m.baselineKey()] = nil
			}
		}
	}
	return baselines
}

// baseline verifies that the mutant's test exists and passes on the unmodified source.
func (r *runner) baseline(ctx context.Context, m mutant) error {
	failed, output, err := r.test(ctx, r.root, m)
	if failed {
		err = errors.New("test failed")
	}
	if err != nil {
		return fmt.Errorf("without the mutation: %w\n%s", err, output)
	}
	return nil
}

func (r *runner) mutateAndTest(ctx context.Context, m mutant) (failed bool, output string, err error) {
	changed, err := r.mutate(ctx, m)
	if err != nil {
		return false, "", err
	}
	changed.printFollowed(m, r.opts.verbose)
	write := func(from sources) (err error) {
		for path := range changed.files {
			err = errors.Join(err, os.WriteFile(filepath.Join(r.dir, path), []byte(from[path]), 0o644))
		}
		return err
	}
	defer func() { err = errors.Join(err, write(r.sources)) }()
	if err := write(changed.files); err != nil {
		return false, "", err
	}
	if m.kind != goTest {
		build := filepath.Join(r.dir, "conformance/drivers", m.suite, "build")
		if output, err := r.exec(ctx, r.dir, build, slices.Sorted(maps.Keys(changed.files))...); err != nil {
			return false, output, fmt.Errorf("build driver: %w", err)
		}
	}
	return r.test(ctx, r.dir, m)
}

// test runs the mutant's test against the source in dir. An error means that the result is
// inconclusive, for example because the code did not compile.
func (r *runner) test(ctx context.Context, dir string, m mutant) (failed bool, output string, err error) {
	if m.kind != goTest {
		return r.runDriver(ctx, dir, m, m.test)
	}
	timeout := r.opts.timeout
	if m.hangs {
		timeout = min(timeout, hangTimeout)
	}
	output, err = r.exec(ctx, dir, "go", "test", "-trimpath", "-vet=off", "-count=1", "-failfast",
		"-timeout", timeout.String(), "-run", m.test, "./"+m.testDir)
	switch {
	case strings.Contains(output, "no tests to run"), strings.Contains(output, "no test files"):
		return false, output, fmt.Errorf("no test matches %s", m.test)
	case err == nil:
		return false, output, nil
	case strings.Contains(output, "panic: test timed out") && !m.hangs:
		return false, output, fmt.Errorf(`timed out after %s; add "Hangs: yes" if this is expected`, timeout)
	case strings.Contains(output, "--- FAIL"), strings.Contains(output, "panic: "):
		return true, output, nil
	}
	return false, output, fmt.Errorf("go test: %w", err)
}

// runDriver runs conformance cases, on the smallest cluster that each supports, or transcripts.
func (r *runner) runDriver(ctx context.Context, dir string, m mutant, ids ...string) (failed bool, output string, err error) {
	var quoted []string
	for _, id := range ids {
		quoted = append(quoted, regexp.QuoteMeta(id))
	}
	args := []string{"transcripts", "--sdk", m.suite}
	if m.kind == conformanceCase {
		args = []string{"run", "--sdk", m.suite, "--binary", filepath.Join(r.root, "bin/holdfast"),
			"--nodes", "min", "--pairs=false", "--time-scale", "2"}
	}
	output, err = r.exec(ctx, dir, filepath.Join(r.root, "bin/holdfast-conformance"),
		append(args, "--only", "^("+strings.Join(quoted, "|")+")$")...)
	if noCasesRan.MatchString(output) {
		return false, output, fmt.Errorf("%s did not run", m.test)
	}
	exit, _ := errors.AsType[*exec.ExitError](err)
	// With status 1, `run` also reports a driver that did not start.
	if exit != nil && exit.ExitCode() == 1 && !loadError.MatchString(output) &&
		(m.kind == transcript || strings.Contains(output, "FAILED "+m.test)) {
		return true, output, nil
	}
	return false, output, err
}

func (r *runner) exec(ctx context.Context, dir, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "HOLDFAST_ROOT="+r.root, "GOWORK="+filepath.Join(dir, "go.work"),
		"PYTHONPATH="+filepath.Join(dir, "sdk-python/src"))
	if dir == r.dir {
		// Let the simulation try many more seeds, until one exposes the bug. Python must not cache
		// bytecode, because two versions of a file can have the same size and timestamp.
		cmd.Env = append(cmd.Env, "SIM_SCALE=30", "PYTHONDONTWRITEBYTECODE=1")
	}
	output, err := cmd.CombinedOutput()
	return string(output), err
}
