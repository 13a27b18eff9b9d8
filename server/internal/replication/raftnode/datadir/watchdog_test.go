package datadir

import (
	"errors"
	"testing"
	"time"
)

func TestWatchdogRecoversAfterSlowWrite(t *testing.T) {
	errDisk := errors.New("disk error")
	slow := make(chan struct{}, 1)
	w := &Watchdog{SlowAfter: time.Millisecond, StuckAfter: time.Hour, OnSlow: func() { slow <- struct{}{} }}
	if err := w.Watch("write", func() error { <-slow; return errDisk }); !errors.Is(err, errDisk) {
		t.Errorf("unexpected error value: %v", err)
	}
	if w.Stalled() {
		t.Error("still stalled after the write returned")
	}
	if err := w.Watch("write", func() error { return nil }); err != nil || w.Stalled() {
		t.Errorf("fast write: error %v, stalled %v", err, w.Stalled())
	}
}
