package serve

import (
	"context"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/age"
	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/rpc"
	"github.com/holdfast-dev/holdfast/server/internal/security/auth/authn"
)

// openAuthenticator sets s.authenticator if clients must authenticate.
func (s *Server) openAuthenticator() (err error) {
	if !s.config.Authenticate {
		return nil
	}
	config := s.config.Auth.Authenticator()
	path := filepath.Join(s.config.Dir, datadir.AgesDir, "api-tokens")
	if info, err := os.Stat(path); err == nil { // It is saved every minute.
		s.lastRan = info.ModTime()
	}
	tokens := tokenStore{s, age.OpenSet(path, s.log)}
	s.tasks.Go(func() { tokens.observe(s.background) })
	config.Tokens, config.Clock = tokens, s.clock
	config.KeyCache = keyCache(s.config.Dir)
	config.IsNodeCertificate = s.config.TLS.NodeIdentities().Match
	config.Logger = s.log
	config.AllowStale = rpc.WorksWithoutQuorum
	s.authenticator, err = authn.New(config)
	return err
}

// tokenStore implements authn.TokenStore without locking the table.
type tokenStore struct {
	server *Server
	ages   *age.Set // by token ID
}

// observe dates each new token, until ctx is done.
func (t tokenStore) observe(ctx context.Context) {
	defer t.ages.Close()
	var observed *catalog.TokenSet
	for {
		state, changed := t.server.authState.Watch()
		if state.Tokens != observed {
			observed = state.Tokens
			tokens, _ := observed.List("", math.MaxInt32)
			ids := make([]string, len(tokens))
			for i, token := range tokens {
				ids[i] = token.ID
			}
			t.ages.Observe(ids)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

func (t tokenStore) Token(id string) (authn.StoredToken, bool) {
	token, ok := t.server.authState.Load().Tokens.Get(id)
	return authn.StoredToken{
		Name: token.Name, Hash: token.Hash, Created: time.UnixMilli(token.CreatedAt), Expiry: time.UnixMilli(token.ExpiresAt), Age: t.ages.Age(id),
	}, ok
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
