package peerport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"
)

// tlsRecordPrefix starts every TLS ClientHello.
const tlsRecordPrefix = "\x16\x03"

var (
	errPeerWithoutTLS = errors.New("the other node does not use TLS, but this node does; configure TLS on all nodes")
	errPeerWithTLS    = errors.New("the other node uses TLS, but this node does not; configure TLS on all nodes")
)

// Probe opens a new connection to a node and closes it. rejected reports that the error is due to a certificate
// or a security setting on either side.
func (p *Port) Probe(ctx context.Context, node, address string) (rejected bool, err error) {
	conn, err := p.dial(ctx, kindHTTP, node, address)
	if err == nil {
		_ = conn.Close()
		return false, nil
	}
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	alert, isOpError := errors.AsType[*net.OpError](err)
	refusal, isRefusal := errors.AsType[*HandshakeError](err)
	return untrusted || isOpError && alert.Op == "remote error" || isRefusal && refusal.Code == codeSecurity || errors.Is(err, errPeerWithoutTLS), err
}

// acceptTLS authenticates the dialer if the port uses TLS. Otherwise it returns raw.
func (p *Port) acceptTLS(raw net.Conn) (net.Conn, error) {
	if p.tls == nil {
		return raw, nil
	}
	conn, err := handshakeTLS(p.tls.PeerServer(raw), time.Now().Add(p.timeout))
	if errors.Is(err, errPeerWithoutTLS) {
		writeTLSMismatch(raw)
	}
	return conn, err
}

// dialTLS authenticates the acceptor if the port uses TLS. Otherwise it returns raw.
func (p *Port) dialTLS(raw net.Conn, deadline time.Time) (net.Conn, error) {
	if p.tls == nil {
		return raw, nil
	}
	return handshakeTLS(p.tls.PeerClient(raw), deadline)
}

// handshakeTLS returns a connection that the caller must close, even with an error.
func handshakeTLS(conn *tls.Conn, deadline time.Time) (net.Conn, error) {
	err := conn.SetDeadline(deadline)
	if err == nil {
		err = conn.Handshake()
	}
	if record, ok := errors.AsType[tls.RecordHeaderError](err); ok && strings.HasPrefix(magic, string(record.RecordHeader[:])) {
		err = errPeerWithoutTLS
	}
	if err != nil {
		err = fmt.Errorf("TLS handshake with %s: %w", conn.RemoteAddr(), err)
	}
	return tlsConn{conn, conn.NetConn()}, err
}

// writeTLSMismatch tells an unauthenticated dialer that only one side uses TLS. It reveals no IDs.
func writeTLSMismatch(raw net.Conn) {
	_ = hello{version: version, kind: byte(statusTLSMismatch)}.write(raw) // the connection is rejected either way
}

// tlsConn closes without a close_notify alert. Sending one to a frozen peer could block Raft for
// five seconds, and Raft and HTTP/2 detect truncation by their own framing.
type tlsConn struct {
	net.Conn
	transport net.Conn
}

func (c tlsConn) Close() error { return c.transport.Close() }
