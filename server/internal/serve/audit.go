package serve

import (
	"crypto/ed25519"
	"fmt"
	"path/filepath"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/server/internal/journal/audit"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/rpc/guard"
)

// openAudit opens the audit log, unless it is disabled.
func (s *Server) openAudit(dir *datadir.Dir) error {
	settings := s.config.Audit
	if settings == nil || dir.ClusterID() == "" && !s.config.Bootstrap { // raftnode.Open rejects the latter
		return nil
	}
	if s.config.Bootstrap { // creates the cluster ID, which checkpoints contain
		if err := dir.Bootstrap(); err != nil {
			return err
		}
	}
	key, err := s.auditKey()
	if err != nil {
		return fmt.Errorf("audit key: %w", err)
	}
	if name, ok := dir.MayReplace(); ok && settings.Dir != "" { // the default directory has moved with the old node
		if err := audit.SetAside(settings.Dir, name); err != nil {
			return fmt.Errorf("move the replaced node's audit files aside: %w", err)
		}
	}
	var encrypted *audit.Encryption
	if keys := dir.Keyring(); keys != nil {
		encrypted = &audit.Encryption{
			Source: s.config.EncryptionKey, WrappingKey: func() string { return keys.Status().WrappingKey }, Plaintext: settings.Plaintext,
		}
	}
	log, err := audit.Open(audit.Config{
		Dir: settings.Directory(s.config.Dir), ClusterID: dir.ClusterID(), NodeID: dir.NodeID(), Key: key, Encryption: encrypted,
		AgesDir: filepath.Join(dir.Path(), datadir.AgesDir), Clock: s.clock,
		MaxBytes: settings.MaxSizeMiB << 20, MaxAge: settings.MaxAge, Logger: s.log, OnFatal: s.fail,
	})
	if err != nil {
		return err
	}
	s.audit.Store(log)
	s.metrics.Registry().MustRegister(log.Collectors()...)
	s.metrics.RegisterDisk("audit", settings.Directory(s.config.Dir))
	return nil
}

func (s *Server) auditKey() (ed25519.PrivateKey, error) {
	if path := s.config.Audit.KeyFile; path != "" {
		return audit.ReadPrivateKey(path)
	}
	return audit.EnsureKey(s.config.Dir)
}

// auditDenial records a denial that was made outside the lock table (HF-17.2).
func (s *Server) auditDenial(d guard.Denial) {
	if log := s.audit.Load(); log != nil {
		log.Deny(audit.Denial{
			Unauthenticated: d.Reason == v1.ErrorReason_ERROR_REASON_UNAUTHENTICATED,
			Principal:       d.Identity.Principal, Method: d.Method, Remote: d.RemoteAddr,
			Namespace: d.Namespace, Name: d.Name, Reason: d.Message,
		})
	}
}
