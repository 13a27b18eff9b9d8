//go:build !linux

package clock

import "time"

var processStart = time.Now()

// System follows the monotonic clock and takes a wall clock that runs ahead for a suspend.
var System Clock = newLeapClock(
	func() time.Duration { return time.Since(processStart) },
	func() time.Time { return time.Now().Round(0) })
