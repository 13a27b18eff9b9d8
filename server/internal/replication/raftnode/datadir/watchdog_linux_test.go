package datadir

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"
)

const pauseChildEnv = "HOLDFAST_TEST_PAUSE_CHILD"

// Suspending or migrating a VM can pause the process during a write. The test runs in a child
// process so that it can send itself SIGSTOP.
func TestWatchdogToleratesProcessPause(t *testing.T) {
	if os.Getenv(pauseChildEnv) == "" {
		self := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		self.Env = append(os.Environ(), pauseChildEnv+"=1")
		if out, err := self.CombinedOutput(); err != nil {
			t.Errorf("%v:\n%s", err, out)
		}
		return
	}
	slow, stuck := make(chan struct{}), make(chan error, 1)
	w := &Watchdog{SlowAfter: time.Second, StuckAfter: 3 * time.Second,
		OnSlow: func() { close(slow) }, OnStuck: func(err error) { stuck <- err }}
	pause := fmt.Sprintf("kill -STOP %d; sleep 3.1; kill -CONT %[1]d", os.Getpid())
	err := w.Watch("a write", func() error {
		defer func() { <-slow; time.Sleep(50 * time.Millisecond) }() // let overdue timers fire
		return exec.CommandContext(t.Context(), "sh", "-c", pause).Run()
	})
	if err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-stuck:
		t.Error(err)
	case <-time.After(w.StuckAfter): // OnStuck must not fire late either
	}
}
