package transport

import (
	"errors"
	"log/slog"
	"testing"

	"connectrpc.com/connect/v2"
	"go.uber.org/goleak"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/apierror"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/clock"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// newTestTransport returns a transport that is closed when the test ends.
func newTestTransport(t *testing.T, endpoints ...string) *Transport {
	t.Helper()
	return newTransportTo(t, nil, endpoints...)
}

// newTransportTo returns a transport that makes its connections with dial.
func newTransportTo(t *testing.T, dial dialFunc, endpoints ...string) *Transport {
	t.Helper()
	tr, err := New(Config{Endpoints: endpoints, FollowLeader: true, Clock: clock.System, Logger: slog.New(slog.DiscardHandler),
		LookupIP: new(resolver).lookUp, Dial: dial})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(tr.Close)
	return tr
}

// HF-11.8
func TestBypassPrefersClosedBreaker(t *testing.T) {
	tr := newTestTransport(t, "n1", "n2")
	trip := func(ep *Endpoint) {
		for range breakerThreshold {
			report, _ := ep.breaker.allow()
			report(VerdictFailure)
		}
	}
	trip(tr.Endpoints()[0])
	if ep, _, err := tr.pick(CallOptions{BypassBreaker: true}); err != nil || ep != tr.Endpoints()[1] {
		t.Fatalf("did not pick the endpoint with the closed breaker; err = %v", err)
	}
	trip(tr.Endpoints()[1])
	if ep, _, err := tr.pick(CallOptions{BypassBreaker: true}); err != nil || ep == nil {
		t.Fatalf("bypass failed with all breakers open: %v", err)
	}
	if _, _, err := tr.pick(CallOptions{}); err == nil || apierror.From(err).Reason != apierror.CircuitOpen {
		t.Fatalf("got %v, want CIRCUIT_OPEN", err)
	}
}

// HF-11.11. The conformance suite covers the handshakes.
func TestNoDowngradeFromTLS(t *testing.T) {
	tr := newTestTransport(t, "https://n1")
	if tr.followRedirect("http://n2", tr.Endpoints()[0]) {
		t.Error("followed a redirect from https to http")
	}
	if !tr.followRedirect("https://n2", tr.Endpoints()[0]) {
		t.Error("did not follow a redirect from https to https")
	}
}

func TestLastErrorPrefersServerErrorToNetworkError(t *testing.T) {
	tr := newTestTransport(t, "n1", "n2")
	n1, n2 := tr.Endpoints()[0], tr.Endpoints()[1]
	refused := apierror.From(connect.NewError(connect.CodeUnavailable, "connection refused"))
	noQuorum := apierror.FromProto(&v1.Error{Reason: v1.ErrorReason_ERROR_REASON_NO_QUORUM})
	for i, step := range []struct {
		from      *Endpoint
		err, want *apierror.Error
	}{
		{n2, refused, refused}, {n1, noQuorum, noQuorum}, {n2, refused, noQuorum}, {n1, refused, refused},
	} {
		tr.rotate(step.from, step.err)
		if got := tr.LastError(); !errors.Is(got, step.want) {
			t.Errorf("step %d: got %v, want %v", i, got, step.want)
		}
	}
}
