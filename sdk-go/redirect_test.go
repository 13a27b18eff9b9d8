package holdfast

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/transport"
)

// HF-11.32
func TestRedirectVectors(t *testing.T) {
	all := loadVectors[struct {
		Malformed []string `json:"malformed_hosts"`
		Cases     []struct {
			Name, Endpoint                   string
			Token, Certificate, CA, Insecure bool
			Trusted, Allowed, Refused        []string
		}
	}](t, "redirects.json")
	for _, host := range all.Malformed {
		if _, err := New(Endpoints("n1"), WithTrustedHosts(host)); !errors.Is(err, ErrInvalidArgument) {
			t.Errorf("trusted host %q: got %v, want INVALID_ARGUMENT", host, err)
		}
	}
	for _, c := range all.Cases {
		policy := transport.RedirectPolicy{Endpoints: []string{c.Endpoint}, TrustedHosts: c.Trusted,
			Token: c.Token, InsecureAuth: c.Insecure, TLS: &tls.Config{}}
		if c.CA {
			policy.TLS.RootCAs = x509.NewCertPool()
		}
		if c.Certificate {
			policy.TLS.Certificates = make([]tls.Certificate, 1)
		}
		for want, targets := range map[bool][]string{true: c.Allowed, false: c.Refused} {
			for _, target := range targets {
				if err := policy.Check(target, strings.HasPrefix(c.Endpoint, "https:")); (err == nil) != want {
					t.Errorf("%s: %q: got %v, want allowed=%t", c.Name, target, err, want)
				}
			}
		}
	}
}

// withHomes runs a test with a client of n1. A host in homes redirects every call to the given host.
// The test may change homes while it holds f.mu.
func withHomes(t *testing.T, homes map[string]string, test func(*testing.T, *fakeCluster, *Client)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster(t)
		f.Script = func(call fakecluster.Call) fakecluster.Fault {
			if homes[call.Host] == "" {
				return fakecluster.Fault{}
			}
			return fakecluster.Fault{Err: fakecluster.WireError(connect.CodeFailedPrecondition, &v1.Error{Reason: v1.ErrorReason_ERROR_REASON_WRONG_CLUSTER,
				Home: &v1.NamespaceHome{Endpoints: []string{"http://" + homes[call.Host]}}})}
		}
		for _, host := range []string{"west", "east", "stranger"} {
			f.Serve(host)
		}
		c := f.client(nil, WithTrustedHosts("west", "east"))
		defer f.stop(c)
		test(t, f, c)
	})
}

// HF-11.30
func TestRedirectLoopBacksOff(t *testing.T) {
	withHomes(t, map[string]string{"n1": "west", "west": "east", "east": "west"}, func(t *testing.T, f *fakeCluster, c *Client) {
		_, err := c.GetLock(t.Context(), "a")
		f.Mu.Lock()
		defer f.Mu.Unlock()
		if calls := f.Calls["GetLock"]; !errors.Is(err, ErrWrongCluster) || calls < 5 || calls > 40 {
			t.Errorf("got %v after %d calls, want WRONG_CLUSTER after 5 to 40", err, calls)
		}
	})
}

// HF-11.33
func TestLostHomeIsLookedUpAgain(t *testing.T) {
	for next, want := range map[string]error{"east": nil, "": nil, "stranger": ErrRedirectRefused, "west": ErrUnavailable} {
		homes := map[string]string{"n1": "west"}
		withHomes(t, homes, func(t *testing.T, f *fakeCluster, c *Client) {
			if _, err := c.GetLock(t.Context(), "a"); err != nil {
				t.Fatal(err)
			}
			f.Mu.Lock()
			f.Down["west"], homes["n1"] = true, next
			f.Mu.Unlock()
			if _, err := c.GetLock(t.Context(), "a"); !errors.Is(err, want) {
				t.Errorf("next home %q: got %v, want %v", next, err, want)
			}
		})
	}
}

// HF-11.30
func TestStatusIgnoresRedirects(t *testing.T) {
	withHomes(t, map[string]string{"n1": "west"}, func(t *testing.T, f *fakeCluster, c *Client) {
		if _, err := c.GetLock(t.Context(), "a"); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, _ = c.Admin().Status(ctx)
		f.Mu.Lock()
		defer f.Mu.Unlock()
		if f.Calls["GetStatus"] == 0 || f.Dials["west"] != 1 {
			t.Errorf("calls %v, dials %v, want GetStatus at n1 only", f.Calls, f.Dials)
		}
	})
}

// HF-11.32
func TestUntrustedLeaderOfHomeIsIgnored(t *testing.T) {
	withHomes(t, map[string]string{"n1": "west"}, func(t *testing.T, f *fakeCluster, c *Client) {
		f.Leader = "http://stranger"
		_, err := c.GetLock(t.Context(), "a")
		synctest.Wait()
		if err != nil || f.Dials["stranger"] > 0 {
			t.Errorf("error %v, dials %v, want none to the leader", err, f.Dials)
		}
	})
}
