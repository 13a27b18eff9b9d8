package holdfast

import (
	"testing"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// The retry finds that the first attempt has already ended the grant.
func TestRevokeSucceedsAfterLostResponse(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.inject(func(call fakeCall) fault {
			if call.n == 1 {
				return fault{dropResponse: true}
			}
			return fault{err: wireError(connect.CodeFailedPrecondition, &v1.Error{Reason: v1.ErrorReason_ERROR_REASON_NOT_HOLDER})}
		})
		if err := c.Admin().RevokeGrant(t.Context(), GrantRef{SessionID: 1, GrantID: 7}, ""); err != nil {
			t.Error(err)
		}
		wantErr(t, c.Admin().RevokeGrant(t.Context(), GrantRef{SessionID: 1, GrantID: 7}, ""), ErrNotHolder)
	})
}

func TestAdminCallTimeout(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.inject(func(call fakeCall) fault { return fault{hang: call.method == "RemoveMember"} })
		start := time.Now()
		wantErr(t, c.Admin().RemoveMember(t.Context(), "n2"), ErrUnavailable)
		if took := time.Since(start); took != 30*time.Second {
			t.Errorf("after %v", took)
		}
	})
}
