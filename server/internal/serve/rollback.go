package serve

import (
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/membership"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/rollback"
)

// formerPeersWait covers several attempts of a cluster to reach a member, which it makes every 50ms.
const formerPeersWait = 200 * time.Millisecond

// evidenceSources implements raftnode.Config.Evidence.
func (s *Server) evidenceSources() rollback.Sources {
	sources := rollback.Sources{Join: s.config.Join, Resolve: membership.Resolver(s.config.lookupHost)}
	if url := s.config.Backup.URL; url != "" { // the node asks the store before its first election (HF-10.11)
		sources.Witnesses = []rollback.Witness{backup.Witness(url, s.config.OpenBucket)}
	}
	if s.config.BootstrapWait > 0 {
		sources.Listen = formerPeersWait
	}
	return sources
}
