//go:build !failpoints

package failpoint

// Enabled is false without the "failpoints" build tag.
const Enabled = false

// Reach does nothing without the "failpoints" build tag.
func Reach(string) {}
