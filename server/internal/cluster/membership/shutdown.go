package membership

import (
	"context"
	"fmt"
	"math/rand/v2"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/server/internal/parallel"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
	"github.com/holdfast-dev/holdfast/server/internal/sleep"
)

// AwaitSpareVoter blocks until this node can stop without costing the cluster its quorum, or ctx is done
// (HF-26.13). The node serves meanwhile, and must stop afterwards.
//
// A node announces that it is stopping before it asks the others, so of two that ask at the same time, at
// least one sees the other. If both do, both withdraw, and retry after a random delay.
func (m *Manager) AwaitSpareVoter(ctx context.Context) {
	defer m.setShutdown(peerv1.Shutdown_SHUTDOWN_STOPPING)
	for logged := ""; ; {
		m.setShutdown(peerv1.Shutdown_SHUTDOWN_STOPPING)
		reason := m.surveyVoters(ctx).reasonToStay()
		if ctx.Err() != nil {
			break
		}
		if reason == "" {
			return
		}
		m.setShutdown(peerv1.Shutdown_SHUTDOWN_WAITING)
		if reason != logged {
			logged = reason
			m.log.Warn("waiting for a spare voter before shutting down", "reason", reason)
		}
		if !sleep.For(ctx, pollInterval/4+rand.N(pollInterval/2)) {
			break
		}
	}
	m.log.Warn("gave up waiting for a spare voter")
}

func (m *Manager) setShutdown(state peerv1.Shutdown) { m.shutdown.Store(int32(state)) }

// voterSurvey is what a node knows about the cluster when it wants to stop.
type voterSurvey struct {
	votes, hasLeader bool
	others           []*peerv1.DescribeResponse // one for each other voter; nil if it did not respond
}

// surveyVoters does not use m.peers, in which a slow periodic poll can overwrite a later response.
func (m *Manager) surveyVoters(ctx context.Context) voterSurvey {
	var survey voterSurvey
	var others []raftnode.Member
	for _, member := range m.node.Members() {
		if member.ID == m.node.ID() {
			survey.votes = member.Voter
		} else if member.Voter {
			others = append(others, member)
		}
	}
	survey.others = parallel.Map(others, func(member raftnode.Member) *peerv1.DescribeResponse {
		if resp, err := m.DescribeMember(ctx, member); err == nil && resp.GetNodeId() == member.ID {
			return resp
		}
		return nil
	})
	leader, _ := m.node.Leader()
	survey.hasLeader = leader != ""
	return survey
}

// reasonToStay returns why the node must keep running, or "" if it may stop.
func (s voterSurvey) reasonToStay() string {
	responding, leaving, remaining := 1, 1, 0 // the first two include this node
	for _, voter := range s.others {
		if voter == nil {
			continue
		}
		responding++
		if voter.GetShutdown() != peerv1.Shutdown_SHUTDOWN_UNSPECIFIED {
			leaving++
		}
		if voter.GetReady() && voter.GetShutdown() != peerv1.Shutdown_SHUTDOWN_STOPPING {
			remaining++
		}
	}
	voters := len(s.others) + 1
	quorum := voters/2 + 1
	switch {
	case !s.votes, remaining >= quorum:
	case voters < 3: // there can be no spare voter
	case responding < quorum && !s.hasLeader: // the quorum is already lost
	case responding >= quorum && leaving == responding: // the whole cluster is being stopped
	default:
		return fmt.Sprintf("a quorum is %d of %d voters, but only %d would remain ready", quorum, voters, remaining)
	}
	return ""
}
