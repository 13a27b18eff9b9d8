package datadir

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestWatchdogRecoversAfterSlowWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errDisk := errors.New("disk error")
		slow := make(chan struct{}, 1)
		w := &Watchdog{SlowAfter: time.Second, StuckAfter: time.Minute, OnSlow: func() { slow <- struct{}{} }, OnStuck: func(err error) { t.Error(err) }}
		if err := w.Watch("write", func() error { <-slow; return errDisk }); !errors.Is(err, errDisk) {
			t.Errorf("unexpected error value: %v", err)
		}
		if w.Stalled() {
			t.Error("still stalled after the write returned")
		}
		if err := w.Watch("write", func() error { return nil }); err != nil || w.Stalled() {
			t.Errorf("fast write: error %v, stalled %v", err, w.Stalled())
		}
		synctest.Sleep(w.StuckAfter) // OnStuck must not be called for a write that has finished
	})
}
