package transport

import (
	"slices"
	"testing"
	"time"
)

// HF-11.7
func TestPoolResetsBackOff(t *testing.T) {
	ep := newTestTransport(t, "n1").Endpoints()[0]
	// failFor fails every 100ms and returns the seconds after start at which the pool was reset.
	failFor := func(start, duration time.Duration) (resets []float64) {
		for elapsed := time.Duration(0); elapsed < duration; elapsed += 100 * time.Millisecond {
			before := ep.services(DataPool)
			ep.recordFailure(start+elapsed, DataPool, false)
			if ep.services(DataPool) != before {
				resets = append(resets, elapsed.Seconds())
			}
		}
		return resets
	}
	if got, want := failFor(time.Hour, 100*time.Second), []float64{0, 1, 3, 7, 15, 31, 61, 91}; !slices.Equal(got, want) {
		t.Errorf("resets at %v, want %v", got, want)
	}
	ep.recordSuccess()
	if got, want := failFor(time.Hour+100*time.Second, 5*time.Second), []float64{0, 1, 3}; !slices.Equal(got, want) {
		t.Errorf("after a success: resets at %v, want %v", got, want)
	}
}

func TestOtherPoolsDoNotExtendResetInterval(t *testing.T) {
	ep := newTestTransport(t, "n1").Endpoints()[0]
	for _, kind := range []PoolKind{ControlPool, DataPool, BatchPool} {
		ep.recordFailure(time.Hour, kind, false)
	}
	before := ep.services(ControlPool)
	ep.recordFailure(time.Hour+minResetInterval, ControlPool, false)
	if ep.services(ControlPool) == before {
		t.Error("control pool was not reset after its own interval")
	}
}

func TestFailureResetsOnlyAffectedPool(t *testing.T) {
	ep := newTestTransport(t, "n1").Endpoints()[0]
	batch, control, data := ep.services(BatchPool), ep.services(ControlPool), ep.services(DataPool)
	ep.recordFailure(time.Hour, BatchPool, false)
	if ep.services(BatchPool) == batch || ep.services(ControlPool) != control || ep.services(DataPool) != data {
		t.Error("a failed batch must reset the batch pool and no other")
	}
	ep.recordFailure(time.Hour, ControlPool, false)
	if ep.services(ControlPool) == control {
		t.Error("control pool was not reset by its own failure")
	}
}

// HF-11.7
func TestFirstTimeoutsKeepConnections(t *testing.T) {
	ep := newTestTransport(t, "n1", "n2").Endpoints()[0]
	before := ep.services(ControlPool)
	for i := range toleratedTimeouts + 1 {
		ep.recordFailure(time.Hour, ControlPool, true)
		if kept := ep.services(ControlPool) == before; kept != (i < toleratedTimeouts) {
			t.Errorf("after %d timeouts, kept = %v", i+1, kept)
		}
	}
}
