package raftnode

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"
)

const standsStill = "HOLDFAST_TEST_STANDS_STILL"

// A machine that is suspended or moved stands still amid a write. That takes a process of its own here.
func TestPauseIsNoStuckDisk(t *testing.T) {
	if os.Getenv(standsStill) == "" {
		self := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
		self.Env = append(os.Environ(), standsStill+"=1")
		if out, err := self.CombinedOutput(); err != nil {
			t.Errorf("%v:\n%s", err, out)
		}
		return
	}
	slow, stuck := make(chan struct{}), make(chan error, 1)
	c := &diskClock{slow: time.Second, stuck: 3 * time.Second,
		onSlow: func() { close(slow) }, onStuck: func(err error) { stuck <- err }}
	pause := fmt.Sprintf("kill -STOP %d; sleep 3.1; kill -CONT %[1]d", os.Getpid())
	err := c.time("a write", func() error {
		defer func() { <-slow; time.Sleep(50 * time.Millisecond) }() // all timers that are due have fired by then
		return exec.CommandContext(t.Context(), "sh", "-c", pause).Run()
	})
	if err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-stuck:
		t.Error(err)
	case <-time.After(c.stuck): // nor afterwards
	}
}
