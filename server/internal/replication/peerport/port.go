// Package peerport multiplexes Raft and the HTTP peer service on one TCP port. Each connection
// starts with a handshake that selects the protocol and exchanges cluster and node IDs.
//
// That handshake only detects misconfiguration. Peers are authenticated by mutual TLS, which, if it
// is configured, completes before any byte of the handshake is sent or parsed (HF-13.5).
package peerport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/security/certstore"
)

const (
	defaultHandshakeTimeout = 2 * time.Second
	// maxHandshakes limits concurrent inbound handshakes.
	maxHandshakes = 256
	// acceptBackoff is the delay after a failed accept, usually for lack of file descriptors.
	acceptBackoff = 10 * time.Millisecond
	warnInterval  = 10 * time.Second
)

// Network opens listeners and connections. Tests use package memnet to run in virtual time.
type Network interface {
	Listen(network, address string) (net.Listener, error)
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
}

// SystemNetwork is the Network of the operating system.
type SystemNetwork struct{}

func (SystemNetwork) Listen(network, address string) (net.Listener, error) {
	return net.Listen(network, address)
}

func (SystemNetwork) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, network, address)
}

// Config configures a Port.
type Config struct {
	// Listen is the host:port to bind. Port 0 selects a free port.
	Listen string
	// Advertise is the host:port that other nodes dial (default: the bound address).
	Advertise string
	// NodeID is required. ClusterID is empty until the node joins a cluster. After a recovery it
	// includes the epoch, so that each incarnation counts as a separate cluster.
	NodeID    string
	ClusterID string
	// TLS authenticates and encrypts all connections (default: plaintext).
	TLS *certstore.Store
	// AuthenticatesClients must be the same on both ends of a connection. Otherwise clients could
	// bypass authentication by having an open node forward their requests (HF-13.6).
	AuthenticatesClients bool
	// DisableCompression sends Raft traffic uncompressed. The port still accepts compressed traffic.
	DisableCompression bool
	// HandshakeTimeout limits connection setup (default: 2s).
	HandshakeTimeout time.Duration
	// WrapConn, if set, wraps every accepted and dialed connection, below TLS.
	WrapConn func(net.Conn) net.Conn
	// Standing, if set, is called for every handshake. It must not block.
	Standing func() Standing
	// OnForeign, if set, is called after a handshake, in either direction, with a node of another cluster.
	OnForeign func(Encounter)
	// Network defaults to SystemNetwork.
	Network Network
	// Logger defaults to slog.Default().
	Logger *slog.Logger
}

// Port is one listening peer port. It is safe for concurrent use.
type Port struct {
	network     Network
	listener    net.Listener
	wrap        func(net.Conn) net.Conn
	advertise   string
	node        string
	cluster     atomic.Pointer[string]
	timeout     time.Duration
	log         *slog.Logger
	lastWarning atomic.Pointer[time.Time] // see rejectionLogLevel

	tls           *certstore.Store // nil for plaintext
	authenticates bool
	uncompressed  bool
	standing      func() Standing
	onForeign     func(Encounter)

	raft       *listener
	http       *listener
	askHandler atomic.Pointer[func(node string) bool] // see Streams.Answer

	exchangeHandler atomic.Pointer[func(request []byte) []byte] // see Streams.OnExchange

	addresses   sync.Map    // node ID to address; see SetAddress
	contactedBy chan string // see ContactedBy
	// selfDials counts inbound handshakes that carry this node's own ID; see HasCloneAt.
	selfDials atomic.Uint64

	v0      v0Peers
	removed atomic.Bool // see WasRemoved

	handshakes chan struct{}
	pending    pendingConns
	closed     chan struct{}
	closeOnce  sync.Once
	running    sync.WaitGroup
}

// ListenError reports a failure to bind the peer port.
type ListenError struct {
	Addr  string
	InUse bool // Err is EADDRINUSE
	Err   error
}

func (e *ListenError) Error() string {
	if e.InUse {
		return fmt.Sprintf("peer port %s is already in use", e.Addr)
	}
	return fmt.Sprintf("cannot listen on peer port %s: %v", e.Addr, e.Err)
}

// Hint suggests a fix to the operator.
func (e *ListenError) Hint() string {
	if e.InUse {
		return "stop the other process (is this node running already?) or choose another port"
	}
	return "check the address"
}

func (e *ListenError) Unwrap() error { return e.Err }

// Listen binds the port and starts accepting connections.
func Listen(cfg Config) (*Port, error) {
	if cfg.NodeID == "" || len(cfg.NodeID) > maxIDBytes || len(cfg.ClusterID) > maxIDBytes {
		return nil, fmt.Errorf("peer port: invalid node ID %q or cluster ID %q", cfg.NodeID, cfg.ClusterID)
	}
	if cfg.Network == nil {
		cfg.Network = SystemNetwork{}
	}
	l, err := cfg.Network.Listen("tcp", cfg.Listen)
	if err != nil {
		return nil, &ListenError{Addr: cfg.Listen, InUse: errors.Is(err, syscall.EADDRINUSE), Err: err}
	}
	p := &Port{
		network:     cfg.Network,
		listener:    l,
		wrap:        cfg.WrapConn,
		advertise:   cmp.Or(cfg.Advertise, l.Addr().String()),
		node:        cfg.NodeID,
		timeout:     cmp.Or(cfg.HandshakeTimeout, defaultHandshakeTimeout),
		log:         cmp.Or(cfg.Logger, slog.Default()),
		handshakes:  make(chan struct{}, maxHandshakes),
		contactedBy: make(chan string, 1),
		closed:      make(chan struct{}),

		tls:           cfg.TLS,
		authenticates: cfg.AuthenticatesClients,
		uncompressed:  cfg.DisableCompression,
		standing:      cfg.Standing,
		onForeign:     cfg.OnForeign,
	}
	if p.wrap == nil {
		p.wrap = func(c net.Conn) net.Conn { return c }
	}
	if p.standing == nil {
		p.standing = func() Standing { return Standing{} }
	}
	p.SetClusterID(cfg.ClusterID)
	p.raft = newListener(addr(p.advertise))
	p.http = newListener(addr(p.advertise))
	p.running.Go(p.acceptLoop)
	return p, nil
}

// ClusterID returns the node's cluster ID, or "" if it has not joined a cluster.
func (p *Port) ClusterID() string { return *p.cluster.Load() }

// SetClusterID sets the cluster ID for subsequent handshakes.
func (p *Port) SetClusterID(id string) { p.cluster.Store(&id) }

// ContactedBy receives a cluster's ID if one of its members dials this node while it has no
// cluster.
func (p *Port) ContactedBy() <-chan string { return p.contactedBy }

// HasCloneAt reports whether another process with this node's ID is listening at address. It
// returns false if the address routes back to this port.
func (p *Port) HasCloneAt(ctx context.Context, address string) bool {
	before := p.selfDials.Load()
	conn, err := p.dial(ctx, kindHTTP, p.node, address)
	if err != nil {
		return false
	}
	_ = conn.Close()
	return p.selfDials.Load() == before
}

// Addr returns the advertised address.
func (p *Port) Addr() string { return p.advertise }

// SetAddress overrides a node's address. Streams then dials it instead of the address in the Raft
// configuration.
func (p *Port) SetAddress(node, address string) { p.addresses.Store(node, address) }

// AddressOf returns the address set by SetAddress, or fallback if there is none.
func (p *Port) AddressOf(node, fallback string) string {
	if address, ok := p.addresses.Load(node); ok {
		return address.(string)
	}
	return fallback
}

const placeholderSuffix = ".invalid:0"

// Placeholder returns a unique address for a node whose real address is unknown. Dialing it fails.
func Placeholder(node string) string { return node + placeholderSuffix }

// IsPlaceholder reports whether address came from Placeholder.
func IsPlaceholder(address string) bool { return strings.HasSuffix(address, placeholderSuffix) }

// ListenAddr returns the bound address.
func (p *Port) ListenAddr() net.Addr { return p.listener.Addr() }

// HTTP returns the listener for the peer service, which uses HTTP/2 with prior knowledge.
func (p *Port) HTTP() net.Listener { return p.http }

// Raft returns the listener and dialer for Raft connections.
func (p *Port) Raft() *Streams { return &Streams{port: p, listener: p.raft} }

// DialContext connects to another node's peer service. Use it as http.Transport.DialContext.
func (p *Port) DialContext(ctx context.Context, _, address string) (net.Conn, error) {
	return p.dial(ctx, kindHTTP, "", address)
}

// Close closes the port and every connection accepted through it, and waits for its goroutines.
func (p *Port) Close() error {
	p.closeOnce.Do(func() {
		close(p.closed)
		_ = p.listener.Close()
		_ = p.raft.Close()
		_ = p.http.Close()
	})
	p.running.Wait()
	return nil
}

func (p *Port) acceptLoop() {
	for {
		conn, err := p.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			p.log.Warn("failed to accept peer connection", "error", err)
			select {
			case <-time.After(acceptBackoff):
				continue
			case <-p.closed:
				return
			}
		}
		if len(p.handshakes) == maxHandshakes {
			p.pending.evict()
		}
		select {
		case p.handshakes <- struct{}{}:
		case <-p.closed:
			_ = conn.Close()
			return
		}
		conn = p.wrap(conn)
		p.pending.add(conn)
		p.running.Go(func() {
			defer func() { <-p.handshakes }()
			p.handleConn(conn)
		})
	}
}

// handleConn performs the handshake and dispatches the connection by its Kind.
func (p *Port) handleConn(raw net.Conn) {
	stop := closeOn(p.closed, raw)
	var theirs hello
	conn, err := p.acceptTLS(raw)
	if err == nil {
		theirs, err = p.serverHandshake(conn)
	}
	p.pending.remove(raw)
	if !stop() || err != nil {
		_ = conn.Close()
		if err != nil && !errors.Is(err, io.EOF) {
			p.log.Log(context.Background(), p.rejectionLogLevel(), "rejected peer connection", "remote", conn.RemoteAddr().String(), "error", err)
		}
		return
	}
	//exhaustive:enforce
	switch Kind(theirs.kind) { // checkHello has rejected unknown kinds
	case kindRaft:
		p.raft.deliver(p.compress(conn), theirs.node)
	case kindAsk:
		p.serveAsk(conn)
	case kindExchange:
		p.serveExchange(conn)
	case kindHTTP:
		p.http.deliver(conn, theirs.node)
	case kindProbe:
		_ = conn.Close()
	}
}

// rejectionLogLevel allows one warning per warnInterval, so that remote hosts cannot flood the log.
func (p *Port) rejectionLogLevel() slog.Level {
	now, last := time.Now(), p.lastWarning.Load()
	if (last == nil || now.Sub(*last) >= warnInterval) && p.lastWarning.CompareAndSwap(last, &now) {
		return slog.LevelWarn
	}
	return slog.LevelDebug
}

func (p *Port) serverHandshake(conn net.Conn) (hello, error) {
	if err := conn.SetDeadline(time.Now().Add(p.timeout)); err != nil {
		return hello{}, err
	}
	var prefix prefixRecorder
	theirs, err := readHello(io.TeeReader(conn, &prefix))
	if strings.HasPrefix(string(prefix), tlsRecordPrefix) {
		writeTLSMismatch(conn)
		return hello{}, errPeerWithTLS
	}
	if errors.Is(err, errNotPeer) && looksLikeHTTP(string(prefix)) {
		_, _ = io.WriteString(conn, "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Type: text/plain\r\n\r\n"+
			"this is the peer port of a holdfast node; clients use the client port\n")
	}
	if err != nil {
		return hello{}, err
	}
	if err := p.refuseRevoked(conn, theirs); err != nil {
		return hello{}, err
	}
	if p.ClusterID() == "" && theirs.cluster != "" {
		select {
		case p.contactedBy <- theirs.cluster:
		default:
		}
	}
	if theirs.node == p.node && Kind(theirs.kind) == kindHTTP {
		p.selfDials.Add(1)
	}
	result := checkHello(theirs, p.ClusterID(), p.authenticates)
	if result == statusOK && p.v0.includes(theirs) {
		return hello{}, p.refuseV0(conn, theirs)
	}
	reply := p.hello(byte(result))
	err = reply.write(conn)
	if result == statusForeignCluster && p.onForeign != nil {
		host, _, _ := net.SplitHostPort(conn.RemoteAddr().String())
		p.onForeign(Encounter{Self: reply.peer(), Other: theirs.peer(), Addr: host, Raft: Kind(theirs.kind) == kindRaft})
	}
	if err != nil {
		return hello{}, err
	}
	if result == statusAuthMismatch {
		return hello{}, errors.New(describeAuthMismatch(fmt.Sprintf("node %q", theirs.node), theirs))
	}
	if result != statusOK && Kind(theirs.kind) != kindProbe {
		return hello{}, fmt.Errorf("handshake from node %q (cluster %q, version %d, kind %d) failed with status %d",
			theirs.node, theirs.cluster, theirs.version, theirs.kind, result)
	}
	return theirs, conn.SetDeadline(time.Time{})
}

func (p *Port) hello(kind byte) hello {
	return hello{version: version, kind: kind, cluster: p.ClusterID(), node: p.node, authenticates: p.authenticates, standing: p.standing(), marked: true}
}

// dial connects and performs the handshake. If node is not empty, the peer must have that ID.
func (p *Port) dial(ctx context.Context, kind Kind, node, address string) (net.Conn, error) {
	if IsPlaceholder(address) { // Raft redials every 50 ms, which would flood DNS
		return nil, errors.New("another node has taken over the member's address")
	}
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	conn, err := p.network.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, connectError{err}
	}
	conn = p.wrap(conn)
	ours := p.hello(byte(kind))
	deadline, _ := ctx.Deadline()
	stop := closeOn(ctx.Done(), conn)
	if conn, err = p.dialTLS(conn, deadline); err == nil {
		_, err = p.checkRevoked(conn)
	}
	if err == nil {
		var theirs hello
		if theirs, err = clientHandshake(conn, node, address, ours, deadline); err == nil {
			err = p.checkNotV0(ctx, address, theirs)
		}
	}
	if !stop() && err == nil {
		err = context.Cause(ctx)
	}
	var rejected *HandshakeError
	if errors.As(err, &rejected) && rejected.Foreign() && p.onForeign != nil {
		p.onForeign(Encounter{Self: ours.peer(), Other: rejected.peer, Dialed: true, Addr: address, Raft: kind == kindRaft})
	}
	if rejected != nil && rejected.status == statusRemoved && rejected.Theirs == ours.cluster {
		p.removed.Store(true)
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// closeOn closes conn if done is closed before stop is called. stop returns true if it left conn
// open.
func closeOn(done <-chan struct{}, conn net.Conn) (stop func() bool) {
	quit := make(chan struct{})
	closed := make(chan bool, 1)
	go func() {
		select {
		case <-done:
			_ = conn.Close()
			closed <- true
		case <-quit:
			closed <- false
		}
	}()
	return func() bool {
		close(quit)
		return !<-closed
	}
}

// prefixRecorder keeps the first len(magic) bytes written to it.
type prefixRecorder []byte

func (h *prefixRecorder) Write(p []byte) (int, error) {
	if missing := len(magic) - len(*h); missing > 0 {
		*h = append(*h, p[:min(missing, len(p))]...)
	}
	return len(p), nil
}
