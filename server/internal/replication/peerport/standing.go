package peerport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"

	"github.com/holdfast-dev/holdfast/server/internal/security/certstore"
)

// Standing is what a node says about itself in every handshake, even in one that is rejected. When two
// incarnations of a cluster meet, it decides which of them stops (HF-23.6).
type Standing struct {
	// Empty is set until the node is a member of a cluster.
	Empty bool
	// Waiting is set on a restored or recovered node that has never served.
	Waiting bool
	// Provisional is set if the node's incarnation must not displace a quorum.
	Provisional bool
	// Quorum is set on a leader that serves clients. A follower may still believe in a leader that has just
	// been stopped for a recovery.
	Quorum bool
}

// bits returns the fields in their order in the handshake's flags.
func (s *Standing) bits() [4]*bool {
	return [...]*bool{&s.Empty, &s.Waiting, &s.Provisional, &s.Quorum}
}

// Peer is one end of a handshake.
type Peer struct {
	Node    string
	Cluster string // see Config.ClusterID
	Standing
}

func (h hello) peer() Peer { return Peer{Node: h.node, Cluster: h.cluster, Standing: h.standing} }

// Encounter is a handshake with a node of another cluster or incarnation. Both nodes see the same two Peers.
type Encounter struct {
	Self, Other Peer
	// Dialed is set if this node dialed Addr. Otherwise Addr is the host from which the other node dialed.
	Dialed bool
	Addr   string
	// Raft is set if the dialer expected a member of its Raft configuration.
	Raft bool
}

// ErrNoListener means that no process is reachable at a probed address.
var ErrNoListener = errors.New("not reachable")

// Prober asks the node at a peer address for its identity and standing.
type Prober interface {
	Identify(ctx context.Context, address string) (Peer, error)
}

// NewProber returns a Prober for a process that is not a node. tls is nil for plaintext.
func NewProber(tls *certstore.Store) Prober {
	p := &Port{
		network: SystemNetwork{}, timeout: defaultHandshakeTimeout, tls: tls,
		wrap: func(c net.Conn) net.Conn { return c }, standing: func() Standing { return Standing{Empty: true} },
	}
	p.SetClusterID("")
	return p
}

// Identify implements Prober. An error other than ErrNoListener means that something accepted the connection
// but did not identify itself, such as a frozen node or one with other TLS settings.
func (p *Port) Identify(ctx context.Context, address string) (Peer, error) {
	conn, err := p.dial(ctx, kindProbe, "", address)
	if err == nil {
		return Peer{}, errors.Join(errors.New("unexpected response to a probe"), conn.Close())
	}
	if reply, ok := errors.AsType[*HandshakeError](err); ok && reply.Node != "" {
		return reply.peer, nil
	}
	// A proxy accepts a connection before it finds that there is no node behind it.
	if _, ok := errors.AsType[connectError](err); ok || errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
		return Peer{}, fmt.Errorf("%w: %w", ErrNoListener, err)
	}
	if errors.Is(err, net.ErrClosed) || errors.Is(err, os.ErrDeadlineExceeded) {
		return Peer{}, errors.New("no response to the handshake")
	}
	return Peer{}, err
}

// connectError is a failure to dial that precedes the handshake.
type connectError struct{ error }

func (e connectError) Unwrap() error { return e.error }
