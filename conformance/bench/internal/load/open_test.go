package load

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-dev/holdfast/conformance/bench/internal/generator"
)

// Arrivals continue during a 500 ms server stall. The stall must appear in the maximum latency and
// as one gap per client.
func TestOpenLoopRecordsStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		const from, until = 3 * time.Second, 3500 * time.Millisecond
		o := OpenLoop{Clients: 2, Callers: 100, Rate: 1000, WarmUp: time.Second, Duration: 10 * time.Second}
		r, err := o.Run(t.Context(), func(int, int) error {
			time.Sleep(10 * time.Millisecond)
			if since := time.Since(start); since > from && since < until {
				time.Sleep(until - since)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		if r.OperationsPerSecond < 990 || r.OperationsPerSecond > 1010 {
			t.Errorf("got %v ops/s, want about 1000", r.OperationsPerSecond)
		}
		for name, l := range map[string]generator.Latency{"acquire": r.Acquire, "release": r.Release} {
			if l.P50 < 10_000 || l.P50 > 11_000 || l.Max < 490_000 || l.Max > 520_000 {
				t.Errorf("%s: %+v", name, l)
			}
		}
		if len(r.Failover.ClientGaps) != 2 {
			t.Fatalf("gaps %v", r.Failover.ClientGaps)
		}
		for _, g := range r.Failover.ClientGaps {
			if g.StartMS < 1990 || g.StartMS > 2000 || g.LengthMS < 500 || g.LengthMS > 510 {
				t.Errorf("gap %+v", g)
			}
		}
	})
}

func TestOpenLoopLatencyIncludesQueueing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := OpenLoop{Clients: 1, Callers: 1, Rate: 200, Duration: time.Second}
		r, err := o.Run(t.Context(), func(int, int) error {
			time.Sleep(10 * time.Millisecond) // twice the time available at this rate
			return nil
		})
		if err != nil || r.Acquire.Max < 900_000 || r.Release.Max > 11_000 {
			t.Errorf("%+v, %v", r, err)
		}
	})
}

func TestOpenLoopStopsOnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errInjected := errors.New("broken")
		var calls atomic.Int64
		_, err := OpenLoop{Clients: 4, Callers: 10, Rate: 1000, Duration: time.Hour}.Run(t.Context(), func(int, int) error {
			if calls.Add(1) > 100 {
				return errInjected
			}
			return nil
		})
		if !errors.Is(err, errInjected) {
			t.Errorf("got %v", err)
		}
	})
}
