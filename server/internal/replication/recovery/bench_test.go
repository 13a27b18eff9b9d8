package recovery

import (
	"runtime"
	"testing"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// BenchmarkMillionLocks recovers a table and loads the result, with a grace period that covers the TTL and
// with one that leaves a tombstone for each lock.
func BenchmarkMillionLocks(b *testing.B) {
	const locks = 1_000_000
	for _, grace := range []time.Duration{time.Minute, 0} {
		b.Run("grace="+grace.String(), func(b *testing.B) {
			var loaded Source
			for b.Loop() {
				b.StopTimer()
				src, dir := newSource(locks), b.TempDir()
				b.StartTimer()
				report, err := Run(b.Context(), src, Options{Dir: dir, Grace: grace})
				if err != nil || report.Grants != locks {
					b.Fatalf("got %+v, %v", report, err)
				}
				if loaded, _, err = ReadDir(b.Context(), dir, encryption.KeySource{}, 0); err != nil {
					b.Fatal(err)
				}
			}
			var memory runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&memory)
			b.ReportMetric(float64(memory.HeapAlloc>>20), "MiB")
			runtime.KeepAlive(loaded)
		})
	}
}
