package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

// modeCounts holds one counter per mode.
type modeCounts [lockcmd.ModeCount]int32

// conflicting sums the counters of the modes that conflict with m. It unrolls the compatibility
// matrix because it runs at every step of a deadlock search.
func (c *modeCounts) conflicting(m lockcmd.Mode) int32 {
	switch m {
	case lockcmd.IS:
		return c[lockcmd.X]
	case lockcmd.IX:
		return c[lockcmd.S] + c[lockcmd.SIX] + c[lockcmd.X]
	case lockcmd.S:
		return c[lockcmd.IX] + c[lockcmd.SIX] + c[lockcmd.X]
	case lockcmd.SIX:
		return c[lockcmd.IX] + c[lockcmd.S] + c[lockcmd.SIX] + c[lockcmd.X]
	case lockcmd.X:
		return c[lockcmd.IS] + c[lockcmd.IX] + c[lockcmd.S] + c[lockcmd.SIX] + c[lockcmd.X]
	default:
		return 0
	}
}

// join returns the join of the modes with a positive count.
func (c *modeCounts) join() lockcmd.Mode {
	m := lockcmd.None
	for other := lockcmd.IS; other < lockcmd.ModeCount; other++ {
		if c[other] > 0 {
			m = m.Join(other)
		}
	}
	return m
}

// keepCompatible zeroes the counters of the modes that conflict with m.
func (c *modeCounts) keepCompatible(m lockcmd.Mode) {
	for other := range c {
		if !m.Compatible(lockcmd.Mode(other)) {
			c[other] = 0
		}
	}
}
