package peerport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

// maxExchangeBytes limits a message of Streams.Exchange.
const maxExchangeBytes = 64 << 10

// OnExchange registers the handler for other nodes' Exchange calls, which fail until then, or if it returns nil.
func (s *Streams) OnExchange(respond func(request []byte) []byte) {
	s.port.exchangeHandler.Store(&respond)
}

// Exchange sends one message to a node and returns its response. If node is empty, any node may respond. The
// error wraps errors.ErrUnsupported if the peer's version has no exchanges or, with an empty node, if the peer
// is not in this node's cluster.
func (s *Streams) Exchange(node, address string, request []byte, timeout time.Duration) ([]byte, error) {
	deadline := time.Now().Add(timeout)
	conn, err := s.dial(kindExchange, node, address, timeout)
	if rejected, ok := errors.AsType[*HandshakeError](err); ok && (node == "" || rejected.Code == codeKind && rejected.Node == node) {
		return nil, fmt.Errorf("%w: %w", errors.ErrUnsupported, err)
	}
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	if err := errors.Join(conn.SetDeadline(deadline), writeMessage(conn, request)); err != nil {
		return nil, err
	}
	return readMessage(conn)
}

// serveExchange responds to one Exchange call and closes the connection.
func (p *Port) serveExchange(conn net.Conn) {
	defer func() { _ = conn.Close() }()
	stop := closeOn(p.closed, conn)
	defer stop()
	respond := p.exchangeHandler.Load()
	if respond == nil || conn.SetDeadline(time.Now().Add(p.timeout)) != nil {
		return
	}
	request, err := readMessage(conn)
	if err != nil {
		return
	}
	if response := (*respond)(request); response != nil {
		_ = writeMessage(conn, response) // the caller retries
	}
}

func writeMessage(w io.Writer, message []byte) error {
	_, err := w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(message))), message...))
	return err
}

func readMessage(r io.Reader) ([]byte, error) {
	var size uint32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	if size > maxExchangeBytes {
		return nil, fmt.Errorf("message of %d bytes exceeds the limit of %d", size, maxExchangeBytes)
	}
	message := make([]byte, size)
	_, err := io.ReadFull(r, message)
	return message, err
}
