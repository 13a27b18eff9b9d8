// Package poll lets tests wait for a condition that nothing signals.
package poll

import "time"

// Poller tries a condition at once, and then after each Interval until Timeout has passed.
type Poller struct{ Interval, Timeout time.Duration }

// T is the part of testing.TB that a Poller needs.
type T interface {
	Helper()
	Fatalf(format string, args ...any)
}

// Wait reports whether done has returned true in time.
func (p Poller) Wait(done func() bool) bool {
	for deadline := time.Now().Add(p.Timeout); !done(); time.Sleep(p.Interval) {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// Until fails the test unless done returns true in time.
func (p Poller) Until(t T, what string, done func() bool) {
	t.Helper()
	if !p.Wait(done) {
		t.Fatalf("timed out after %v waiting for: %s", p.Timeout, what)
	}
}

// Succeeds fails the test with the last error, unless try returns nil in time.
func (p Poller) Succeeds(t T, try func() error) {
	t.Helper()
	var err error
	if !p.Wait(func() bool { err = try(); return err == nil }) {
		t.Fatalf("timed out after %v: %v", p.Timeout, err)
	}
}
