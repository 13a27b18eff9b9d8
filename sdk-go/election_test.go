package holdfast

import (
	"context"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect/v2"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/fakecluster"
)

// Two campaigns must not both lead, even with a nested context or the same owner.
func TestCampaignIsNotReentrant(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		_, err := c.Election("scheduler", WithOwner(c.NewOwner())).Campaign(t.Context(), "one")
		wantErr(t, err, ErrInvalidArgument)
		e := c.Election("scheduler")
		h := must[*Handle](t)(e.Campaign(t.Context(), "one"))
		ctx, cancel := context.WithTimeout(h.Context(), time.Second)
		defer cancel()
		_, err = e.Campaign(ctx, "two")
		wantErr(t, err, context.DeadlineExceeded)
	})
}

func TestObserveSurvivesOutage(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		e := c.Election("scheduler")
		must[*Handle](t)(e.Campaign(t.Context(), "one"))
		outageEnd := time.Now().Add(time.Minute)
		f.Inject(func(call fakecluster.Call) fakecluster.Fault {
			if call.Method == "GetLock" && time.Now().Before(outageEnd) {
				return fakecluster.Fault{Err: fakecluster.WireError(connect.CodeUnavailable, &v1.Error{Reason: v1.ErrorReason_ERROR_REASON_NO_QUORUM})}
			}
			return fakecluster.Fault{}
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

func TestObserveIgnoresEarlierLeaders(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		e := c.Election("scheduler")
		leaderToken := must[*Handle](t)(e.Campaign(t.Context(), "one")).Token()
		for _, token := range []int64{leaderToken - 2, leaderToken - 1, leaderToken, leaderToken + 1} {
			f.Watched = append(f.Watched, &v1.WatchLocksResponse{
				Kind: v1.LockEventKind_LOCK_EVENT_KIND_GRANTED, Claims: []*v1.Claim{{Name: "scheduler"}}, Token: token})
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		for leader, err := range e.Observe(ctx) {
			if err == nil && leader.Token != leaderToken {
				t.Error(leader)
			}
		}
		if n := f.Count("GetLock"); n != 3 {
			t.Errorf("%d reads, want 3: for the first event, the last event and the heartbeat", n)
		}
	})
}

func TestLeader(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		e := c.Election("scheduler")
		if _, ok, err := e.Leader(t.Context()); ok || err != nil {
			t.Fatal(ok, err)
		}
		h := must[*Handle](t)(e.Campaign(t.Context(), "one"))
		got, ok, err := e.Leader(t.Context())
		if want := (Leader{Value: "one", Token: h.Token(), SessionID: h.SessionID()}); err != nil || !ok || got != want {
			t.Fatal(got, ok, err)
		}
		if err := e.Resign(t.Context()); err != nil {
			t.Fatal(err)
		}
		reader := must[*Handle](t)(c.Lock("scheduler").Shared().Acquire(t.Context()))
		if _, ok, err := e.Leader(t.Context()); ok || err != nil {
			t.Fatal("a shared holder was reported as leader", reader.Token(), err)
		}
	})
}

// HF-11.38
func TestResignWithdrawsPendingCampaign(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, f *fakeCluster, c *Client) {
		leader, candidate := c.Election("scheduler"), c.Election("scheduler")
		must[*Handle](t)(leader.Campaign(t.Context(), "one"))
		time.AfterFunc(time.Second, func() { _ = candidate.Resign(t.Context()) })
		_, err := candidate.Campaign(t.Context(), "two")
		wantErr(t, err, ErrCancelled)
		wantErr(t, leader.Resign(t.Context()), nil)
		time.Sleep(time.Second)
		if f.Held() != 0 || f.Waiting() != 0 {
			t.Fatalf("%d leaders and %d candidates remain", f.Held(), f.Waiting())
		}
		must[*Handle](t)(candidate.Campaign(t.Context(), "again"))
	})
}

// The fake cluster ignores the metadata of a renewal, as servers before semantics version 4 do.
func TestProclaimFailsIfClusterIgnoresIt(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, _ *fakeCluster, c *Client) {
		e := c.Election("scheduler")
		h := must[*Handle](t)(e.Campaign(t.Context(), "one"))
		if err := e.Proclaim(t.Context(), "two"); err == nil || !strings.Contains(err.Error(), "upgrade the cluster") {
			t.Errorf("Proclaim = %v, want a hint to upgrade", err)
		}
		wantErr(t, h.Check(), nil)
	})
}
