package rpc

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/proposer"
	"github.com/holdfast-dev/holdfast/server/internal/proposer/logtest"
)

// A session that fills its own proposal queue, or the node's, cannot block or delay its revocation.
func TestFloodingSessionCanBeRevoked(t *testing.T) {
	for name, config := range map[string]proposer.Config{
		"session queue full": {},
		"node queue full":    {CommandsMax: 4096},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := proposer.New(config)
				log := logtest.New(locktable.New(), p, time.Millisecond)
				defer log.Close()
				defer p.Close(t.Context())
				p.Start(log)
				log.Lead()
				s := new(follower).services()
				s.Proposer = p
				opened, err := s.bring(t.Context(), &peerv1.Call{Call: &peerv1.Call_OpenSession{OpenSession: &v1.OpenSessionRequest{}}})
				if err != nil {
					t.Fatal(err)
				}
				session := locktable.SessionID(opened.GetOpenSession().GetSessionId())

				log.Hold()
				release := &locktable.Release{Caller: locktable.Caller{Session: session}, Grant: 1}
				flood := proposer.Batch{Session: session, Commands: slices.Repeat([]locktable.Command{release}, 1024)}
				for p.Stats().RateLimited == 0 {
					go func() { _, _ = p.Submit(t.Context(), flood) }()
					synctest.Wait()
				}
				time.AfterFunc(100*time.Millisecond, log.Release)

				_, err = adminService{s}.RevokeSession(t.Context(), &v1.RevokeSessionRequest{SessionId: uint64(session), Reason: "flood"})
				if err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
				var proposed []locktable.Command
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
