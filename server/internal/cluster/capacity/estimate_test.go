package capacity

import (
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

func TestCapacityEstimate(t *testing.T) {
	const limit, unit = 1000 << 20, 1 << 20
	var m estimator
	for _, step := range []struct {
		name                  string
		inUse                 float64
		bytes, reserved, want int64
	}{
		{"half of the free memory", 0.1, 0, 0, 450},
		{"growth that has not been measured", 0.1, 300, 0, 450},
		{"the state used less than it counted for", 0.2, 300, 0, 700},
		{"reserved bytes will need memory", 0.2, 500, 200, 700},
		{"freed state that has not been measured", 0.2, 100, 0, 500},
		{"close to the watermark", 0.7, 100, 0, 200},
		{"memory is used by something else", 0.9, 100, 0, 125},
	} {
		got := m.estimate(limit, step.inUse, lockcmd.MemoryUsage{Bytes: step.bytes * unit, Reserved: step.reserved * unit})
		if units := int64(got.Bytes+unit/2) / unit; units != step.want {
			t.Errorf("%s: capacity = %d MiB, want %d", step.name, units, step.want)
		}
	}
}

// HF-16.11
func TestFallingCapacityKeepsHeadroom(t *testing.T) {
	for _, c := range []struct {
		name                    string
		current, estimate, want uint64
	}{
		{"first capacity", 0, 500, 500},
		{"rise", 1100, 1200, 1200},
		{"fall that leaves free capacity", 1100, 1050, 1050},
		{"fall below the bytes in use", 1100, 900, 1008},
		{"used headroom is not replaced", 990, 900, 990},
	} {
		got := keepHeadroom(lockcmd.Capacity{Bytes: c.current, MinShare: 1}, lockcmd.Capacity{Bytes: c.estimate, MinShare: 1}, 1000)
		if got.Bytes != c.want {
			t.Errorf("%s: capacity = %d, want %d", c.name, got.Bytes, c.want)
		}
	}
}

// Small locks count for much more than they use, so a principal would reach its share between two collections.
func TestGrowingTableIsMeasuredBeforeItIsRefused(t *testing.T) {
	const limit = 800 << 20
	var m estimator
	inUse := 0.25
	for used := int64(0); used < 1300<<20; used += 10 << 20 {
		c := m.estimate(limit, inUse, lockcmd.MemoryUsage{Bytes: used})
		if used > lockcmd.ShareFactor*(int64(c.Bytes)-used) {
			t.Fatalf("refused at %d MiB with a capacity of %d MiB", used>>20, c.Bytes>>20)
		}
		if m.isStale(c) {
			inUse = 0.25 + float64(used)/5/limit
		}
	}
}
