package generator

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
)

// Generator runs `holdfast bench` against one cluster.
type Generator struct {
	Binary    string // bin/holdfast
	Endpoints []string
	LogFile   string
	Processes *proc.Group
}

// stopTimeout is the time a generator gets to drain in-flight operations and exit.
const stopTimeout = 2 * time.Minute

// Load is a running generator process.
type Load struct {
	Process *proc.Process
	lines   chan []byte
}

// Command returns the command line for args, for display in reports.
func Command(args ...string) string {
	return "holdfast bench " + strings.Join(args, " ")
}

// Start runs the generator in the background.
func (g *Generator) Start(args ...string) (*Load, error) {
	args = append([]string{"bench"}, args...)
	args = append(args, "--endpoints", strings.Join(g.Endpoints, ","), "--output", "json")
	p, err := g.Processes.Start(proc.Command{
		Name: "load generator", Path: g.Binary, Args: args, LogFile: g.LogFile, Pipes: true})
	if err != nil {
		return nil, err
	}
	l := &Load{Process: p, lines: make(chan []byte, 16)}
	go l.read()
	return l, nil
}

// read forwards the generator's output to l.lines until EOF.
func (l *Load) read() {
	defer close(l.lines)
	in := bufio.NewReaderSize(l.Process.Stdout, 1<<20)
	for {
		line, err := in.ReadBytes('\n')
		if len(line) > 1 {
			l.lines <- line
		}
		if err != nil {
			return
		}
	}
}

// WaitEvent waits for the named progress event and returns its fields.
func (l *Load) WaitEvent(ctx context.Context, event string) (map[string]any, error) {
	for {
		line, err := l.line(ctx)
		if err != nil {
			return nil, fmt.Errorf("waiting for %q: %w", event, err)
		}
		var found map[string]any
		if err := json.Unmarshal(line, &found); err != nil {
			return nil, err
		}
		if found["event"] == event {
			return found, nil
		}
		if found["scenario"] != nil {
			return nil, fmt.Errorf("generator exited before event %q: %s", event, l.Process.ExitSummary())
		}
	}
}

func (l *Load) line(ctx context.Context) ([]byte, error) {
	select {
	case line, ok := <-l.lines:
		if !ok {
			return nil, errors.New(l.Process.ExitSummary())
		}
		return line, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// Report waits for the final report. It returns an error if the generator found a safety violation.
func (l *Load) Report(ctx context.Context) (*Report, error) {
	for {
		line, err := l.line(ctx)
		if err != nil {
			l.Process.Stop(time.Second)
			return nil, err
		}
		if isEvent(line) {
			continue
		}
		r := &Report{}
		if err := json.Unmarshal(line, r); err != nil {
			l.Process.Stop(time.Second)
			return nil, fmt.Errorf("parse generator report: %w", err)
		}
		select {
		case <-l.Process.Exited():
		case <-time.After(stopTimeout):
			l.Process.Kill()
		}
		if r.Checks.Violations > 0 {
			return r, fmt.Errorf("%d violations: %s", r.Checks.Violations, strings.Join(r.Checks.Examples, "; "))
		}
		return r, nil
	}
}

// isEvent reports whether line is a progress event. Events cannot be decoded as a Report, because
// they use some of the same keys with different types.
func isEvent(line []byte) bool {
	var e struct {
		Event string `json:"event"`
	}
	return json.Unmarshal(line, &e) == nil && e.Event != ""
}

// Stop interrupts the generator and returns its report.
func (l *Load) Stop(ctx context.Context) (*Report, error) {
	if err := syscall.Kill(l.Process.PID(), syscall.SIGINT); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, stopTimeout, fmt.Errorf("generator did not exit within %v", stopTimeout))
	defer cancel()
	return l.Report(ctx)
}

// Run runs the generator to completion and returns its report.
func (g *Generator) Run(ctx context.Context, timeout time.Duration, args ...string) (*Report, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("%s took more than %v", Command(args...), timeout))
	defer cancel()
	l, err := g.Start(args...)
	if err != nil {
		return nil, err
	}
	return l.Report(ctx)
}
