package holdfast

import (
	"encoding/json"
	"errors"
	"os"
	"testing"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// The vectors of conformance/vectors are shared by all SDKs; breaker.json is run by TestBreakerVectors.

// vectors reads a file of them.
func vectors[T any](t *testing.T, name string) T {
	t.Helper()
	data, err := os.ReadFile("../conformance/vectors/" + name)
	if err != nil {
		t.Fatal(err)
	}
	var all T
	if err := json.Unmarshal(data, &all); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return all
}

func msOf(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

// between draws often and sees that what came lies within the bounds, and nearly fills them.
func between(t *testing.T, draw func() time.Duration, least, most time.Duration) {
	t.Helper()
	low, high := draw(), time.Duration(0)
	for range 2000 {
		d := draw()
		low, high = min(low, d), max(high, d)
	}
	slack := (most - least) / 20
	if low < least || high > most || low > least+slack || high < most-slack {
		t.Errorf("between %v and %v, want between %v and %v", low, high, least, most)
	}
}

// HF-11.7
func TestBackoffVectors(t *testing.T) {
	all := vectors[struct {
		Cases []struct {
			Failures     int
			RetryAfterMS int64 `json:"retry_after_ms"`
			LeastMS      int64 `json:"least_ms"`
			MostMS       int64 `json:"most_ms"`
		}
	}](t, "backoff.json")
	for _, c := range all.Cases {
		err := &Error{RetryAfter: msOf(c.RetryAfterMS)}
		between(t, func() time.Duration { return retryDelay(c.Failures, err) }, msOf(c.LeastMS), msOf(c.MostMS))
	}
}

// HF-11.1, HF-11.3
func TestRenewalVectors(t *testing.T) {
	all := vectors[struct {
		Cases []struct {
			TTLMS    int64 `json:"ttl_ms"`
			Failures int
			LeastMS  int64 `json:"least_ms"`
			MostMS   int64 `json:"most_ms"`
			RiskMS   int64 `json:"risk_ms"`
		}
	}](t, "renewal.json")
	for _, c := range all.Cases {
		s := &session{ttl: msOf(c.TTLMS), clock: stopped{}, c: &Client{}}
		least, most := msOf(c.LeastMS), msOf(c.MostMS)
		between(t, func() time.Duration { return s.untilRenewal(c.Failures) }, least, most)
		if got := s.overdueLocked(); got != msOf(c.RiskMS) {
			t.Errorf("ttl %d ms: at risk after %v", c.TTLMS, got)
		}
	}
}

// stopped is a clock that stands still at 0.
type stopped struct{}

func (stopped) Now() time.Duration { return 0 }

// HF-2.9, HF-11.2
func TestUsableVectors(t *testing.T) {
	type anchor struct {
		SentMS int64 `json:"sent_ms"`
		TimeMS int64 `json:"time_ms"`
	}
	all := vectors[struct {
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
			s := &session{c: &Client{cfg: config{safetyMargin: msOf(c.SafetyMS)}}, trip: msOf(c.TripMS)}
			for _, a := range c.Anchors {
				s.anchorLocked(transport.Timing{Sent: msOf(a.SentMS), RTT: s.trip}, &v1.Stamp{TimeMs: a.TimeMS},
					&v1.Deadlines{SessionMs: c.SessionMS})
			}
			h := &hold{s: s, leaseMS: c.LeaseMS, maxHoldMS: c.MaxHoldMS}
			if off := h.usableLocked() - msOf(c.UsableMS); off < -time.Millisecond || off > time.Millisecond {
				t.Errorf("usable until %v, want %v", h.usableLocked(), msOf(c.UsableMS))
			}
		})
	}
}

// HF-11.10
func TestErrorVectors(t *testing.T) {
	all := vectors[struct {
		Cases []struct {
			Code, Reason, SDK, Breaker string
			Unavailable, Retry         bool
		}
	}](t, "errors.json")
	verdicts := map[string]transport.Verdict{
		"success": transport.VerdictSuccess, "failure": transport.VerdictFailure, "excluded": transport.VerdictExcluded,
	}
	seen := map[string]bool{}
	for _, c := range all.Cases {
		var code connect.Code
		if err := code.UnmarshalText([]byte(c.Code)); err != nil {
			t.Fatal(err)
		}
		var wire error = connect.NewError(code, errors.New("m"))
		if c.Reason != "" {
			seen[c.Reason] = true
			wire = wireError(code, &v1.Error{Reason: v1.ErrorReason(v1.ErrorReason_value["ERROR_REASON_"+c.Reason])})
		}
		err := callError(wire)
		if string(err.Reason) != c.SDK || errors.Is(err, ErrUnavailable) != c.Unavailable ||
			retryable(err) != c.Retry || transport.Classify(wire, false) != verdicts[c.Breaker] {
			t.Errorf("%s %s: %s, unavailable %t, retry %t, verdict %d", c.Code, c.Reason, err.Reason,
				errors.Is(err, ErrUnavailable), retryable(err), transport.Classify(wire, false))
		}
	}
	for n := range v1.ErrorReason_name {
		if r := v1.ErrorReason(n); r != 0 && !seen[string(reasonIn(r))] {
			t.Errorf("errors.json does not have %s", r)
		}
	}
}

// HF-1.5
func TestEscapeVectors(t *testing.T) {
	all := vectors[struct {
		Cases []struct{ Text, Segment string }
	}](t, "escape.json")
	if len(all.Cases) == 0 {
		t.Fatal("no vectors")
	}
	for _, c := range all.Cases {
		if got := EscapeSegment(c.Text); got != c.Segment {
			t.Errorf("EscapeSegment(%q) = %q, want %q", c.Text, got, c.Segment)
		}
	}
	if got := EscapeSegment("\xff"); got != "%FF" {
		t.Errorf("invalid UTF-8 was escaped as %q", got)
	}
}
