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

	"connectrpc.com/connect/v2"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// These tests run the vectors that all SDKs share. internal/transport runs breaker.json, and internal/session those for timing.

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
		var wire error = connect.NewError(code, "m")
		if c.Reason != "" {
			seen[c.Reason] = true
			wire = fakecluster.WireError(code, &v1.Error{Reason: v1.ErrorReason(v1.ErrorReason_value["ERROR_REASON_"+c.Reason])})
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
