//go:build !linux

package clock

import "time"

var processStart = time.Now()

// System follows the monotonic clock, and treats a forward jump of the wall clock as a suspend.
var System Clock = newFallbackClock(
	func() time.Duration { return time.Since(processStart) },
	func() time.Time { return time.Now().Round(0) })
