package watch

import (
	"fmt"
	"testing"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// BenchmarkApplied measures the cost per event on the apply goroutine.
func BenchmarkApplied(b *testing.B) {
	for _, c := range []struct{ sessions, prefixes int }{{0, 0}, {10_000, 0}, {0, 1}} {
		b.Run(fmt.Sprintf("sessions=%d/prefixes=%d", c.sessions, c.prefixes), func(b *testing.B) {
			h := New(Config{})
			for range c.prefixes {
				if _, err := h.Prefix("default", "orders", ""); err != nil {
					b.Fatal(err)
				}
			}
			for i := range c.sessions {
				if _, err := h.Session(lockcmd.SessionID(i+1), ""); err != nil {
					b.Fatal(err)
				}
			}
			var batch []lockcmd.Event
			for i := range 1000 {
				e := outcomeOf(lockcmd.SessionID(i*7+1), 1, fmt.Sprintf("orders/%d/lines/%d", i, i))
				if i%2 == 0 {
					e.Kind = lockcmd.EventGranted
				}
				batch = append(batch, e)
			}
			b.ReportAllocs()
			index := uint64(0)
			for n := b.N; n > 0; n -= len(batch) {
				index++
				h.Applied(&journal.Entry{Effects: lockcmd.Effects{Index: index, Events: batch[:min(n, len(batch))]}})
			}
		})
	}
}
