// Package wire implements the framing of the driver protocol: a 4-byte big-endian length followed
// by a protobuf message.
package wire

import (
	"encoding/binary"
	"fmt"
	"io"

	"google.golang.org/protobuf/proto"
)

// maxFrameBytes limits the size of a frame. A larger length usually means that text was written to
// the stream.
const maxFrameBytes = 16 << 20

// Write encodes m and sends the frame with a single call to w.Write.
func Write(w io.Writer, m proto.Message) error {
	frame, err := proto.MarshalOptions{}.MarshalAppend(make([]byte, 4), m)
	if err != nil {
		return err
	}
	binary.BigEndian.PutUint32(frame, uint32(len(frame)-4))
	_, err = w.Write(frame)
	return err
}

// Read reads one frame into m. At the end of the stream it returns io.EOF.
func Read(r io.Reader, m proto.Message) error {
	var header [4]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return err
	}
	length := binary.BigEndian.Uint32(header[:])
	if length > maxFrameBytes {
		return fmt.Errorf("invalid frame length %d (header %q); drivers must log to stderr, not stdout", length, header[:])
	}
	body := make([]byte, length)
	if _, err := io.ReadFull(r, body); err != nil {
		return fmt.Errorf("truncated frame: %w", err)
	}
	return proto.Unmarshal(body, m)
}
