package holdfast

import (
	"context"
	"testing"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// WatchLocks sends f.watched, and then only heartbeats.
func (f *fakeCluster) WatchLocks(ctx context.Context, _ *v1.WatchLocksRequest, out *connect.ServerStream[v1.WatchLocksResponse]) error {
	for _, e := range f.watched {
		if err := out.Send(e); err != nil {
			return err
		}
	}
	for {
		if err := out.Send(&v1.WatchLocksResponse{Kind: v1.LockEventKind_LOCK_EVENT_KIND_PROGRESS}); err != nil {
			return err
		}
		select {
		case <-time.After(10 * time.Second):
		case <-ctx.Done():
			return nil
		}
	}
}

// Two campaigns must not both lead, even with the same owner and a nested context.
func TestACampaignDoesNotEnterLeadershipAgain(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		e := c.Election("boss", WithOwner(c.NewOwner()))
		h := must[*Handle](t)(e.Campaign(t.Context(), "one"))
		ctx, cancel := context.WithTimeout(h.Context(), time.Second)
		defer cancel()
		_, err := e.Campaign(ctx, "two")
		wantErr(t, err, context.DeadlineExceeded)
	})
}

func TestAnObserverOutlastsAnOutage(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		e := c.Election("boss")
		must[*Handle](t)(e.Campaign(t.Context(), "one"))
		outageEnd := time.Now().Add(time.Minute)
		f.inject(func(k fakeCall) fault {
			if k.method == "GetLock" && time.Now().Before(outageEnd) {
				return fault{err: wireError(connect.CodeUnavailable, &v1.Error{Reason: v1.ErrorReason_ERROR_REASON_NO_QUORUM})}
			}
			return fault{}
		})
		for leader, err := range e.Observe(t.Context()) {
			if err != nil || leader.Value != "one" {
				t.Error(leader, err)
			}
			return
		}
		t.Error("Observe yielded nothing")
	})
}

func TestAnObserverDoesNotLookForEarlierLeaders(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		e := c.Election("boss")
		leaderToken := must[*Handle](t)(e.Campaign(t.Context(), "one")).Token()
		for _, token := range []int64{leaderToken - 2, leaderToken - 1, leaderToken, leaderToken + 1} {
			f.watched = append(f.watched, &v1.WatchLocksResponse{
				Kind: v1.LockEventKind_LOCK_EVENT_KIND_GRANTED, Claims: []*v1.Claim{{Name: "boss"}}, Token: token})
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		for leader, err := range e.Observe(ctx) {
			if err == nil && leader.Token != leaderToken {
				t.Error(leader)
			}
		}
		if n := f.count("GetLock"); n != 3 {
			t.Errorf("%d reads, want 3: for the first event, the last event and the heartbeat", n)
		}
	})
}

// The retry finds that the first attempt has already ended the grant.
func TestWhatIsGoneAfterALostAnswerWasRevoked(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.inject(func(k fakeCall) fault {
			if k.n == 1 {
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

func TestACallOfAnOperatorHasHalfAMinute(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		f.inject(func(k fakeCall) fault { return fault{hang: k.method == "RemoveMember"} })
		start := time.Now()
		wantErr(t, c.Admin().RemoveMember(t.Context(), "n2"), ErrUnavailable)
		if took := time.Since(start); took != 30*time.Second {
			t.Errorf("after %v", took)
		}
	})
}
