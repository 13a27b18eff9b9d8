// Package wire reads and writes the frames between runner and driver: four bytes of length, the
// highest first, and a protobuf message.
package wire

import (
	"encoding/binary"
	"fmt"
	"io"

	"google.golang.org/protobuf/proto"
)

// Most is the largest frame that is read; a longer one means that something else was written.
const Most = 16 << 20

// Write writes one frame in one piece.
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
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return err
	}
	length := binary.BigEndian.Uint32(head[:])
	if length > Most {
		return fmt.Errorf("a frame of %d bytes: no frame begins with %q", length, head[:])
	}
	body := make([]byte, length)
	if _, err := io.ReadFull(r, body); err != nil {
		return fmt.Errorf("a frame that ends too early: %w", err)
	}
	return proto.Unmarshal(body, m)
}
