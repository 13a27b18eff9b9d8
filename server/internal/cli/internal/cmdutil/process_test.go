package cmdutil

import (
	"runtime/debug"
	"testing"
)

// This test changes a process-wide setting and must not run in parallel.
func TestSetGCPercentRespectsEnvironment(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(50))
	for env, want := range map[string]int{"": 400, "50": 50} {
		t.Setenv("GOGC", env)
		SetGCPercent()
		if got := debug.SetGCPercent(50); got != want {
			t.Errorf("GOGC=%q: GC percent = %d, want %d", env, got, want)
		}
	}
}
