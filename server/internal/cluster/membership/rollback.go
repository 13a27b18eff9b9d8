package membership

import (
	"context"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect/v2"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/parallel"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// clearTimeout covers a call to a member and a write to its disk.
const clearTimeout = 3 * time.Second

// ClearRollback makes every member stop reporting the rollbacks that it has found so far (HF-10.13).
func (m *Manager) ClearRollback(ctx context.Context) *v1.ClearRollbackResponse {
	ctx, cancel := context.WithTimeout(ctx, clearTimeout)
	defer cancel()
	resp := &v1.ClearRollbackResponse{}
	var mu sync.Mutex // guards resp
	parallel.Each(m.node.Members(), func(member raftnode.Member) {
		cleared, err := m.clearRollbackOf(ctx, member)
		mu.Lock()
		defer mu.Unlock()
		resp.Cleared += cleared
		if err != nil {
			m.log.Warn("failed to clear the rollback findings of a member", "member", member.ID, "error", err)
			resp.FailedNodeIds = append(resp.FailedNodeIds, member.ID)
		}
	})
	slices.Sort(resp.GetFailedNodeIds())
	return resp
}

func (m *Manager) clearRollbackOf(ctx context.Context, member raftnode.Member) (uint32, error) {
	if member.ID == m.node.ID() {
		return m.ClearOwnRollback()
	}
	resp, err := m.peers.MemberClient(member).ClearFindings(ctx, &peerv1.ClearFindingsRequest{NodeId: member.ID})
	if connect.CodeOf(err) == connect.CodeUnimplemented { // an earlier version, which has no findings
		return 0, nil
	}
	return resp.GetCleared(), err
}

// ClearOwnRollback is like ClearRollback for this node only. It returns the number of findings.
func (m *Manager) ClearOwnRollback() (uint32, error) {
	cleared, err := m.node.Rollback().Clear()
	return uint32(cleared), err
}
