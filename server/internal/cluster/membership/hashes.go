package membership

import (
	"context"
	"fmt"
	"time"

	peerv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/peer/v1"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

const hashCheckInterval = 5 * time.Second

// fetchHashes returns another member's state hashes (HF-10.5).
func (m *Manager) fetchHashes(ctx context.Context, member raftnode.Member) ([]raftnode.Checkpoint, error) {
	resp, err := m.peers.MemberClient(member).StateHash(ctx,
		&peerv1.StateHashRequest{Checkpoints: encodeCheckpoints(m.node.StateHashes())})
	if err != nil {
		return nil, err
	}
	if other := resp.GetNodeId(); other != "" && other != member.ID { // do not count one node's hashes twice
		return nil, fmt.Errorf("found node %s at the address of node %s", other, member.ID)
	}
	return decodeCheckpoints(resp.GetCheckpoints()), nil
}

// ExchangeHashes takes another member's recent state hashes and returns this node's (HF-10.5).
func (m *Manager) ExchangeHashes(theirs []*peerv1.Checkpoint) []*peerv1.Checkpoint {
	return encodeCheckpoints(m.node.ExchangeHashes(decodeCheckpoints(theirs)))
}

func decodeCheckpoints(checkpoints []*peerv1.Checkpoint) []raftnode.Checkpoint {
	out := make([]raftnode.Checkpoint, len(checkpoints))
	for i, p := range checkpoints {
		out[i] = raftnode.Checkpoint{Index: p.GetIndex(), Hash: p.GetHash()}
	}
	return out
}

func encodeCheckpoints(checkpoints []raftnode.Checkpoint) []*peerv1.Checkpoint {
	out := make([]*peerv1.Checkpoint, len(checkpoints))
	for i, p := range checkpoints {
		out[i] = &peerv1.Checkpoint{Index: p.Index, Hash: p.Hash}
	}
	return out
}
