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
	const pause = 2100 * time.Millisecond
	stuck := make(chan time.Time, 1)
	w := &Watchdog{SlowAfter: time.Second, StuckAfter: 2 * time.Second, OnSlow: func() {}, OnStuck: func(error) { stuck <- time.Now() }}
	start := time.Now()
	_ = w.Watch("a write", func() error {
		script := fmt.Sprintf("kill -STOP %d; sleep %g; kill -CONT %[1]d", os.Getpid(), pause.Seconds())
		if err := exec.CommandContext(t.Context(), "sh", "-c", script).Run(); err != nil {
			t.Fatal(err)
		}
		want := w.StuckAfter
		if time.Since(start)-pause < w.SlowAfter { // the pause began before the write was slow
			want += pause - w.SlowAfter
		}
		if got := (<-stuck).Sub(start); got < want {
			t.Errorf("the disk was reported as stuck after %v, want at least %v", got, want)
		}
		return nil
	})
}
