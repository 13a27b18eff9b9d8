package serve

import (
	"context"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/keyrotation"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// newRotator requires the Raft node to be open.
func (s *Server) newRotator() *keyrotation.Rotator {
	return keyrotation.New(keyrotation.Config{
		Node: s.node, Peers: s.peers, Key: s.config.EncryptionKey, Reencrypt: s.reencrypt, Logger: s.log,
		Barrier: func(ctx context.Context) error { return s.services.Barrier(ctx) }, // the services are created later
		RotateAudit: func(ctx context.Context) error {
			if log := s.audit.Load(); log != nil {
				return log.RotateKeys(ctx)
			}
			return nil
		},
		OnRotated: func() {
			if s.backups != nil {
				s.backups.KeysRotated()
			}
		},
	})
}

// reencrypt ends the use of old keys outside Raft. The node keeps its old data keys until it has succeeded, so
// a crash repeats it, and no wrapping key is reported as unused too early.
func (s *Server) reencrypt(ctx context.Context, primary encryption.KeyID) error {
	if s.history != nil {
		if err := s.history.Reencrypt(ctx, primary); err != nil {
			return err
		}
	}
	if log := s.audit.Load(); log != nil {
		return log.FinishRotation(ctx)
	}
	return nil
}
