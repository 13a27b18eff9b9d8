// Command seeded-faults breaks the SDKs on purpose and sees whether the suite notices.
//
//	seeded-faults [-run REGEXP] [-sdk go,python] [-table] ROOT
//
// Each file conformance/faults/SDK/*.patch is one small wrong change of that SDK. It begins with a header
// and goes on with a unified diff against the root of the repository:
//
//	Breaks: renewal stops after one failure
//	Clause: HF-11.1
//	Case: loss/one-renewal-that-fails-is-no-loss
//
//	--- a/sdk-go/session.go
//	+++ b/sdk-go/session.go
//	@@ ...
//
// The case must pass with the SDK as it is, and fail with the patch: then the fault is caught. Patches are
// applied in a copy of the tree; conformance/testees/SDK/build, if it is there, builds the copy's testee,
// and is told the root of the original in HOLDFAST_ROOT. ROOT/bin has to have holdfast and
// holdfast-conformance. With -table the table for conformance/README.md is printed, and nothing is run.
// The exit code is 0 if all faults are caught.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// fault is one patch.
type fault struct {
	sdk, name, path     string
	breaks, clause, cas string
}

// copied is what SDKs and testees need to be built.
var copied = []string{"go.work", "go.work.sum", "proto", "server", "conformance", "sdk-go", "sdk-python", "sdk-java",
	"sdk-ts", "examples", "Makefile"}

func main() {
	run := flag.String("run", "", "only faults whose names match")
	sdks := flag.String("sdk", "", "only these SDKs")
	table := flag.Bool("table", false, "print the table of faults and run nothing")
	flag.Parse()
	if flag.NArg() != 1 {
		flag.Usage()
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	err := check(ctx, flag.Arg(0), *run, *sdks, *table)
	if err != nil {
		fmt.Fprintln(os.Stderr, "seeded-faults:", err)
		os.Exit(1) //nolint:gocritic // nothing is left to stop
	}
}

func check(ctx context.Context, root, only, sdks string, table bool) error {
	root, err := filepath.Abs(root)
	if err != nil {
		return err
	}
	faults, err := load(root, only, sdks)
	if err != nil {
		return err
	}
	if table {
		printTable(os.Stdout, faults)
		return nil
	}
	if err := baseline(ctx, root, faults); err != nil {
		return err
	}
	tree, err := os.MkdirTemp("", "seeded-faults-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tree)
	if err := copyTree(ctx, root, tree); err != nil {
		return err
	}
	missed := 0
	for _, f := range faults {
		start := time.Now()
		caught, err := try(ctx, root, tree, f)
		word := "caught"
		if !caught {
			word = "MISSED"
			missed++
		}
		fmt.Printf("%-7s %-7s %-28s %-8s %5.1fs  %s\n", word, f.sdk, f.name, f.clause, time.Since(start).Seconds(), f.breaks)
		if err != nil {
			fmt.Printf("        %v\n", err)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	fmt.Printf("%d of %d faults caught\n", len(faults)-missed, len(faults))
	if missed > 0 {
		return fmt.Errorf("%d faults were not caught", missed)
	}
	return nil
}

func load(root, only, sdks string) ([]fault, error) {
	pattern, err := regexp.Compile(only)
	if err != nil {
		return nil, err
	}
	paths, err := filepath.Glob(filepath.Join(root, "conformance/faults/*/*.patch"))
	if err != nil {
		return nil, err
	}
	var faults []fault
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		f, err := parse(string(text))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		f.path, f.sdk = path, filepath.Base(filepath.Dir(path))
		f.name = strings.TrimSuffix(filepath.Base(path), ".patch")
		if pattern.MatchString(f.name) && (sdks == "" || slices.Contains(strings.Split(sdks, ","), f.sdk)) {
			faults = append(faults, f)
		}
	}
	if len(faults) == 0 {
		return nil, errors.New("no fault is chosen")
	}
	return faults, nil
}

// parse reads the header of a patch.
func parse(text string) (fault, error) {
	header, _, found := strings.Cut("\n"+text, "\n--- ")
	var f fault
	for line := range strings.Lines(header) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		switch key {
		case "Breaks":
			f.breaks = value
		case "Clause":
			f.clause = value
		case "Case":
			f.cas = value
		}
	}
	if !found || f.breaks == "" || f.clause == "" || f.cas == "" {
		return f, errors.New(`it needs "Breaks: ...", "Clause: HF-...", "Case: area/case" and a diff`)
	}
	return f, nil
}

func printTable(w io.Writer, faults []fault) {
	fmt.Fprintln(w, "| SDK | what is wrong | clause | caught by |")
	fmt.Fprintln(w, "|---|---|---|---|")
	for _, f := range faults {
		fmt.Fprintf(w, "| %s | %s | %s | `%s` |\n", f.sdk, f.breaks, f.clause, f.cas)
	}
}

// baseline sees that every named case is there and passes with the SDK as it is.
func baseline(ctx context.Context, root string, faults []fault) error {
	cases := map[string][]string{}
	for _, f := range faults {
		if !slices.Contains(cases[f.sdk], f.cas) {
			cases[f.sdk] = append(cases[f.sdk], f.cas)
		}
	}
	for sdk, ids := range cases {
		out, err := suite(ctx, root, sdk, root, "1,3", ids)
		if err != nil {
			return fmt.Errorf("%s fails without any fault: %w\n%s", sdk, err, out)
		}
		for _, id := range ids {
			list, err := exec.CommandContext(ctx, filepath.Join(root, "bin/holdfast-conformance"), "list", "--only", exactly([]string{id})).Output()
			if err != nil || !strings.Contains(string(list), id) {
				return fmt.Errorf("there is no case %s", id)
			}
		}
	}
	return nil
}

func exactly(ids []string) string {
	quoted := make([]string, len(ids))
	for i, id := range ids {
		quoted[i] = regexp.QuoteMeta(id)
	}
	return "^(" + strings.Join(quoted, "|") + ")$"
}

// suite runs cases with the testee of a tree.
func suite(ctx context.Context, root, sdk, tree, nodes string, ids []string) (string, error) {
	cmd := exec.CommandContext(ctx, filepath.Join(root, "bin/holdfast-conformance"), "run", "--root", root, "--nodes", nodes,
		"--cmd", sdk+"="+filepath.Join(tree, "conformance/testees", sdk, "run"), "--pairs=false", "--only", exactly(ids),
		"--time-scale", "2")
	cmd.Env = append(os.Environ(), "PYTHONPATH="+filepath.Join(tree, "sdk-python/src"))
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// copyTree copies what git knows or would add.
func copyTree(ctx context.Context, root, to string) error {
	out, err := exec.CommandContext(ctx, "git", append([]string{"-C", root, "ls-files", "-z", "--cached", "--others",
		"--exclude-standard", "--"}, copied...)...).Output()
	if err != nil {
		return fmt.Errorf("list the tree: %w", err)
	}
	for name := range strings.SplitSeq(strings.Trim(string(out), "\x00"), "\x00") {
		from, path := filepath.Join(root, name), filepath.Join(to, name)
		info, err := os.Stat(from)
		if errors.Is(err, os.ErrNotExist) {
			continue // deleted, and not committed yet
		}
		if err != nil {
			return err
		}
		if info.IsDir() {
			continue // a link to what is installed elsewhere
		}
		data, err := os.ReadFile(from)
		if err != nil {
			return err
		}
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(path, data, info.Mode().Perm()); err != nil {
			return err
		}
	}
	return nil
}

// try applies one fault, builds the testee, and sees whether the case fails.
func try(ctx context.Context, root, tree string, f fault) (caught bool, err error) {
	if err := apply(ctx, tree, f.path); err != nil {
		return false, err
	}
	defer func() {
		if undo := apply(ctx, tree, "-R", f.path); err == nil {
			err = undo
		}
	}()
	build := filepath.Join(tree, "conformance/testees", f.sdk, "build")
	if _, err := os.Stat(build); err == nil {
		cmd := exec.CommandContext(ctx, build)
		cmd.Env = append(os.Environ(), "HOLDFAST_ROOT="+root)
		if out, err := cmd.CombinedOutput(); err != nil {
			return false, fmt.Errorf("it does not build: %w\n%s", err, out)
		}
	}
	out, err := suite(ctx, root, f.sdk, tree, "1", []string{f.cas})
	if strings.HasPrefix(out[strings.LastIndex(out, "\n0 passed")+1:], "0 passed, 0 failed") {
		out, err = suite(ctx, root, f.sdk, tree, "3", []string{f.cas})
	}
	var exit *exec.ExitError
	if err == nil {
		return false, nil
	}
	if !errors.As(err, &exit) || exit.ExitCode() != 1 || !strings.Contains(out, "FAILED "+f.cas) {
		return false, fmt.Errorf("the run itself failed: %w\n%s", err, out)
	}
	return true, nil
}

func apply(ctx context.Context, tree string, args ...string) error {
	cmd := exec.CommandContext(ctx, "git", append([]string{"apply", "--whitespace=nowarn"}, args...)...)
	cmd.Dir = tree
	cmd.Env = append(os.Environ(), "GIT_CEILING_DIRECTORIES="+filepath.Dir(tree))
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("the patch does not apply: %w: %s", err, out)
	}
	return nil
}
