package peerport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"github.com/holdfast-dev/holdfast/server/internal/security/certstore"
)

const revokedRemedy = "give the node a certificate with a new key, or run `holdfast cluster readmit` with the removed member's name"

// keyOf returns the key that the remote side has presented in a successful TLS handshake.
func keyOf(conn net.Conn) certstore.Key {
	return certstore.KeyOf(conn.(tlsConn).Conn.(*tls.Conn).ConnectionState().PeerCertificates[0])
}

// checkRevoked returns an error, and the removed member, if the remote side has a revoked key (HF-13.9).
func (p *Port) checkRevoked(conn net.Conn) (member string, err error) {
	if p.tls == nil {
		return "", nil
	}
	member, revoked := p.tls.Revocation(keyOf(conn))
	if !revoked {
		return "", nil
	}
	return member, &HandshakeError{
		Addr: conn.RemoteAddr().String(), Code: codeSecurity,
		message: fmt.Sprintf("the certificate of %s was revoked with the removal of member %s; %s", conn.RemoteAddr(), member, revokedRemedy),
	}
}

// refuseRevoked rejects a dialer with a revoked key, whose hello must have no other effect.
func (p *Port) refuseRevoked(conn net.Conn, theirs hello) error {
	member, err := p.checkRevoked(conn)
	if err == nil {
		return nil
	}
	result := statusRevoked
	if theirs.node == member {
		result = statusRemoved
	}
	return errors.Join(err, p.hello(byte(result)).write(conn))
}

// WasRemoved reports whether a node of this cluster has refused this one as a removed member.
func (p *Port) WasRemoved() bool { return p.removed.Load() }

// KeyOf returns the key that a node presents on a new connection. The port must use TLS.
func (p *Port) KeyOf(ctx context.Context, node, address string) (certstore.Key, error) {
	conn, err := p.dial(ctx, kindHTTP, node, address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	return keyOf(conn), nil
}
