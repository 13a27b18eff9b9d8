package proc

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
)

// If Pause returned early, a paused leader could still serve a request from the next step.
func TestPauseWaitsUntilStopped(t *testing.T) {
	p, err := Start("busy", []string{"sh", "-c", "i=0; while [ $i -lt 100000000 ]; do i=$((i+1)); done"}, nil, false)
	if err != nil {
		t.Fatal(err)
	}
	defer p.Kill()
	for range 200 {
		if err := p.Pause(); err != nil {
			t.Fatal(err)
		}
		if stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.PID())); !strings.Contains(string(stat), ") T ") {
			t.Fatalf("process is not stopped after Pause: %s", stat)
		}
		if err := p.Signal(syscall.SIGCONT); err != nil {
			t.Fatal(err)
		}
	}
}
