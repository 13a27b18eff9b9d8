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

// A removal that had taken hold was reported as "nothing was done": so said the tries after the first, which
// found no quorum any more.
func TestWhatMayHaveBeenDoneIsNotForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reason := holdfastv1.ErrorReason_ERROR_REASON_OUTCOME_UNKNOWN
		s := &service{nodes: []*node{{url: "a"}, {url: "b"}}, words: io.Discard}
		_, err := call(t.Context(), s, 10*time.Second, true, func(context.Context, *node) (struct{}, error) {
			err := refused(t, &holdfastv1.Error{Reason: reason})
			reason = holdfastv1.ErrorReason_ERROR_REASON_NO_QUORUM
			return struct{}{}, err
		})
		if got := asExitError(err); got.reason != "OUTCOME_UNKNOWN" || got.code != exitUnavailable {
			t.Errorf("reported as %v", err)
		}
	})
}

// HF-11.11 Behind a proxy with TLS a node names the leader by its own address, which has none. The call went on there.
func TestNoAnswerLeadsAwayFromTLS(t *testing.T) {
	for endpoint, want := range map[string]string{"https://proxy": "https://proxy", "http://follower": "http://leader"} {
		synctest.Test(t, func(t *testing.T) {
			s := &service{nodes: []*node{{url: endpoint}}, words: io.Discard}
			answer := refused(t, &holdfastv1.Error{Reason: holdfastv1.ErrorReason_ERROR_REASON_NOT_LEADER, Leader: "http://leader"})
			got, err := call(t.Context(), s, 10*time.Second, true, func(_ context.Context, n *node) (_ string, err error) {
				err, answer = answer, nil
				return n.url, err
			})
			if got != want || err != nil {
				t.Errorf("after %s the call went to %s: %v", endpoint, got, err)
			}
		})
	}
}

// refused is a call's error that names a reason.
func refused(t *testing.T, why *holdfastv1.Error) error {
	t.Helper()
	err := connect.NewError(connect.CodeUnavailable, errors.New("refused"))
	detail, problem := connect.NewErrorDetail(why)
	if problem != nil {
		t.Fatal(problem)
	}
	err.AddDetail(detail)
	return err
}
