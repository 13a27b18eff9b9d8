package peerport

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
)

// Handshake format. The dialer sends a hello, and the acceptor replies with a status. IDs have a
// one-byte length prefix. After statusOK, the connection carries the protocol selected by kind.
//
//	request: magic(6) version(1) kind(1)   cluster(1+n) node(1+n) flags(1)
//	reply:   magic(6) version(1) status(1) cluster(1+n) node(1+n) flags(1)
const (
	magic      = "hfpeer"
	version    = 1
	maxIDBytes = 64 // limit for cluster and node IDs

	flagAuthenticates = 1 << 0
	flagStanding      = 1 << 1 // the first of Standing.bits
	flagMarked        = 1 << 5 // see hello.marked
)

// Kind selects the protocol of a connection.
type Kind byte

const (
	kindRaft     Kind = 1
	kindHTTP     Kind = 2
	kindAsk      Kind = 3 // see Streams.Ask; request: node(1+n), reply: 0 or 1
	kindProbe    Kind = 4 // see Port.Identify; ends with the handshake
	kindExchange Kind = 5 // see Streams.Exchange; request and reply: length(4) message
)

// status is the acceptor's decision on a handshake.
type status byte

const (
	statusOK             status = 0
	statusForeignCluster status = 1
	statusBadVersion     status = 2
	statusBadKind        status = 3
	statusNoCluster      status = 4
	statusAuthMismatch   status = 5
	statusTLSMismatch    status = 6
	statusProbed         status = 7
	statusRevoked        status = 8
	statusRemoved        status = 9 // revoked, and the dialer is the removed member itself
)

// hello is the handshake message in both directions.
type hello struct {
	version byte
	kind    byte // a Kind in requests, a status in replies
	cluster string
	node    string

	authenticates bool // see Config.AuthenticatesClients
	standing      Standing
	marked        bool // the build is later than commit 810b1277
}

func (h hello) write(w io.Writer) error {
	if len(h.cluster) > maxIDBytes || len(h.node) > maxIDBytes {
		return fmt.Errorf("cluster ID or node ID exceeds %d bytes", maxIDBytes)
	}
	b := make([]byte, 0, len(magic)+5+len(h.cluster)+len(h.node))
	b = append(b, magic...)
	b = append(b, h.version, h.kind)
	b = append(b, byte(len(h.cluster)))
	b = append(b, h.cluster...)
	b = append(b, byte(len(h.node)))
	b = append(b, h.node...)
	var flags byte
	if h.authenticates {
		flags |= flagAuthenticates
	}
	if h.marked {
		flags |= flagMarked
	}
	for i, set := range h.standing.bits() {
		if *set {
			flags |= flagStanding << i
		}
	}
	_, err := w.Write(append(b, flags))
	return err
}

// errNotPeer means that the remote side speaks a different protocol.
var errNotPeer = errors.New("not a holdfast peer connection")

// readHello is unbuffered, because the bytes after the hello belong to Raft or HTTP. All protocol
// versions must keep this layout, so that a version mismatch can be reported.
func readHello(r io.Reader) (hello, error) {
	var header [len(magic) + 2]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return hello{}, err
	}
	if string(header[:len(magic)]) != magic {
		return hello{}, errNotPeer
	}
	h := hello{version: header[len(magic)], kind: header[len(magic)+1]}
	var err error
	if h.cluster, err = readID(r); err != nil {
		return hello{}, err
	}
	if h.node, err = readID(r); err != nil {
		return hello{}, err
	}
	var flags [1]byte
	_, err = io.ReadFull(r, flags[:])
	h.authenticates, h.marked = flags[0]&flagAuthenticates != 0, flags[0]&flagMarked != 0
	for i, set := range h.standing.bits() {
		*set = flags[0]&(flagStanding<<i) != 0
	}
	return h, err
}

func readID(r io.Reader) (string, error) {
	var n [1]byte
	if _, err := io.ReadFull(r, n[:]); err != nil {
		return "", err
	}
	if n[0] > maxIDBytes {
		return "", errNotPeer
	}
	id := make([]byte, n[0])
	_, err := io.ReadFull(r, id)
	return string(id), err
}

// checkHello decides whether a node in the given cluster accepts a dialer. Both must be in the same
// cluster, except that a dialer without a cluster may use HTTP for discovery.
//
// A node without a cluster rejects dialers that have one, because the connection would stay open if
// it later joined a different cluster.
func checkHello(h hello, cluster string, authenticates bool) status {
	switch {
	case h.version != version:
		return statusBadVersion
	case Kind(h.kind) < kindRaft || Kind(h.kind) > kindExchange:
		return statusBadKind
	case h.cluster != "" && cluster != "" && h.cluster != cluster:
		return statusForeignCluster
	case Kind(h.kind) == kindProbe:
		return statusProbed
	case h.authenticates != authenticates:
		return statusAuthMismatch
	case h.cluster == "" && Kind(h.kind) != kindHTTP, h.cluster != "" && cluster == "":
		return statusNoCluster
	}
	return statusOK
}

// HandshakeError reports that a peer rejected the handshake or is not the expected node.
type HandshakeError struct {
	Addr    string
	Code    string // "foreign cluster", "version", "kind", "no cluster", "wrong node", "security"
	Ours    string // our cluster ID or version, or the expected node ID, depending on Code
	Theirs  string // the peer's counterpart to Ours
	Node    string // the peer's node ID
	peer    Peer
	status  status
	message string
}

func (e *HandshakeError) Error() string { return e.message }

// Foreign reports whether the peer belongs to another cluster, which Theirs names.
func (e *HandshakeError) Foreign() bool { return e.Code == codeForeign }

// Hint suggests a fix to the operator.
func (e *HandshakeError) Hint() string {
	switch e.Code {
	case codeForeign:
		return "check the address; a data directory cannot be reused in another cluster"
	case codeVersion:
		return "upgrade the older of the two nodes"
	case codeSecurity:
		return "use the same tls and auth settings on all nodes"
	case codeWrongNode:
		return "check the peer addresses; if a node's address has changed, start it at the new address"
	}
	return "retry after the node has joined its cluster"
}

const (
	codeForeign   = "foreign cluster"
	codeVersion   = "version"
	codeKind      = "kind"
	codeNoCluster = "no cluster"
	codeWrongNode = "wrong node"
	codeSecurity  = "security"
)

func newHandshakeError(addr string, ours, theirs hello) error {
	e := &HandshakeError{Addr: addr, Ours: ours.cluster, Theirs: theirs.cluster, Node: theirs.node, peer: theirs.peer(), status: status(theirs.kind)}
	peer := fmt.Sprintf("node %s at %s", theirs.node, addr)
	switch status(theirs.kind) {
	case statusForeignCluster:
		e.Code = codeForeign
		e.message = fmt.Sprintf("%s belongs to cluster %s, but this node belongs to cluster %s", peer, theirs.cluster, ours.cluster)
	case statusBadVersion:
		e.Code = codeVersion
		e.Ours, e.Theirs = fmt.Sprint(ours.version), fmt.Sprint(theirs.version)
		e.message = fmt.Sprintf("%s uses peer protocol version %d, but this node uses version %d",
			peer, theirs.version, ours.version)
	case statusAuthMismatch:
		e.Code, e.message = codeSecurity, describeAuthMismatch(peer, theirs)
	case statusTLSMismatch:
		e.Code, e.message = codeSecurity, fmt.Sprintf("handshake with %s: %v", addr, errPeerWithTLS)
	case statusRevoked, statusRemoved:
		e.Code = codeSecurity
		e.message = fmt.Sprintf("%s refuses this node's certificate, which was revoked with the removal of a member; %s", peer, revokedRemedy)
	case statusNoCluster:
		e.Code = codeNoCluster
		e.message = fmt.Sprintf("%s rejected the connection: both nodes must have joined a cluster", peer)
	default:
		e.Code = codeKind
		e.message = fmt.Sprintf("%s does not support connection kind %d", peer, ours.kind)
	}
	return e
}

func describeAuthMismatch(peer string, theirs hello) string {
	return fmt.Sprintf("auth.enabled is %t on %s, but %t on this node; it must be the same on all nodes",
		theirs.authenticates, peer, !theirs.authenticates)
}

// clientHandshake performs the dialer's side of the handshake. If node is not empty, the peer must
// have that ID.
func clientHandshake(conn net.Conn, node, addr string, ours hello, deadline time.Time) (hello, error) {
	if err := conn.SetDeadline(deadline); err != nil {
		return hello{}, err
	}
	if err := ours.write(conn); err != nil {
		return hello{}, fmt.Errorf("send handshake to %s: %w", addr, err)
	}
	theirs, err := readHello(conn)
	if errors.Is(err, errNotPeer) {
		return hello{}, fmt.Errorf("%s is not the peer port of a holdfast node: %w", addr, err)
	}
	if err != nil {
		return hello{}, fmt.Errorf("read handshake from %s: %w", addr, err)
	}
	if status(theirs.kind) != statusOK || Kind(ours.kind) == kindProbe {
		return hello{}, newHandshakeError(addr, ours, theirs)
	}
	if node != "" && theirs.node != node {
		return hello{}, &HandshakeError{Addr: addr, Code: codeWrongNode, Ours: node, Theirs: theirs.node, Node: theirs.node,
			message: fmt.Sprintf("found node %s at %s, expected node %s", theirs.node, addr, node)}
	}
	return theirs, conn.SetDeadline(time.Time{})
}

// looksLikeHTTP detects an HTTP client that connected to the peer port by mistake.
func looksLikeHTTP(prefix string) bool {
	for _, m := range []string{"GET ", "POST", "HEAD", "PUT ", "PRI ", "OPTI"} {
		if strings.HasPrefix(prefix, m) {
			return true
		}
	}
	return false
}
