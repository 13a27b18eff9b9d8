package holdfast

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connectproto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

// withoutLookups keeps a client from resolving the names of its endpoints.
var withoutLookups = WithTransport(func() http.RoundTripper { return new(http.Transport) })

// rejection returns a Connect error that carries the given detail.
func rejection(t *testing.T, want *v1.Error) error {
	t.Helper()
	err := connect.NewError(connect.CodeUnavailable, "rejected")
	detail, detailErr := connectproto.NewErrorDetail(want)
	if detailErr != nil {
		t.Fatal(detailErr)
	}
	err = err.WithDetail(detail)
	return err
}

// callFailing makes a call whose attempts fail with the given errors, and returns the URL of the next one.
func callFailing(t *testing.T, idempotent bool, failures []error, opts ...Option) (string, error) {
	t.Helper()
	c, err := NewRPCClient(append(opts, withoutLookups, withClock(fakecluster.Clock{Start: time.Now()}))...)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	return Call(t.Context(), c, CallOptions{Idempotent: idempotent}, func(_ context.Context, n Node) (_ string, err error) {
		if len(failures) > 0 {
			err, failures = failures[0], failures[1:]
		}
		return n.URL(), err
	})
}

// A later NO_QUORUM means "no effect" and must not hide that the first attempt may have succeeded.
func TestCallPreservesUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := NewRPCClient(Endpoints("a", "b"), withoutLookups, withClock(fakecluster.Clock{Start: time.Now()}))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		unknown := rejection(t, &v1.Error{Reason: v1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN})
		next := unknown
		_, err = Call(ctx, c, CallOptions{Idempotent: true}, func(context.Context, Node) (_ struct{}, err error) {
			err, next = next, rejection(t, &v1.Error{Reason: v1.ErrorReason_ERROR_REASON_NO_QUORUM})
			return struct{}{}, err
		})
		if !errors.Is(err, unknown) {
			t.Errorf("got %v, want OUTCOME_UNKNOWN", err)
		}
	})
}

func TestCallToOneNodeKeepsTheOrderOfEndpoints(t *testing.T) {
	c, err := NewRPCClient(Endpoints("a", "b"), withoutLookups)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	first := c.Nodes()[0]
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err = Call(ctx, c, CallOptions{Only: &first}, func(context.Context, Node) (struct{}, error) {
		cancel()
		return struct{}{}, ctx.Err()
	})
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v, want context.Canceled", err)
	}
	got, err := Call(t.Context(), c, CallOptions{Idempotent: true}, func(_ context.Context, n Node) (string, error) { return n.URL(), nil })
	if got != first.URL() || err != nil {
		t.Errorf("the next call went to %s (error %v), want %s", got, err, first.URL())
	}
}

// HF-11.11: behind a TLS proxy, leader hints contain the leader's plaintext address.
func TestCallDoesNotDowngradeTLS(t *testing.T) {
	for endpoint, want := range map[string]string{"https://proxy": "https://proxy", "http://follower": "http://leader"} {
		synctest.Test(t, func(t *testing.T) {
			hint := rejection(t, &v1.Error{Reason: v1.ErrorReason_ERROR_REASON_NOT_LEADER, Leader: "http://leader"})
			if got, err := callFailing(t, true, []error{hint}, Endpoints(endpoint)); got != want || err != nil {
				t.Errorf("call to %s was retried at %s (error %v), want %s", endpoint, got, err, want)
			}
		})
	}
}

// HF-14.9
func TestCallSendsNoTokenToUnknownLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const endpoint = "http://127.0.0.1:7480"
		hint := rejection(t, &v1.Error{Reason: v1.ErrorReason_ERROR_REASON_NOT_LEADER, Leader: "https://elsewhere"})
		if got, err := callFailing(t, true, []error{hint}, Endpoints(endpoint), WithAuthToken("secret")); got != endpoint || err != nil {
			t.Errorf("the token was sent to %s (error %v), want %s", got, err, endpoint)
		}
	})
}

// HF-14.9
func TestCallWaitsForRetryAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limited := rejection(t, &v1.Error{Reason: v1.ErrorReason_ERROR_REASON_RATE_LIMITED, RetryAfter: durationpb.New(3 * time.Second)})
		start := time.Now()
		_, err := callFailing(t, true, []error{limited}, Endpoints("a", "b"))
		if waited := time.Since(start); waited <= 3*time.Second || waited > 3750*time.Millisecond || err != nil {
			t.Errorf("retried after %v (error %v), want 3s plus up to 25%%", waited, err)
		}
	})
}

// HF-11.35
func TestCallKeepsRetryBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		noQuorum := rejection(t, &v1.Error{Reason: v1.ErrorReason_ERROR_REASON_NO_QUORUM})
		start := time.Now()
		_, err := callFailing(t, true, slices.Repeat([]error{noQuorum}, 6), Endpoints("a"))
		if waited := time.Since(start); waited < 3*time.Second || waited > 3500*time.Millisecond || err != nil {
			t.Errorf("succeeded after %v (error %v), want five pauses of 200ms and one of 2s plus up to 25%%", waited, err)
		}
	})
}

// HF-7.3
func TestCallRepeatsOnlyWhatIsSafe(t *testing.T) {
	for name, c := range map[string]struct {
		err        error
		mayExecute bool
	}{
		"refused":   {connect.NewError(connect.CodeUnavailable, "failed").WithCause(&net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}), false},
		"no quorum": {rejection(t, &v1.Error{Reason: v1.ErrorReason_ERROR_REASON_NO_QUORUM}), false},
		"broken":    {connect.NewError(connect.CodeUnknown, io.ErrUnexpectedEOF.Error()).WithCause(io.ErrUnexpectedEOF), true},
		"unknown":   {rejection(t, &v1.Error{Reason: v1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN}), true},
	} {
		for _, idempotent := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				_, err := callFailing(t, idempotent, []error{c.err}, Endpoints("a"))
				if want := idempotent || !c.mayExecute; (err == nil) != want {
					t.Errorf("%s, idempotent=%t: got %v, want repeated=%t", name, idempotent, err, want)
				}
			})
		}
	}
}

func TestConcurrentCallsKeepTheirConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const calls = 16
		var arrived sync.WaitGroup
		var clients sync.Map
		server := httptest.NewTestServer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			clients.Store(r.RemoteAddr, true)
			arrived.Done()
			arrived.Wait()
		}))
		const endpoint = "http://127.0.0.1:1"
		c, err := NewRPCClient(Endpoints(endpoint), dialing(server))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		for range 4 {
			var done sync.WaitGroup
			arrived.Add(calls)
			for range calls {
				done.Go(func() {
					req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, endpoint, nil)
					if resp, err := c.Nodes()[0].Do(req); err != nil || resp.Body.Close() != nil {
						t.Error(err)
					}
				})
			}
			done.Wait()
			synctest.Wait() // until the connections are idle
		}
		connections := 0
		for range clients.Range {
			connections++
		}
		if connections != calls {
			t.Errorf("got %d connections, want %d", connections, calls)
		}
	})
}

// dialing makes all connections of the default transports lead to a server in memory.
func dialing(server *httptest.Server) Option {
	return func(c *config) { c.dial = server.Client().Transport.(*http.Transport).DialContext }
}
