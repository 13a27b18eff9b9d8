// Package logcodec converts batches of lock table commands to and from Raft log entries. An encoded
// entry is a frame: a format version, a checksum and a holdfast.log.v1.Entry message.
package logcodec

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"

	"github.com/holdfast-dev/holdfast/proto/wire"
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/raftnode/datadir"
)

// Entry is a batch of commands that is replicated as one Raft log entry.
type Entry struct {
	// Proposal is the ID by which the proposer recognizes the entry when it is applied.
	Proposal uint64
	// Version is the semantics version under which the entry is applied.
	Version uint32
	// Stamp is the cluster time proposed by the leader.
	Stamp locktable.Millis
	// Commands are applied in order.
	Commands []locktable.Command
}

const (
	frameVersion = 1
	headerSize   = 5 // format version (1 byte), CRC-32C of the body (4 bytes, big endian)
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// encodeBuffers holds scratch buffers. Raft retains each frame, so Encode returns a copy.
var encodeBuffers = sync.Pool{New: func() any { return new([]byte) }}

// Encode returns the frame for e. It is safe for concurrent use.
func Encode(e Entry) ([]byte, error) {
	draft := encodeBuffers.Get().(*[]byte)
	defer encodeBuffers.Put(draft)
	f := form{Wire: wire.Writer(append((*draft)[:0], make([]byte, headerSize)...))}
	f.entry(&e)
	*draft = f.Bytes()
	if f.Err() != nil {
		return nil, fmt.Errorf("encode entry: %w", f.Err())
	}
	frame := bytes.Clone(f.Bytes())
	frame[0] = frameVersion
	binary.BigEndian.PutUint32(frame[1:], crc32.Checksum(frame[headerSize:], castagnoli))
	return frame, nil
}

// Decode parses a frame. It returns a datadir.CorruptionError for a corrupt frame, and a
// datadir.UnsupportedVersionError for an unknown format, semantics version, command or mode.
func Decode(frame []byte) (Entry, error) { return new(Decoder).Decode(frame) }

// Decode is like the package-level Decode, but the commands are valid only until the next call.
func (s *Decoder) Decode(frame []byte) (Entry, error) {
	s.reset()
	if len(frame) < headerSize {
		return Entry{}, datadir.Corruptionf("entry is too short (%d bytes)", len(frame))
	}
	if frame[0] > frameVersion {
		return Entry{}, datadir.UnsupportedVersionf("entry has format %d, but this version supports up to %d", frame[0], frameVersion)
	}
	if frame[0] < frameVersion {
		return Entry{}, datadir.Corruptionf("entry has invalid format %d", frame[0])
	}
	body := frame[headerSize:]
	if crc32.Checksum(body, castagnoli) != binary.BigEndian.Uint32(frame[1:]) {
		return Entry{}, datadir.Corruptionf("entry checksum mismatch")
	}
	var e Entry
	f := form{Wire: wire.Reader(body), slabs: s}
	wire.Whole(&f, &e, (*form).entry)
	if e.Version > locktable.MaxSemanticsVersion {
		return Entry{}, datadir.UnsupportedVersionf("entry has semantics version %d, but this version supports up to %d",
			e.Version, locktable.MaxSemanticsVersion)
	}
	var n datadir.UnsupportedVersionError
	switch err := f.Err(); {
	case errors.As(err, &n):
		return Entry{}, fmt.Errorf("entry: %w", err)
	case err != nil:
		return Entry{}, datadir.Corruptionf("malformed entry: %w", err)
	}
	return e, nil
}
