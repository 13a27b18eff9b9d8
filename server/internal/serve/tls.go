package serve

import (
	"cmp"
	"net"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/cluster/membership/nodekeys"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
	"github.com/holdfast-dev/holdfast/server/internal/security/certstore"
)

const defaultTLSReloadInterval = time.Second

// openTLS loads the certificates, if any, and reloads them until the node shuts down.
func (s *Server) openTLS() (err error) {
	if s.clientTLS, s.peerTLS, err = s.config.TLS.Open(); err != nil || s.clientTLS == nil {
		return err
	}
	interval := cmp.Or(s.config.TLS.ReloadInterval, defaultTLSReloadInterval)
	for _, store := range slices.Compact([]*certstore.Store{s.clientTLS, s.peerTLS}) {
		store.Clock = s.clock
		s.tasks.Go(func() { store.Run(s.background, interval, s.log) })
	}
	return nil
}

// openNodeKeys must precede the peer port, which would otherwise accept revoked certificates (HF-13.9).
func (s *Server) openNodeKeys(dir *datadir.Dir) (err error) {
	if s.peerTLS != nil {
		s.nodeKeys, err = nodekeys.Open(dir.Path(), s.peerTLS)
	}
	return err
}

// withTLS wraps the listener of the client or admin port in TLS, if that is configured.
func (s *Server) withTLS(l net.Listener) net.Listener {
	if s.clientTLS == nil {
		return l
	}
	return s.clientTLS.HTTPListener(l)
}

// scheme returns the prefix of URLs for the client and admin ports.
func (c Config) scheme() string {
	if c.TLS.Enabled() {
		return "https://"
	}
	return "http://"
}
