package main

import (
	"bytes"
	"fmt"
	"os/exec"
	"strings"
)

const (
	listFile = "tools/make/realtime-tests.txt"
	header   = "# The Go tests that use real time. `make test` skips them, and `make e2e` runs them.\n" +
		"# This list may only shrink. `make realtime-update` rewrites it, which also resolves a merge conflict.\n"
)

// parseList returns the entries of a list. Each is a package's directory, a space and a test's name.
func parseList(text string) (entries []string) {
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "#") {
			entries = append(entries, line)
		}
	}
	return entries
}

// formatList puts a blank line between packages, so that Git merges removals from neighboring ones.
func formatList(sorted []string) string {
	var text strings.Builder
	text.WriteString(header)
	previous := ""
	for _, entry := range sorted {
		if dir, _, _ := strings.Cut(entry, " "); dir != previous {
			text.WriteString("\n")
			previous = dir
		}
		text.WriteString(entry + "\n")
	}
	return text.String()
}

// checkGrowth fails if a commit in the history of HEAD listed fewer than count tests. It compares counts, so
// that a test can be renamed or moved.
func checkGrowth(root string, count int) error {
	log, err := git(root, "log", "--follow", "--diff-filter=d", "--format=%h", "--name-only", "--", listFile)
	if err != nil {
		return err
	}
	for fields := strings.Fields(log); len(fields) >= 2; fields = fields[2:] {
		text, err := git(root, "show", fields[0]+":"+fields[1])
		if err != nil {
			return err
		}
		if earlier := len(parseList(text)); earlier < count {
			return fmt.Errorf("%d tests use real time, but commit %s had only %d", count, fields[0], earlier)
		}
	}
	return nil
}

func git(root string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command("git", args...)
	cmd.Dir, cmd.Stderr = root, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", args[0], err, bytes.TrimSpace(stderr.Bytes()))
	}
	return string(out), nil
}
