package serve

import (
	"context"
	"fmt"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/membership"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/rollback"
)

// formerPeersWait covers several attempts of a cluster to reach a member, which it makes every 50ms.
const formerPeersWait = 200 * time.Millisecond

// evidenceSources implements raftnode.Config.Evidence. It must be called before the node applies an entry.
func (s *Server) evidenceSources() rollback.Sources {
	sources := rollback.Sources{Join: s.config.Join, Resolve: membership.Resolver(s.config.lookupHost)}
	if url := s.config.Backup.URL; url != "" { // the node asks the store before its first election (HF-10.11)
		sources.Witnesses = []rollback.Witness{backup.Witness(url, s.config.OpenBucket)}
	}
	if log := s.audit.Load(); log != nil && s.config.Audit.Dir != "" { // the default directory is reverted with the data
		sources.Witnesses = append(sources.Witnesses, auditWitness(log.Index()))
	}
	if s.config.BootstrapWait > 0 {
		sources.Listen = formerPeersWait
	}
	return sources
}

// auditWitness compares the Raft log with the index of the audit log's last checkpoint. An entry is durable before
// it is applied, so no crash puts the checkpoint ahead. The checkpoint is of this epoch, because the audit log
// accepts only those of its own node, and a node has a new ID after a restore, a recovery or a wipe.
func auditWitness(index uint64) rollback.Witness {
	return rollback.Witness{Name: "the audit log", Ask: func(_ context.Context, self rollback.Self) (rollback.Evidence, error) {
		if index <= self.LastIndex {
			return rollback.Evidence{}, nil
		}
		// Findings store this text, and rollback.Applied compares it.
		detail := fmt.Sprintf("its last checkpoint shows that this node had applied index %d", index)
		return rollback.Evidence{Source: "audit log", Kind: rollback.Applied, Index: index, Detail: detail}, nil
	}}
}
