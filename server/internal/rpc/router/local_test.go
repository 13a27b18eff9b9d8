package router

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer/logtest"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
)

// A session that fills its own proposal queue, or the node's, cannot block or delay its revocation.
func TestFloodingSessionCanBeRevoked(t *testing.T) {
	for name, config := range map[string]proposer.Config{
		"session queue full": {},
		"node queue full":    {MaxQueuedCommands: 4096},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := proposer.New(config)
				log := logtest.New(locktable.New(), p, time.Millisecond)
				defer log.Close()
				defer p.Close(t.Context())
				p.Start(log)
				log.Lead()
				router := newTestRouter(&rpctest.Node{})
				router.Proposer = p
				opened, err := router.RouteToLeader(t.Context(), &peerv1.Call{Call: &peerv1.Call_OpenSession{OpenSession: &v1.OpenSessionRequest{}}})
				if err != nil {
					t.Fatal(err)
				}
				session := lockcmd.SessionID(opened.GetOpenSession().GetSessionId())

				log.Hold()
				release := &lockcmd.Release{Caller: lockcmd.Caller{Session: session}, Grant: 1}
				flood := proposer.Batch{Session: session, Commands: slices.Repeat([]lockcmd.Command{release}, 1024)}
				for p.Stats().RateLimited == 0 {
					go func() { _, _ = p.Submit(t.Context(), flood) }()
					synctest.Wait()
				}
				time.AfterFunc(100*time.Millisecond, log.Release)

				_, err = router.RouteToLeader(t.Context(), &peerv1.Call{Call: &peerv1.Call_RevokeSession{
					RevokeSession: &v1.RevokeSessionRequest{SessionId: uint64(session), Reason: "flood"},
				}})
				if err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
				var proposed []lockcmd.Command
				for _, entry := range log.Proposed() {
					proposed = append(proposed, entry.Commands...)
				}
				if proposed[len(proposed)-1] != release {
					t.Error("the revocation waited behind all commands of its target")
				}
			})
		})
	}
}

func TestPanicInForwardedCallFailsOnlyThatCall(t *testing.T) {
	node := &rpctest.Node{OnSubmit: func(_ context.Context, b proposer.Batch) (proposer.Response, error) {
		if b.Session == 1 {
			panic("injected")
		}
		return proposer.Response{Results: []lockcmd.Result{{Outcome: lockcmd.Done}}}, nil
	}}
	got := newTestRouter(node).ServeForward(t.Context(), []*peerv1.Call{renewSessionCall(1), renewSessionCall(2)})
	if got[0].GetError().GetReason() != apierror.Internal || got[1].GetRenewSession() == nil {
		t.Errorf("got %v, want INTERNAL and a renewal", got)
	}
}
