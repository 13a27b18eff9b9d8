package redisproxy

import (
	"context"
	"errors"
	"time"
)

// credentialCheckInterval is how often the credential of an open connection is verified again.
const credentialCheckInterval = 10 * time.Second

// watchCredential closes the connections of a credential that has been revoked or has expired, so that their next
// command does not have to fail first. It returns when ctx is done. An expiry in the past is ignored.
func (s *Server) watchCredential(ctx context.Context, b *backend, expiry time.Time) {
	for {
		wait := credentialCheckInterval
		if left := time.Until(expiry); left > 0 { // only a hint, because the cluster's clock decides
			wait = min(wait, left)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
		s.mu.Lock()
		inUse := b.users > 0
		s.mu.Unlock()
		if !inUse {
			continue
		}
		attempt, cancel := context.WithTimeout(ctx, minAuthTimeout)
		if _, err := s.identify(attempt, b.client); errors.Is(err, errWrongPass) { // an outage closes nothing
			s.disconnect(b)
		}
		cancel()
	}
}

// disconnect closes the connections that use a rejected credential, each after its command in progress. Clients
// authenticate only when they connect, so they would otherwise never present a new one.
func (s *Server) disconnect(b *backend) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for e := b.tenant.conns.Front(); e != nil; e = e.Next() {
		if c := e.Value.(*conn); c.backend == b {
			c.finish()
		}
	}
}
