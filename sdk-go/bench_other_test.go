//go:build !linux

package holdfast

import "time"

// cpuTime is implemented only on Linux.
func cpuTime() time.Duration { return 0 }
