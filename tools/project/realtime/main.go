// Command realtime checks the list of the Go tests that use real time. Such a test sleeps, sets a timer or a
// deadline, measures elapsed time, opens a socket, starts a process or a server, or forces garbage collection,
// and does so outside of a synctest bubble. The list must name exactly those tests, and may only shrink.
//
//	realtime [-update | -why] ROOT PACKAGE...
//
// A package is an import path, or a directory relative to ROOT.
package main

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const hint = "hint: use testing/synctest, or " + hangLimit + " for a hang limit, or move the test to one of the E2E_PACKAGES\n" +
	"of tools/make/go.mk. After that, or after renaming a test, run `make realtime-update`."

func main() {
	rewrite := flag.Bool("update", false, "rewrite the list, unless it would grow")
	why := flag.Bool("why", false, "print how each test reaches real time, and check nothing")
	flag.Parse()
	if flag.NArg() < 2 {
		fmt.Fprintln(os.Stderr, "usage: realtime [-update | -why] ROOT PACKAGE...")
		os.Exit(2)
	}
	root, dirs := flag.Arg(0), flag.Args()[1:]
	for i, dir := range dirs {
		dirs[i] = strings.TrimPrefix(dir, repository)
	}
	found, err := realTimeTests(root, dirs)
	if err != nil {
		fmt.Fprintln(os.Stderr, "realtime:", err)
		os.Exit(2)
	}
	switch {
	case *why:
		for _, entry := range slices.Sorted(maps.Keys(found)) {
			fmt.Printf("%s: %s\n", entry, found[entry])
		}
	case *rewrite:
		err = update(root, found)
	default:
		err = check(root, found)
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "%v\n%s\n", err, hint)
		os.Exit(1)
	}
}

// check compares the list with the tests that were found, and with its history.
func check(root string, found map[string]string) error {
	text, err := os.ReadFile(filepath.Join(root, listFile))
	if err != nil {
		return err
	}
	var problems []error
	listed, entries := parseList(string(text)), slices.Sorted(maps.Keys(found))
	for _, entry := range entries {
		if !slices.Contains(listed, entry) {
			problems = append(problems, fmt.Errorf("%s uses real time: %s", entry, found[entry]))
		}
	}
	for _, entry := range listed {
		if found[entry] == "" {
			problems = append(problems, fmt.Errorf("%s is listed, but does not exist or does not use real time", entry))
		}
	}
	if len(problems) == 0 && !slices.Equal(listed, entries) {
		problems = append(problems, fmt.Errorf("%s is not sorted, or repeats a line", listFile))
	}
	return errors.Join(append(problems, checkGrowth(root, len(entries)))...)
}

// update writes the tests that were found to the list. If they are too many, it reports the unlisted ones instead.
func update(root string, found map[string]string) error {
	if checkGrowth(root, len(found)) != nil {
		return errors.Join(check(root, found), errors.New("the list is unchanged, because it may only shrink"))
	}
	return os.WriteFile(filepath.Join(root, listFile), []byte(formatList(slices.Sorted(maps.Keys(found)))), 0o644)
}
