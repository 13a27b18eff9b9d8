package serve

import (
	"context"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/keyrotation"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// newRotator requires the Raft node to be open.
func (s *Server) newRotator() *keyrotation.Rotator {
	return keyrotation.New(keyrotation.Config{
		Node: s.node, Peers: s.peers, Key: s.config.EncryptionKey, Reencrypt: s.reencryptHistory, Logger: s.log,
		Barrier: func(ctx context.Context) error { return s.services.Barrier(ctx) }, // the services are created later
		OnRotated: func() {
			if s.backups != nil {
				s.backups.KeysRotated()
			}
		},
	})
}

func (s *Server) reencryptHistory(ctx context.Context, primary encryption.KeyID) error {
	if s.history == nil {
		return nil
	}
	return s.history.Reencrypt(ctx, primary)
}
