package generator

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/proc"
)

// fakeGenerator returns a Generator whose binary prints lines and exits.
func fakeGenerator(t *testing.T, lines string) *Generator {
	t.Helper()
	dir := t.TempDir()
	script := "#!/bin/sh\ncat <<'END'\n" + lines + "\nEND\n"
	if err := os.WriteFile(filepath.Join(dir, "holdfast"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	g := &Generator{Binary: filepath.Join(dir, "holdfast"), LogFile: filepath.Join(dir, "log"), Processes: &proc.Group{}}
	t.Cleanup(func() { g.Processes.Stop(time.Second) })
	return g
}

// The "sessions" key is a number in the event but an object in the report.
func TestWaitEventThenReport(t *testing.T) {
	l, err := fakeGenerator(t, `{"event":"open","sessions":10,"open_seconds":0.5}
{"scenario":"sessions","operations_per_second":5000,"acquire":{"p50_us":12},"sessions":{"lost":0}}`).Start("sessions")
	if err != nil {
		t.Fatal(err)
	}
	event, err := l.WaitEvent(t.Context(), "open")
	if err != nil || event["open_seconds"] != 0.5 {
		t.Fatalf("event %v, %v", event, err)
	}
	r, err := l.Report(t.Context())
	if err != nil || r.OperationsPerSecond != 5000 || r.Acquire.P50 != 12 {
		t.Errorf("report %+v, %v", r, err)
	}
}

func TestReportSkipsEvents(t *testing.T) {
	r, err := fakeGenerator(t, `{"event":"open","sessions":10}
{"scenario":"sessions","operations":7}`).Run(t.Context(), time.Minute, "sessions")
	if err != nil || r.Operations != 7 {
		t.Errorf("report %+v, %v", r, err)
	}
}

func TestRunFailsOnViolation(t *testing.T) {
	_, err := fakeGenerator(t, `{"scenario":"hot","checks":{"violations":1,"violation_examples":["two holders of a"]}}`).
		Run(t.Context(), time.Minute, "hot")
	if err == nil || !strings.Contains(err.Error(), "two holders of a") {
		t.Errorf("got %v, want the violation", err)
	}
}

func TestRunFailsWithoutReport(t *testing.T) {
	if _, err := fakeGenerator(t, "").Run(t.Context(), time.Minute, "hot"); err == nil || errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want the exit status", err)
	}
}
