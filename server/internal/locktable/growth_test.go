package locktable

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
)

// BenchmarkGrowth is how much more the acquire or release of a free lock costs with a million locks held than with a
// thousand, beside ten thousand waiters than beside one, and with a name of eight segments than with one of one.
func BenchmarkGrowth(b *testing.B) {
	b.Run("held", func(b *testing.B) {
		inTurns(b, 1000, 1_000_000, func(held int) worker { return holding(10_000, held).worker(b, besideHeld) })
	})
	b.Run("waiters", func(b *testing.B) {
		inTurns(b, 1, 10_000, func(waiters int) worker {
			w := holding(11_001, 1000)
			w.queue(waiters, func(i int) string { return fmt.Sprintf("queues/%d", i%100) })
			return w.worker(b, func(i int) []Claim { return []Claim{{fmt.Sprintf("tenants/%d/free-%d", i%1000, i), X}} })
		})
	})
	b.Run("depth", func(b *testing.B) {
		inTurns(b, 1, 8, func(depth int) worker {
			above := ""
			for level := 1; level < depth; level++ {
				above += fmt.Sprintf("level-%d/", level)
			}
			return holding(100, 1000).worker(b, func(i int) []Claim { return []Claim{{fmt.Sprintf("%sfree-%d", above, i), X}} })
		})
	})
}

// inTurns compares two sizes; an operation is a turn of each. The speed of a shared machine changes within seconds, so
// turns are short, but long enough to fill the caches anew many times. It tells the medians of the turns, for one
// command: its processor time in each size, their ratio, and the bytes that it allocates in the larger.
func inTurns(b *testing.B, less, more int, of func(size int) worker) {
	const turn = 50_000 // commands
	small, large := of(less), of(more)
	all := map[string][]float64{}
	for b.Loop() {
		below := small(turn)
		before := allocated()
		above := large(turn)
		bytes := float64(allocated()-before) / turn
		for unit, value := range map[string]float64{"less-ns": below, "more-ns": above, "more/less": above / below, "more-B": bytes} {
			all[unit] = append(all[unit], value)
		}
	}
	for unit, values := range all {
		slices.Sort(values)
		b.ReportMetric(values[len(values)/2], unit)
	}
}

// allocated is how many bytes this process has allocated so far, freed or not.
func allocated() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.TotalAlloc
}
