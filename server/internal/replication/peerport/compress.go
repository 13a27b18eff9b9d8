package peerport

import (
	"bufio"
	"net"

	"github.com/klauspost/compress/s2"
)

// maxBlockBytes bounds the uncompressed size of a block, and thus the memory that a peer can make
// this node allocate. It is part of the protocol.
const maxBlockBytes = 64 << 10

// compressedConn carries an S2 stream in each direction (HF-25.8). Each block states whether it is
// compressed, so the two ends need not agree on Config.DisableCompression.
//
// One Read and one Write may run concurrently. Any error, including a timeout, is permanent.
type compressedConn struct {
	net.Conn
	reader   *s2.Reader
	writer   *s2.Writer
	buffered *bufio.Writer // joins the header and the body of a small block into one packet
}

// compress wraps a Raft connection whose handshake has completed.
func (p *Port) compress(conn net.Conn) net.Conn {
	options := []s2.WriterOption{s2.WriterConcurrency(1), s2.WriterBlockSize(maxBlockBytes), s2.WriterFlushOnWrite()}
	if p.uncompressed {
		options = append(options, s2.WriterUncompressed())
	}
	buffered := bufio.NewWriter(conn)
	return &compressedConn{
		Conn:     conn,
		reader:   s2.NewReader(bufio.NewReader(conn), s2.ReaderMaxBlockSize(maxBlockBytes)),
		writer:   s2.NewWriter(buffered, options...),
		buffered: buffered,
	}
}

func (c *compressedConn) Read(b []byte) (int, error) { return c.reader.Read(b) }

func (c *compressedConn) Write(b []byte) (int, error) {
	n, err := c.writer.Write(b)
	if err != nil {
		return n, err
	}
	return n, c.buffered.Flush()
}
