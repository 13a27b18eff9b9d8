package serve

import (
	"cmp"
	"math"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/autopilot"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/backup"
	"github.com/holdfast-dev/holdfast/server/internal/cluster/doctor"
	"github.com/holdfast-dev/holdfast/server/internal/journal/audit"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// newDoctor requires the Raft node to be open.
func (s *Server) newDoctor(dir *datadir.Dir) *doctor.Doctor {
	config := doctor.Config{
		Node: s.node, Port: s.port, Peers: s.peers,
		Cluster: func() doctor.Cluster { return s.services },
		Backups: func() *backup.Scheduler { return s.backups },
		Dir:     s.config.Dir, StatDisk: s.config.statDisk, AuditError: func() error { return nil },
		MemoryInUse: s.config.MemoryInUse, ExpectedVoters: s.config.expectedVoters(dir),
		Authenticates: s.config.Authenticate, Sharded: s.config.Sharding.Name != "",
		ClientURL: s.clientURL, ClientTLS: s.clientTLS, PeerTLS: s.peerTLS, Key: s.config.EncryptionKey, CheckFiles: s.checkFiles,
	}
	if s.config.MemoryLimit < math.MaxInt64 { // the Go runtime's value for no limit
		config.MemoryLimit = s.config.MemoryLimit
	}
	if log := s.audit.Load(); log != nil {
		config.AuditDir, config.AuditError = s.config.Audit.Dir, log.Err
	}
	return doctor.New(config)
}

// expectedVoters does not depend on the membership, which a recovery resets (HF-26.10).
func (c Config) expectedVoters(dir *datadir.Dir) int {
	switch {
	case datadir.KindOf(dir.NodeID()) != datadir.Regular:
		return 0
	case len(c.Join) == 0 && !dir.WasReplicated():
		return max(c.Autopilot.MinVoters, 1)
	}
	return cmp.Or(c.Autopilot.MinVoters, max(autopilot.DefaultMinVoters, c.BootstrapExpect))
}

// checkFiles implements doctor.Config.CheckFiles.
func (s *Server) checkFiles() []error {
	results := []error{s.config.Auth.CheckFiles(), s.config.Sharding.CheckFiles()}
	if settings := s.config.Audit; settings != nil && settings.KeyFile != "" {
		_, err := audit.ReadPrivateKey(settings.KeyFile)
		results = append(results, err)
	}
	return results
}
