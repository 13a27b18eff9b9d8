package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// hangTimeout replaces -timeout for mutants that are expected to hang. The unmodified code must
// pass within the same time, so a slow machine cannot cause a false kill unnoticed.
const hangTimeout = 30 * time.Second

var (
	noCasesRan = regexp.MustCompile(`(?m)^0 passed, 0 failed`)
	// loadError matches a Python mutant that is invalid, which the compiler catches in other languages.
	loadError = regexp.MustCompile(`\b(Syntax|Indentation|Import|Name|Attribute)Error\b`)
)

// A runner tests mutants in dir, a temporary copy of root.
type runner struct {
	root, dir string
	sources   sources
	opts      options
}

func (r *runner) runAll(ctx context.Context, mutants []mutant) error {
	baselines := map[string]error{}
	killed := 0
	for _, m := range mutants {
		start := time.Now()
		key := fmt.Sprint(m.suite, m.testDir, m.testPattern, m.caseID, m.hangs)
		err, ok := baselines[key]
		if !ok {
			err = r.baseline(ctx, m)
			baselines[key] = err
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
	changed, err := m.apply(r.sources)
	if err != nil {
		return false, "", err
	}
	write := func(from sources) (err error) {
		for path := range changed {
			err = errors.Join(err, os.WriteFile(filepath.Join(r.dir, path), []byte(from[path].text()), 0o644))
		}
		return err
	}
	defer func() { err = errors.Join(err, write(r.sources)) }()
	if err := write(changed); err != nil {
		return false, "", err
	}
	if m.caseID != "" {
		if output, err := r.exec(ctx, r.dir, filepath.Join(r.dir, "conformance/drivers", m.suite, "build")); err != nil {
			return false, output, fmt.Errorf("build driver: %w", err)
		}
	}
	return r.test(ctx, r.dir, m)
}

// test runs the mutant's test against the source in tree. An error means that the result is
// inconclusive, for example because the code did not compile.
func (r *runner) test(ctx context.Context, tree string, m mutant) (failed bool, output string, err error) {
	if m.caseID != "" {
		return r.runCase(ctx, tree, m)
	}
	timeout := r.opts.timeout
	if m.hangs {
		timeout = min(timeout, hangTimeout)
	}
	output, err = r.exec(ctx, tree, "go", "test", "-trimpath", "-vet=off", "-count=1", "-failfast",
		"-timeout", timeout.String(), "-run", m.testPattern, "./"+m.testDir)
	switch {
	case strings.Contains(output, "no tests to run"), strings.Contains(output, "no test files"):
		return false, output, fmt.Errorf("no test matches %s", m.testPattern)
	case err == nil:
		return false, output, nil
	case strings.Contains(output, "panic: test timed out") && !m.hangs:
		return false, output, fmt.Errorf(`timed out after %s; add "Hangs: yes" if this is expected`, timeout)
	case strings.Contains(output, "--- FAIL"), strings.Contains(output, "panic: "):
		return true, output, nil
	}
	return false, output, fmt.Errorf("go test: %w", err)
}

// runCase runs a conformance case on the smallest cluster that the case supports.
func (r *runner) runCase(ctx context.Context, tree string, m mutant) (failed bool, output string, err error) {
	for _, nodes := range []string{"1", "3"} {
		output, err = r.exec(ctx, tree, filepath.Join(r.root, "bin/holdfast-conformance"), "run",
			"--root", r.root, "--nodes", nodes, "--pairs=false", "--time-scale", "2",
			"--cmd", m.suite+"="+filepath.Join(tree, "conformance/drivers", m.suite, "run"),
			"--only", "^"+regexp.QuoteMeta(m.caseID)+"$")
		switch {
		case noCasesRan.MatchString(output):
			continue
		case err != nil && strings.Contains(output, "FAILED "+m.caseID) && !loadError.MatchString(output):
			return true, output, nil
		}
		return false, output, err
	}
	return false, output, fmt.Errorf("case %s did not run", m.caseID)
}

func (r *runner) exec(ctx context.Context, tree, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = tree
	cmd.Env = append(cmd.Environ(), "HOLDFAST_ROOT="+r.root, "GOWORK="+filepath.Join(tree, "go.work"),
		"PYTHONPATH="+filepath.Join(tree, "sdk-python/src"))
	if tree == r.dir {
		// Let the simulation keep trying seeds until one exposes the bug. Python must not cache
		// bytecode, because two versions of a file can have the same size and timestamp.
		cmd.Env = append(cmd.Env, "SIM_BUDGET="+(r.opts.timeout/2).String(), "PYTHONDONTWRITEBYTECODE=1")
	}
	output, err := cmd.CombinedOutput()
	return string(output), err
}
