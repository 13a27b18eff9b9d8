package raftnode

import (
	"fmt"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/failpoint"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/view"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/logcodec"
)

// EntryError reports a panic during the application of a log entry. The entry is committed, so the other
// replicas usually fail on it too, at every restart (HF-23.8).
type EntryError struct {
	Index uint64
	// Panic is the value of the panic, and Stack is its stack trace.
	Panic any
	Stack []byte
	// Commands describes the entry's commands; see CommandSummary.
	Commands string

	dir, key string // data directory and key location, for Hint
}

func (e *EntryError) Error() string {
	return fmt.Sprintf("log entry %d cannot be applied: %v; %s", e.Index, e.Panic, e.Commands)
}

// Hint returns advice for the operator. It ends with a shell command.
func (e *EntryError) Hint() string {
	command := fmt.Sprintf("holdfast cluster recover --dir %s --before-index %d", shellPath(e.dir), e.Index)
	if e.key != "" {
		command += " --encryption-key " + shellPath(e.key)
	}
	return "if the other nodes cannot apply this entry either, stop all nodes, read docs/guides/disaster-recovery.md, " +
		"and discard the entry and all later ones on one node only: " + command
}

var needsNoQuotes = regexp.MustCompile(`^[\w/.:@+=-]+$`)

// shellPath formats a path or a URI so that a shell passes it on unchanged, in any working directory.
func shellPath(path string) string {
	if abs, err := filepath.Abs(path); err == nil && !strings.Contains(path, "://") {
		path = abs
	}
	if needsNoQuotes.MatchString(path) {
		return path
	}
	return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'"
}

// ApplyEntry applies a log entry to a table. Running nodes, recoveries and restores all use it. After a
// panic, it returns an *EntryError, and the table is inconsistent.
func ApplyEntry(table locktable.Table, index uint64, e logcodec.Entry, skipBlockers bool) (effects lockcmd.Effects, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = newEntryError(table, index, e.Commands, p)
		}
	}()
	table.DetectV0(e.Commands)
	effects = table.Apply(lockcmd.Batch{Index: index, Stamp: e.Stamp, Version: e.Version, Commands: e.Commands, SkipBlockers: skipBlockers})
	panicForOwner(failpoint.PanicInTable, e.Commands)
	return effects, nil
}

// panicForOwner lets tests commit an entry that cannot be applied. It does nothing in a release build.
func panicForOwner(owner string, commands []lockcmd.Command) {
	if !failpoint.Enabled {
		return
	}
	for _, c := range commands {
		if acquire, ok := c.(*lockcmd.Acquire); ok && acquire.Owner == owner {
			panic(owner)
		}
	}
}

// newEntryError must be called while the goroutine is panicking, to capture the stack.
func newEntryError(table locktable.Table, index uint64, commands []lockcmd.Command, p any) (e *EntryError) {
	e = &EntryError{Index: index, Panic: p, Stack: debug.Stack(), Commands: "its commands are unknown"}
	defer func() { _ = recover() }() // reading an inconsistent table can panic too
	var all CommandSummary
	for _, c := range commands {
		all.Add(table, c)
	}
	e.Commands = "commands in the entry: " + all.String()
	if offset, ok := table.Interrupted(); ok {
		e.Commands = "failed command: " + describeCommand(table, commands[offset]) + "; " + e.Commands
	}
	return e
}

// onEntryError completes the error, and logs the parts that its message omits.
func (n *Node) onEntryError(e *EntryError) {
	e.dir, e.key = n.dir.Path(), n.dir.KeyLocation()
	n.log.Error("panic while applying a log entry", "index", e.Index, "hint", e.Hint(), "stack", string(e.Stack))
}

// maxSummaryGroups bounds the length of a CommandSummary.
const maxSummaryGroups = 20

// CommandSummary counts commands by kind, principal and namespace. It contains no other field of a command,
// because lock names, metadata, nonces and session IDs can be confidential. The zero value is empty.
type CommandSummary struct {
	groups []string // in order of first appearance
	counts map[string]int
	others int // commands that would have exceeded maxSummaryGroups
}

// Add counts a command. The table supplies the namespace of its session.
func (s *CommandSummary) Add(table locktable.Table, c lockcmd.Command) {
	group := describeCommand(table, c)
	if s.counts[group] == 0 {
		if len(s.groups) == maxSummaryGroups {
			s.others++
			return
		}
		s.groups = append(s.groups, group)
	}
	if s.counts == nil {
		s.counts = map[string]int{}
	}
	s.counts[group]++
}

// Lines returns one line per group, such as `2 acquire by "token:ci" in namespace "builds"`.
func (s *CommandSummary) Lines() []string {
	lines := []string{}
	for _, group := range s.groups {
		lines = append(lines, fmt.Sprint(s.counts[group], " ", group))
	}
	if s.others > 0 {
		lines = append(lines, fmt.Sprint(s.others, " more"))
	}
	return lines
}

func (s *CommandSummary) String() string {
	if len(s.groups) == 0 {
		return "none"
	}
	return strings.Join(s.Lines(), ", ")
}

func describeCommand(table locktable.Table, c lockcmd.Command) string {
	text := c.Kind()
	if principal, _ := c.Sender(); principal != "" {
		text += fmt.Sprintf(" by %q", principal)
	}
	if namespace := namespaceOf(table, c); namespace != "" {
		text += fmt.Sprintf(" in namespace %q", namespace)
	}
	return text
}

// namespaceOf returns "" if the command has no namespace, or names only a session that the table lacks.
func namespaceOf(table locktable.Table, c lockcmd.Command) string {
	subject := c.Subject()
	if _, namespace, known := view.SessionOwner(table, subject.Session); known {
		return namespace
	}
	if open, ok := c.(*lockcmd.OpenSession); ok {
		return open.Namespace
	}
	if acquire, ok := c.(*lockcmd.Acquire); ok {
		return acquire.Namespace
	}
	return subject.Namespace
}
