package session

import (
	"encoding/json"
	"os"
	"testing"
	"time"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// loadVectors parses a file in conformance/vectors.
func loadVectors[T any](t *testing.T, name string) T {
	t.Helper()
	data, err := os.ReadFile("../../../conformance/vectors/" + name)
	if err != nil {
		t.Fatal(err)
	}
	var all T
	if err := json.Unmarshal(data, &all); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return all
}

func millis(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

// checkRange verifies that samples from draw stay within the bounds and come within 5% of both.
func checkRange(t *testing.T, draw func() time.Duration, lower, upper time.Duration) {
	t.Helper()
	low, high := draw(), time.Duration(0)
	for range 2000 {
		d := draw()
		low, high = min(low, d), max(high, d)
	}
	slack := (upper - lower) / 20
	if low < lower || high > upper || low > lower+slack || high < upper-slack {
		t.Errorf("between %v and %v, want between %v and %v", low, high, lower, upper)
	}
}

// HF-11.7
func TestBackoffVectors(t *testing.T) {
	all := loadVectors[struct {
		Cases []struct {
			Failures     int
			RetryAfterMS int64 `json:"retry_after_ms"`
			MinMS        int64 `json:"min_ms"`
			MaxMS        int64 `json:"max_ms"`
		}
	}](t, "backoff.json")
	for _, c := range all.Cases {
		err := &apierror.Error{RetryAfter: millis(c.RetryAfterMS)}
		checkRange(t, func() time.Duration { return retryDelay(c.Failures, err) }, millis(c.MinMS), millis(c.MaxMS))
	}
}

// HF-11.1, HF-11.3
func TestRenewalVectors(t *testing.T) {
	all := loadVectors[struct {
		Cases []struct {
			TTLMS    int64 `json:"ttl_ms"`
			Failures int
			MinMS    int64 `json:"min_ms"`
			MaxMS    int64 `json:"max_ms"`
			RiskMS   int64 `json:"risk_ms"`
		}
	}](t, "renewal.json")
	for _, c := range all.Cases {
		s := &Session{ttl: millis(c.TTLMS), clock: frozenClock{}}
		lower, upper := millis(c.MinMS), millis(c.MaxMS)
		checkRange(t, func() time.Duration { return s.untilRenewal(c.Failures) }, lower, upper)
		if got := s.riskTimeLocked(); got != millis(c.RiskMS) {
			t.Errorf("ttl %d ms: at risk after %v", c.TTLMS, got)
		}
	}
}

type frozenClock struct{}

func (frozenClock) Now() time.Duration { return 0 }

// HF-2.9, HF-11.2
func TestUsableVectors(t *testing.T) {
	type anchor struct {
		SentMS int64 `json:"sent_ms"`
		TimeMS int64 `json:"time_ms"`
	}
	all := loadVectors[struct {
		Cases []struct {
			Name      string
			Anchors   []anchor
			SessionMS int64 `json:"session_ms"`
			LeaseMS   int64 `json:"lease_ms"`
			MaxHoldMS int64 `json:"max_hold_ms"`
			TripMS    int64 `json:"trip_ms"`
			SafetyMS  int64 `json:"safety_margin_ms"`
			UsableMS  int64 `json:"usable_ms"`
		}
	}](t, "usable.json")
	for _, c := range all.Cases {
		t.Run(c.Name, func(t *testing.T) {
			s := &Session{cfg: Config{SafetyMargin: millis(c.SafetyMS)}, rtt: millis(c.TripMS)}
			for _, a := range c.Anchors {
				s.anchorLocked(transport.Timing{Sent: millis(a.SentMS), RTT: s.rtt}, &v1.Stamp{TimeMs: a.TimeMS},
					&v1.Deadlines{SessionMs: c.SessionMS})
			}
			h := &hold{s: s, leaseMS: c.LeaseMS, maxHoldMS: c.MaxHoldMS}
			if off := h.validUntilLocked() - millis(c.UsableMS); off < -time.Millisecond || off > time.Millisecond {
				t.Errorf("usable until %v, want %v", h.validUntilLocked(), millis(c.UsableMS))
			}
		})
	}
}
