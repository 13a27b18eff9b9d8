package wallclock

import (
	"fmt"
	"slices"
	"time"
)

// CheckOffsets fails if most of the given offsets of other clocks exceed Tolerance. That reveals a clock which
// has been wrong since the process started, and so has never stepped.
func CheckOffsets(offsets []time.Duration) error {
	far := slices.DeleteFunc(slices.Clone(offsets), func(d time.Duration) bool { return d.Abs() <= Tolerance })
	if 2*len(far) <= len(offsets) {
		return nil
	}
	return fmt.Errorf("this node's clock differs from those of most other voters, by %v from one of them", far[0].Abs().Round(time.Second))
}
