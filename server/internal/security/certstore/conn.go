package certstore

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"sync/atomic"
	"time"
)

// peerProtocol is the ALPN name of the peer port. It makes a node that dials another node's client
// port by mistake fail during the handshake.
const peerProtocol = "holdfast-peer"

// HTTPListener returns a listener for HTTP/1.1 and HTTP/2 over TLS. A client certificate is optional,
// but one that is presented must be valid. The caller performs the handshake and limits its time.
func (s *Store) HTTPListener(l net.Listener) net.Listener { return httpListener{l, s} }

type httpListener struct {
	net.Listener
	store *Store
}

func (l httpListener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	conn, b := &trackedConn{Conn: raw, store: l.store}, l.store.current.Load()
	config := b.tlsConfig("h2", "http/1.1")
	config.Time = l.store.latestDate
	if len(b.cas) > 0 {
		config.ClientAuth, config.ClientCAs = tls.VerifyClientCertIfGiven, b.pool
	}
	config.VerifyConnection = func(state tls.ConnectionState) error {
		conn.track(state.VerifiedChains)
		return nil
	}
	return tls.Server(conn, config), nil
}

// PeerServer returns the accepting side of a connection between nodes. Its handshake fails unless
// the remote side has a node certificate.
func (s *Store) PeerServer(raw net.Conn) *tls.Conn { return tls.Server(s.peerConn(raw)) }

// PeerClient is like PeerServer for the dialing side.
func (s *Store) PeerClient(raw net.Conn) *tls.Conn { return tls.Client(s.peerConn(raw)) }

func (s *Store) peerConn(raw net.Conn) (net.Conn, *tls.Config) {
	conn, b := &trackedConn{Conn: raw, store: s}, s.current.Load()
	config := b.tlsConfig(peerProtocol)
	// VerifyConnection replaces the default verification in both directions. A peer is identified by
	// its node identity and not by the dialed host, which may be any IP address behind a DNS name.
	config.ClientAuth, config.InsecureSkipVerify = tls.RequireAnyClientCert, true
	config.VerifyConnection = func(state tls.ConnectionState) error {
		chains, err := s.config.Nodes.verify(state.PeerCertificates, b.pool, s.latestDate())
		if err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: err}
		}
		conn.track(chains)
		return nil
	}
	return conn, config
}

func (s *Store) latestDate() time.Time { return s.Clock.Read().Latest() }

func (b *bundle) tlsConfig(protocols ...string) *tls.Config {
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		Certificates: []tls.Certificate{b.cert},
		NextProtos:   protocols,
		// Without resumption, every connection is verified against the current CAs.
		SessionTicketsDisabled: true,
		// Small records would cost system calls, and a partial message is of no use to the receiver.
		DynamicRecordSizingDisabled: true,
	}
}

// trackedConn is the transport below a tls.Conn. It is in Store.conns from the verification of the
// remote certificate until it is closed.
type trackedConn struct {
	net.Conn
	store  *Store
	closed atomic.Bool
}

func (c *trackedConn) track(chains [][]*x509.Certificate) {
	if len(chains) == 0 {
		return
	}
	c.store.conns.Store(c, chains)
	if c.closed.Load() { // closed during the handshake
		c.store.conns.Delete(c)
	}
}

// NetConn lets admission control find its own wrapper below this one.
func (c *trackedConn) NetConn() net.Conn { return c.Conn }

func (c *trackedConn) Close() error {
	c.closed.Store(true)
	c.store.conns.Delete(c)
	return c.Conn.Close()
}

// closeUntrusted closes the connections that have no valid chain, and returns their number. It runs
// on every poll, so it also catches handshakes that began before a reload and finished after it.
func (s *Store) closeUntrusted(now time.Time) (closed int) {
	b := s.current.Load()
	for conn, chains := range s.conns.Range {
		if !b.trusts(chains.([][]*x509.Certificate), now) {
			_ = conn.(*trackedConn).Close()
			closed++
		}
	}
	return closed
}
