package peerport

import (
	"context"
	"io"
	"net"
	"time"
)

// Streams accepts and dials Raft connections, and carries the queries used for fast failover. It is
// safe for concurrent use.
type Streams struct {
	port *Port
	*listener
}

// Dial opens a Raft connection to node. It fails if a different node is listening at the address,
// because Raft would attribute acknowledgements to the wrong member. Close aborts pending dials and
// closes dialed connections.
func (s *Streams) Dial(node, address string, timeout time.Duration) (net.Conn, error) {
	return s.dial(kindRaft, node, address, timeout)
}

func (s *Streams) dial(kind Kind, node, address string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(s.lifetime, timeout)
	defer cancel()
	conn, err := s.port.dial(ctx, kind, node, s.port.AddressOf(node, address))
	switch {
	case err == nil && kind == kindRaft:
		return s.track(s.port.compress(conn), node)
	case err == nil:
		return s.track(conn, node)
	case s.lifetime.Err() != nil:
		return nil, net.ErrClosed
	}
	return nil, err
}

// Answer registers the handler for other nodes' Ask calls. Without a handler, they get false.
func (s *Streams) Answer(lostLeader func(node string) bool) { s.port.askHandler.Store(&lostLeader) }

// Ask asks node whether it has lost its leader, whose ID is leaderID.
func (s *Streams) Ask(node, address, leaderID string, timeout time.Duration) (lostLeader bool, err error) {
	conn, err := s.dial(kindAsk, node, address, timeout)
	if err != nil {
		return false, err
	}
	defer func() { _ = conn.Close() }()
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return false, err
	}
	if _, err := conn.Write(append([]byte{byte(len(leaderID))}, leaderID...)); err != nil {
		return false, err
	}
	var reply [1]byte
	_, err = io.ReadFull(conn, reply[:])
	return reply[0] == 1, err
}

// serveAsk responds to one Ask call and closes the connection.
func (p *Port) serveAsk(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	if conn.SetDeadline(time.Now().Add(p.timeout)) != nil {
		return
	}
	leaderID, err := readID(conn)
	if err != nil {
		return
	}
	reply := []byte{0}
	if lostLeader := p.askHandler.Load(); lostLeader != nil && (*lostLeader)(leaderID) {
		reply[0] = 1
	}
	_, _ = conn.Write(reply)
}
