// Package certstore provides TLS connections whose certificate and CAs are reloaded from files.
//
// TLS verifies a certificate only during the handshake, but Raft connections and event streams last
// for months. A Store therefore remembers the verified chains of each connection, and closes the
// connection once none of them is valid (HF-13.8).
package certstore

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/sleep"
	"github.com/holdfast-dev/holdfast/server/internal/wallclock"
)

// Config names the PEM files of a Store.
type Config struct {
	// CertFile holds the node's certificate, followed by any intermediate CAs.
	CertFile, KeyFile string
	// CAFile holds the CAs that verify the remote side. If it is empty, no certificate is requested.
	CAFile string
	// Nodes identifies node certificates. It must be set if the Store is used for the peer port. The
	// Store's own certificate must then be one that it would accept from a peer.
	Nodes Identities
}

// Store holds one certificate and one CA bundle. It is safe for concurrent use.
type Store struct {
	// Clock, if it is set before the first use, keeps a step of the clock from reviving a certificate or closing connections.
	Clock *wallclock.Clock

	config  Config
	current atomic.Pointer[bundle]

	previous     contents // result of the previous poll; used only by Run
	rejected     contents // last files that failed to load; used only by Run
	reloadFailed atomic.Bool
	failures     atomic.Uint64

	revoked atomic.Pointer[map[Key]string] // see Revoke

	conns sync.Map // *trackedConn to its verified chains
}

// Open reads and validates the files. It starts no goroutine; see Run.
func Open(config Config) (*Store, error) {
	s := &Store{config: config, previous: config.read()}
	b, err := config.parse(s.previous)
	if err != nil {
		return nil, err
	}
	s.current.Store(b)
	return s, nil
}

// Run reloads the files and closes untrusted connections at the given interval, until ctx is done.
// Unlike file notifications, polling works however the files or the links to them are replaced.
func (s *Store) Run(ctx context.Context, interval time.Duration, log *slog.Logger) {
	for sleep.For(ctx, interval) {
		s.reload(log)
		if closed := s.closeUntrusted(s.Clock.Read().Unstepped); closed > 0 {
			log.Info("closed connections whose certificate has expired or whose CA was removed", "connections", closed)
		}
	}
}

// reload adopts changed files if they are valid and the previous poll saw the same contents. Without
// the second condition, `cat a b > ca.crt` could briefly remove a CA (HF-13.7).
func (s *Store) reload(log *slog.Logger) {
	files := s.config.read()
	if files != s.previous {
		s.previous = files
		return
	}
	if files == s.current.Load().source {
		s.reloadFailed.Store(false)
		return
	}
	// Rejected files are parsed again on every poll, because a certificate may not be valid yet.
	b, err := s.config.parse(files)
	if err != nil {
		if !s.reloadFailed.Swap(true) || files != s.rejected {
			s.rejected = files
			s.failures.Add(1)
			log.Error("failed to reload TLS files; keeping the previous certificate and CAs", "error", err)
		}
		return
	}
	s.current.Store(b)
	s.reloadFailed.Store(false)
	log.Info("reloaded TLS files", "file", s.config.CertFile, "expires", b.expiry, "cas", len(b.cas))
}

// Status describes the files that a Store is using.
type Status struct {
	// Expiry is the earliest expiry of the certificate and its intermediate CAs.
	Expiry time.Time
	// CAExpiry is the earliest expiry in the CA bundle, or zero if there is no bundle.
	CAExpiry time.Time
	// ReloadFailed reports that the files on disk were rejected.
	ReloadFailed bool
	// ReloadFailures counts the rejected changes.
	ReloadFailures uint64
}

// CoversHost reports whether the current certificate is valid for a host name or IP address.
func (s *Store) CoversHost(host string) bool {
	return s.current.Load().cert.Leaf.VerifyHostname(host) == nil
}

// CheckFiles reads the files now. It returns an error if a restart would reject them, and otherwise reports
// whether they differ from those in use.
func (s *Store) CheckFiles() (changed bool, err error) {
	files := s.config.read()
	if _, err := s.config.parse(files); err != nil {
		return false, err
	}
	return files != s.current.Load().source, nil
}

// Status returns the Store's current status.
func (s *Store) Status() Status {
	b := s.current.Load()
	return Status{b.expiry, earliestExpiry(b.cas), s.reloadFailed.Load(), s.failures.Load()}
}
