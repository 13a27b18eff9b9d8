package router

import (
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/replication/proposer/logtest"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/apierror"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/internal/rpctest"
)

// HF-10.15
func TestSessionWithAForgottenDeadlineIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, table := proposer.New(proposer.Config{}), locktable.New()
		log := logtest.New(table, p, time.Millisecond)
		defer log.Close()
		defer p.Close(t.Context())
		p.Start(log)
		log.Lead()
		router, views := newTestRouter(&rpctest.Node{}), 0
		router.Proposer = p
		router.View = func(f func(locktable.Table)) {
			synctest.Wait()
			views++
			f(table)
		}
		opened, err := router.RouteToLeader(t.Context(), &peerv1.Call{Call: &peerv1.Call_OpenSession{OpenSession: &v1.OpenSessionRequest{}}})
		if err != nil {
			t.Fatal(err)
		}
		renew := func(known int64) (int64, *v1.Error) {
			time.Sleep(time.Second)
			call := renewSessionCall(opened.GetOpenSession().GetSessionId())
			call.GetRenewSession().KnownDeadlineMs = known
			reply, err := router.RouteToLeader(t.Context(), call)
			return reply.GetRenewSession().GetDeadlines().GetSessionMs(), err
		}

		deadline := opened.GetOpenSession().GetDeadlines().GetSessionMs()
		for range 3 {
			if deadline, err = renew(deadline); err != nil {
				t.Fatal(err)
			}
		}
		if views != 1 {
			t.Errorf("three renewals read the table %d times, want once", views)
		}
		for range 2 { // A refusal must not extend the deadline, or its retry would pass.
			if _, err := renew(deadline + 1); err.GetReason() != apierror.SessionNotFound {
				t.Fatalf("got %v, want SESSION_NOT_FOUND", err)
			}
		}
	})
}
