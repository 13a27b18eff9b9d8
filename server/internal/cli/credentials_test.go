package cli

import (
	"context"
	"encoding/base64"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/credentials"
)

// retryOnce fails a call with the given error, and returns the endpoint of the retry.
func retryOnce(t *testing.T, c *rpcClient, failure *holdfastv1.Error) string {
	nextErr := rpcError(t, failure)
	url, err := callWithRetry(t.Context(), c, time.Minute, true, func(_ context.Context, n *nodeClient) (_ string, err error) {
		err, nextErr = nextErr, nil
		return n.url, err
	})
	if err != nil {
		t.Fatal(err)
	}
	return url
}

// HF-14.9
func TestTokenDoesNotFollowUnknownLeaderHint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		token, err := credentials.Static("secret")
		if err != nil {
			t.Fatal(err)
		}
		c := &rpcClient{nodes: []*nodeClient{{url: defaultEndpoint}}, conn: connConfig{token: token}, stderr: io.Discard}
		hint := &holdfastv1.Error{Reason: holdfastv1.ErrorReason_ERROR_REASON_NOT_LEADER, Leader: "https://elsewhere"}
		if got := retryOnce(t, c, hint); got != defaultEndpoint {
			t.Errorf("the token was sent to %s", got)
		}
	})
}

// HF-14.9
func TestTokenDoesNotFollowRedirect(t *testing.T) {
	target := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the redirect was followed") }))
	defer target.Close()
	server := httptest.NewServer(http.RedirectHandler(target.URL, http.StatusFound))
	defer server.Close()
	args := []string{"auth", "whoami", "--endpoints", server.URL, "--auth-token-command", "echo secret"}
	if code := run(t.Context(), "", args, nil, io.Discard, io.Discard); code != exitFailed {
		t.Errorf("got exit code %d, want %d", code, exitFailed)
	}
}

// HF-14.9
func TestRetryWaitsForRetryAfter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &rpcClient{nodes: []*nodeClient{{url: "a"}, {url: "b"}}, stderr: io.Discard}
		start := time.Now()
		retryOnce(t, c, &holdfastv1.Error{Reason: holdfastv1.ErrorReason_ERROR_REASON_RATE_LIMITED, RetryAfter: durationpb.New(3 * time.Second)})
		if waited := time.Since(start); waited != 3*time.Second {
			t.Errorf("retried after %v, want 3s", waited)
		}
	})
}

func TestJWTExpiry(t *testing.T) {
	jwt := func(payload string) string {
		return "e30." + base64.RawURLEncoding.EncodeToString([]byte(payload)) + ".c2ln\n"
	}
	for token, want := range map[string]time.Time{jwt(`{"exp":1800000000}`): time.Unix(1800000000, 0), jwt(`{}`): {}, "a.b.c": {}, "opaque": {}} {
		if got := jwtExpiry(token); !got.Equal(want) {
			t.Errorf("jwtExpiry(%q) = %v, want %v", token, got, want)
		}
	}
}
