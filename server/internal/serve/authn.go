package serve

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/rpc"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth/authn"
)

// openAuthenticator sets s.authenticator if clients must authenticate.
func (s *Server) openAuthenticator() (err error) {
	if !s.config.Authenticate {
		return nil
	}
	config := s.config.Auth.Authenticator()
	config.Tokens = tokenStore{s}
	config.KeyCache = keyCache(s.config.Dir)
	config.IsNodeCertificate = s.config.TLS.NodeIdentities().Match
	config.Logger = s.log
	config.AllowStale = rpc.WorksWithoutQuorum
	s.authenticator, err = authn.New(config)
	return err
}

// tokenStore implements authn.TokenStore without locking the table.
type tokenStore struct{ server *Server }

func (t tokenStore) Token(id string) (authn.StoredToken, bool) {
	token, ok := t.server.authState.Load().Tokens.Get(id)
	return authn.StoredToken{Name: token.Name, Hash: token.Hash, Expiry: time.UnixMilli(token.ExpiresAt)}, ok
}

func (t tokenStore) Sync(ctx context.Context) error {
	if err := t.server.waitingForCluster(); err != nil {
		return err
	}
	select {
	case <-t.server.openedSignal:
		return t.server.services.WaitLinearizable(ctx)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// keyCache implements authn.KeyCache in the data directory.
type keyCache string

func (dir keyCache) Load(name string) ([]byte, error) {
	return os.ReadFile(filepath.Join(string(dir), name))
}

func (dir keyCache) Store(name string, content []byte) error {
	return fsutil.WriteFileAtomic(string(dir), name, content)
}
