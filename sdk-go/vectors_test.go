package holdfast

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/url"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// These tests run the vectors that all SDKs share. internal/transport runs breaker.json.

// loadVectors parses a file in conformance/vectors.
func loadVectors[T any](t *testing.T, name string) T {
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
		err := &Error{RetryAfter: millis(c.RetryAfterMS)}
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
		s := &session{ttl: millis(c.TTLMS), clock: frozenClock{}, c: &Client{}}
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
			s := &session{c: &Client{cfg: config{safetyMargin: millis(c.SafetyMS)}}, rtt: millis(c.TripMS)}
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

// HF-11.10
func TestErrorVectors(t *testing.T) {
	all := loadVectors[struct {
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
		if r := v1.ErrorReason(n); r != 0 && !seen[string(reasonFromProto(r))] {
			t.Errorf("errors.json does not have %s", r)
		}
	}
}

// HF-1.5
func TestEscapeVectors(t *testing.T) {
	all := loadVectors[struct {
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

// HF-11.34
func TestEndpointVectors(t *testing.T) {
	all := loadVectors[struct {
		Endpoints []struct {
			Text, Scheme, Host, Prefix string
			Valid                      bool
			Port                       int
		}
	}](t, "endpoints.json")
	for _, v := range all.Endpoints {
		c, err := New(Endpoints(v.Text))
		if !v.Valid {
			if reasonOf(err) != ErrInvalidArgument || asError(err).Field != "endpoints" || strings.Contains(err.Error(), "secret") {
				t.Errorf("%q: got %v, want INVALID_ARGUMENT without the password", v.Text, err)
			}
			continue
		}
		wantErr(t, err, nil)
		u := must[*url.URL](t)(url.Parse(c.transport.Endpoints()[0].URL))
		port := cmp.Or(u.Port(), map[string]string{"http": "80", "https": "443"}[u.Scheme])
		if u.Scheme != v.Scheme || u.Hostname() != v.Host || port != strconv.Itoa(v.Port) || u.Path != v.Prefix {
			t.Errorf("got %s, want %+v", u, v)
		}
		wantErr(t, c.Close(t.Context()), nil)
	}
}
