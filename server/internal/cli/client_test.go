package cli

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	holdfastv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// A later NO_QUORUM means "no effect" and must not hide that the first attempt may have succeeded.
func TestRetryPreservesUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reason := holdfastv1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN
		c := &rpcClient{nodes: []*nodeClient{{url: "a"}, {url: "b"}}, stderr: io.Discard}
		_, err := callWithRetry(t.Context(), c, 10*time.Second, true, func(context.Context, *nodeClient) (struct{}, error) {
			err := rpcError(t, &holdfastv1.Error{Reason: reason})
			reason = holdfastv1.ErrorReason_ERROR_REASON_NO_QUORUM
			return struct{}{}, err
		})
		if got := asExitError(err); got.reason != "OUTCOME_UNKNOWN" || got.code != exitUnavailable {
			t.Errorf("got %v, want OUTCOME_UNKNOWN", err)
		}
	})
}

// HF-11.11: behind a TLS proxy, leader hints contain the leader's plaintext address.
func TestLeaderHintDoesNotDowngradeTLS(t *testing.T) {
	for endpoint, want := range map[string]string{"https://proxy": "https://proxy", "http://follower": "http://leader"} {
		synctest.Test(t, func(t *testing.T) {
			c := &rpcClient{nodes: []*nodeClient{{url: endpoint}}, stderr: io.Discard}
			nextErr := rpcError(t, &holdfastv1.Error{Reason: holdfastv1.ErrorReason_ERROR_REASON_NOT_LEADER, Leader: "http://leader"})
			got, err := callWithRetry(t.Context(), c, 10*time.Second, true, func(_ context.Context, n *nodeClient) (_ string, err error) {
				err, nextErr = nextErr, nil
				return n.url, err
			})
			if got != want || err != nil {
				t.Errorf("call to %s was retried at %s (error %v), want %s", endpoint, got, err, want)
			}
		})
	}
}

// rpcError returns a Connect error that carries the given Holdfast error detail.
func rpcError(t *testing.T, want *holdfastv1.Error) error {
	t.Helper()
	err := connect.NewError(connect.CodeUnavailable, errors.New("rejected"))
	detail, detailErr := connect.NewErrorDetail(want)
	if detailErr != nil {
		t.Fatal(detailErr)
	}
	err.AddDetail(detail)
	return err
}
