package integration

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	holdfast "github.com/holdfast-dev/holdfast/sdk-go"
	"github.com/holdfast-dev/holdfast/server/holdfasttest"
)

// BenchmarkBatching compares the throughput of 1 and 64 goroutines on one client. The rounds
// alternate, so that background load affects both equally.
func BenchmarkBatching(b *testing.B) {
	const loops, rounds, minSpeedup = 64, 5, 5.0
	c, err := holdfast.New(b.Context(), holdfast.Endpoints(holdfasttest.Start(b).URL()))
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close(context.Background())
	rate(b, c, loops) // warm up the connections
	for b.Loop() {
		var one, many []float64
		for range rounds {
			one, many = append(one, rate(b, c, 1)), append(many, rate(b, c, loops))
		}
		slices.Sort(one)
		slices.Sort(many)
		speedup := many[rounds/2] / one[rounds/2]
		b.ReportMetric(one[rounds/2], "operations/s-of-1")
		b.ReportMetric(many[rounds/2], fmt.Sprintf("operations/s-of-%d", loops))
		b.ReportMetric(speedup, "speedup")
		if speedup < minSpeedup {
			b.Errorf("speedup = %.1f, want at least %.0f", speedup, minSpeedup)
		}
	}
}

// rate returns the operations per second of concurrent acquire-release loops. A pair counts as two.
func rate(b *testing.B, c *holdfast.Client, loops int) float64 {
	var operations atomic.Int64
	started := time.Now()
	var all sync.WaitGroup
	for i := range loops {
		all.Go(func() {
			for time.Since(started) < time.Second {
				h, err := c.Lock(fmt.Sprintf("bench/%d", i)).Acquire(b.Context())
				if err == nil {
					err = h.Release(b.Context())
				}
				if err != nil {
					b.Error(err)
					return
				}
				operations.Add(2)
			}
		})
	}
	all.Wait()
	return float64(operations.Load()) / time.Since(started).Seconds()
}
