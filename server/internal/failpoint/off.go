//go:build !failpoints

package failpoint

// Reach does nothing without the "failpoints" build tag.
func Reach(string) {}
