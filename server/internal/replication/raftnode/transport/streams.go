package transport

import (
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Streams provides connections between nodes. Package peerport implements it. Accepted connections
// have a method Node() string that returns the ID of the dialing node.
type Streams interface {
	net.Listener
	// Dial connects to a node. It fails if a different node is listening at the address.
	Dial(node, address string, timeout time.Duration) (net.Conn, error)
	// Ask asks node whether it has lost its leader, whose ID is about.
	Ask(node, address, about string, timeout time.Duration) (bool, error)
	// Answer registers the function that responds to other nodes' Ask calls.
	Answer(gone func(node string) bool)
	// Exchange implements rollback.Config.Exchange.
	Exchange(node, address string, request []byte, timeout time.Duration) ([]byte, error)
	// OnExchange registers the function that responds to other nodes' Exchange calls.
	OnExchange(respond func(request []byte) []byte)
}

// StreamLayer adapts Streams to raft.StreamLayer. It dials addresses built by DialAddress.
type StreamLayer struct {
	Streams
	onClosed     func(node string)
	stallTimeout time.Duration
}

// dialError marks a failure to connect, in which case the request was not sent.
type dialError struct{ error }

func (e dialError) Unwrap() error { return e.error }

// Dial implements raft.StreamLayer.
func (s StreamLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	node, addr, _ := strings.Cut(string(address), "@")
	conn, err := s.Streams.Dial(node, addr, timeout)
	if err != nil {
		return nil, dialError{err}
	}
	return conn, nil
}

// Accept implements net.Listener.
func (s StreamLayer) Accept() (net.Conn, error) {
	conn, err := s.Streams.Accept()
	if from, ok := conn.(interface{ Node() string }); ok && err == nil && s.onClosed != nil {
		return &inboundConn{Conn: conn, stallTimeout: s.stallTimeout, onClosed: func() { s.onClosed(from.Node()) }}, nil
	}
	return conn, err
}

// inboundConn is a connection from which Raft reads requests.
type inboundConn struct {
	net.Conn
	stallTimeout time.Duration
	inRequest    bool // a request has started and has no response yet
	once         sync.Once
	onClosed     func()
}

// Read waits indefinitely for a request to start, but only stallTimeout for each further part. Raft
// reads snapshots on its main loop, so a leader that froze while sending one would keep this node
// from voting. Read closes the connection on an error, because Raft would keep reading.
func (s *inboundConn) Read(b []byte) (int, error) {
	if s.inRequest {
		_ = s.SetReadDeadline(time.Now().Add(s.stallTimeout)) // if this fails, so does the read
	}
	s.inRequest = true
	n, err := s.Conn.Read(b)
	if err != nil {
		_ = s.Conn.Close()
	}
	return n, err
}

// Write sends a response, which ends the current request.
func (s *inboundConn) Write(b []byte) (int, error) {
	if s.inRequest {
		s.inRequest = false
		_ = s.SetReadDeadline(time.Time{})
	}
	return s.Conn.Write(b)
}

func (s *inboundConn) Close() error {
	err := s.Conn.Close()
	s.once.Do(s.onClosed)
	return err
}

// DialAddress returns "id@address". Raft passes only an address to Dial, which needs the ID too.
func DialAddress(id raft.ServerID, address raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(id) + "@" + address
}
