// Command mutants runs mutation tests. It introduces known bugs, one at a time, into a copy of the
// repository and verifies that a test, a conformance case or a transcript detects each of them.
//
//	mutants [-run REGEXP] [-check | -list] [-timeout DURATION] [-v] ROOT
//
// Mutants are named SUITE/NAME after their directory and file name.
// docs/design/mutation-testing.md describes the file format. The exit status is 0 if every selected
// mutant is killed or, with -check, still applies to the source and names a test that exists.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"time"
)

type options struct {
	pattern              string
	check, list, verbose bool
	timeout              time.Duration
}

func main() {
	var opts options
	flag.StringVar(&opts.pattern, "run", "", "select mutants whose SUITE/NAME matches this regular expression")
	flag.BoolVar(&opts.check, "check", false, "only verify that each mutant still applies and that its test exists")
	flag.BoolVar(&opts.list, "list", false, "only list the mutants")
	flag.BoolVar(&opts.verbose, "v", false, "print test output, and the changes of mutants whose code has been edited")
	flag.DurationVar(&opts.timeout, "timeout", 8*time.Minute, "timeout for one Go test")
	flag.Parse()
	if flag.NArg() != 1 {
		flag.Usage()
		os.Exit(2)
	}
	if err := run(flag.Arg(0), opts); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

func run(root string, opts options) error {
	root, err := filepath.Abs(root)
	if err != nil {
		return err
	}
	pattern, err := regexp.Compile(opts.pattern)
	if err != nil {
		return fmt.Errorf("-run: %w", err)
	}
	mutants, err := load(root, pattern)
	if err != nil {
		return err
	}
	if opts.list {
		for _, m := range mutants {
			fmt.Printf("%-50s %-16s %s\n", m.name, m.clause, m.breaks)
		}
		return nil
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	files, err := listFiles(ctx, root)
	if err != nil {
		return err
	}
	src, err := readSources(root, files)
	if err != nil {
		return err
	}
	tree := &tree{root: root, sources: src, commits: map[string]sources{}}
	if opts.check {
		return tree.check(ctx, mutants, opts.verbose)
	}

	dir, err := os.MkdirTemp("", "mutants")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := copyFiles(root, dir, files); err != nil {
		return err
	}
	r := &runner{tree: tree, dir: dir, opts: opts}
	return r.runAll(ctx, mutants)
}
