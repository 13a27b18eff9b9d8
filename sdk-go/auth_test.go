package holdfast

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect/v2"

	"github.com/holdfast-dev/holdfast/sdk-go/credentials"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

// newError creates and closes a client, and checks that neither it nor the error shows the token.
func newError(t *testing.T, endpoint string, opts ...Option) error {
	t.Helper()
	c, err := New(append(opts, Endpoints(endpoint))...)
	text := fmt.Sprint(err)
	if err == nil {
		text = fmt.Sprintf("%+v %#v", c, c.transport)
		c.Close(t.Context())
	}
	if strings.Contains(text, "s3cret") {
		t.Errorf("the token appears in %s", text)
	}
	return err
}

// HF-11.14
func TestCredentialVectors(t *testing.T) {
	var v struct {
		Valid        []string `json:"valid_tokens"`
		Malformed    []string `json:"malformed_tokens"`
		Secrets      []string `json:"secrets_as_paths"`
		Confidential []string `json:"confidential_endpoints"`
		Exposed      []string `json:"exposed_endpoints"`
	}
	wantErr(t, json.Unmarshal(must[[]byte](t)(os.ReadFile("../conformance/vectors/credentials.json")), &v), nil)
	for _, token := range v.Valid {
		wantErr(t, newError(t, v.Confidential[0], WithAuthToken(token)), nil)
	}
	for _, token := range v.Malformed {
		wantErr(t, newError(t, v.Confidential[0], WithAuthToken(token)), ErrInvalidArgument)
	}
	for _, secret := range v.Secrets {
		wantErr(t, newError(t, v.Confidential[0], WithAuthTokenFile(secret)), ErrInvalidArgument)
		wantErr(t, newError(t, v.Confidential[0], WithTLSFiles("", secret, "")), ErrInvalidArgument)
	}
	for _, endpoint := range v.Confidential {
		wantErr(t, newError(t, endpoint, WithAuthToken("s3cret")), nil)
	}
	for _, endpoint := range v.Exposed {
		wantErr(t, newError(t, endpoint, WithAuthToken("s3cret")), ErrInvalidArgument)
		wantErr(t, newError(t, endpoint, WithAuthToken("s3cret"), WithInsecureAuth()), nil)
	}
}

// HF-11.14
func TestLeaderHintCannotExposeToken(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, _ *Client) {
		c := f.client([]string{"localhost"}, WithAuthToken("s3cret"))
		defer c.Close(t.Context())
		f.Inject(func(fakecluster.Call) fakecluster.Fault {
			return fakecluster.Fault{Err: fakecluster.NotLeader("http://n1")}
		})
		_, err := c.GetLock(t.Context(), "a")
		wantErr(t, err, ErrNotLeader)
		if n := f.DialCount("n1"); n != 0 {
			t.Errorf("dialed the plaintext leader %d times", n)
		}
	})
}

// HF-11.14
func TestHangingCallbackDoesNotDelayRenewals(t *testing.T) {
	var calls atomic.Int32
	callback := func(ctx context.Context) (string, time.Time, error) {
		if calls.Add(1) > 1 {
			<-ctx.Done()
		}
		return "s3cret", time.Now().Add(time.Minute), ctx.Err()
	}
	withFakeCluster(t, func(t *testing.T, _ *fakeCluster, c *Client) {
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		atRisk := h.AtRisk()
		for _, step := range []struct {
			sleep time.Duration
			calls int32
		}{{29 * time.Second, 1}, {10 * time.Second, 2}, {20 * time.Second, 4}} {
			time.Sleep(step.sleep)
			if got := calls.Load(); got != step.calls || isClosed(atRisk) {
				t.Fatalf("got %d calls, want %d; at risk: %v", got, step.calls, isClosed(atRisk))
			}
		}
		time.Sleep(3 * time.Second)
		if err := h.Err(); !errors.Is(err, ErrLost) || !strings.Contains(err.Error(), "token callback") {
			t.Errorf("got %v, want a loss that names the callback", err)
		}
	}, WithAuthTokenFunc(callback), WithInsecureAuth(), WithTTL(2*time.Second))
}

// HF-11.16
func TestOnlyBlockedCallsOutliveSeveralTokens(t *testing.T) {
	callback := func(context.Context) (string, time.Time, error) { return session.NewNonce(), time.Time{}, nil }
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.N > 3 {
				return fakecluster.Fault{}
			}
			return fakecluster.Fault{RequestDelay: 2 * time.Second, Err: connect.NewError(connect.CodeUnauthenticated, "expired")}
		})
		_, err := c.GetLock(t.Context(), "a")
		wantErr(t, err, ErrUnauthenticated)
		if n := f.Count("GetLock"); n != 2 {
			t.Errorf("got %d attempts, want 2", n)
		}
		must[*Detached](t)(c.AcquireDetached(t.Context(), c.Lock("a")))
	}, WithAuthTokenFunc(callback), WithInsecureAuth())
}

// HF-11.18
func TestReleaseLeavesThrottledBatch(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		awaitEventStream(t, c)
		h := must[*Handle](t)(c.Lock("a").Acquire(t.Context()))
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			return map[int]fakecluster.Fault{2: {ResponseDelay: time.Second}, 3: {ResponseDelay: time.Second}, 4: fakecluster.RateLimited()}[call.N]
		})
		start := time.Now()
		var last <-chan acquireResult
		for i := range 3 { // the third shares a batch with the release
			last = acquireAsync(c, itemName(i))
			time.Sleep(10 * time.Millisecond)
		}
		wantErr(t, h.Release(t.Context()), nil)
		released := time.Since(start)
		wantErr(t, (<-last).err, nil)
		if granted := time.Since(start); released > 1100*time.Millisecond || granted < 2*time.Second {
			t.Errorf("released after %v and granted after %v, want about 1s and at least 2s", released, granted)
		}
	})
}

// HF-11.14, HF-11.15
func TestEnvironmentTokenIsSentButNotRedirected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		requests := make(chan string, 100)
		server := httptest.NewTestServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			requests <- filepath.Base(r.URL.Path) + " " + r.Header.Get("Authorization")
			if len(requests) == 1 {
				http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
				return
			}
			w.WriteHeader(http.StatusForbidden)
		}))
		server.Config.Protocols = new(http.Protocols)
		server.Config.Protocols.SetUnencryptedHTTP2(true)
		const endpoint = "http://127.0.0.1:1"
		t.Setenv(credentials.EnvToken, "s3cret")
		t.Setenv(credentials.EnvCAFile, filepath.Join(t.TempDir(), "missing")) // ignored for a local plaintext endpoint
		c := must[*Client](t)(New(Endpoints(endpoint), dialing(server)))
		defer c.Close(t.Context())
		_, err := c.GetLock(t.Context(), "a")
		wantErr(t, err, ErrPermissionDenied)
		for range 2 {
			if got := <-requests; got != "GetLock Bearer s3cret" {
				t.Errorf("got request %q", got)
			}
		}
		wantErr(t, newError(t, "https://n1"), os.ErrNotExist)
		t.Setenv(credentials.EnvTokenFile, "token")
		wantErr(t, newError(t, endpoint), ErrInvalidArgument)
		wantErr(t, newError(t, endpoint, WithAuthToken("")), nil)
	})
}
