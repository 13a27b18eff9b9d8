// Package logcodec converts batches of lock table commands to and from Raft log entries. An encoded
// entry is a frame: a format version, a checksum and a holdfast.log.v1.Entry message.
//
// To add a field or command, update log.proto, encode.go and decode.go. It also needs a new semantics
// version, returned by Command.MinVersion. Encode then omits the command from entries of older
// versions, and an older node stops at a newer entry instead of skipping the unknown field.
package logcodec

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	logv1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/log/v1"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// Entry is a batch of commands that is replicated as one Raft log entry.
type Entry struct {
	// Proposal is the ID by which the proposer recognizes the entry when it is applied.
	Proposal uint64
	// Version is the semantics version under which the entry is applied.
	Version uint32
	// Stamp is the cluster time proposed by the leader.
	Stamp lockcmd.Millis
	// Commands are applied in order.
	Commands []lockcmd.Command
}

const (
	frameVersion = 1
	headerSize   = 5 // format version (1 byte), CRC-32C of the body (4 bytes, big endian)
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

var errInvalidUTF8 = errors.New("string field is not valid UTF-8")

// Encode returns the frame for e. It is safe for concurrent use.
func Encode(e Entry) ([]byte, error) {
	m, err := new(encoder).entry(e)
	if err != nil {
		return nil, fmt.Errorf("encode entry: %w", err)
	}
	frame := make([]byte, headerSize+m.SizeVT())
	if _, err := m.MarshalToSizedBufferVT(frame[headerSize:]); err != nil {
		return nil, fmt.Errorf("encode entry: %w", err)
	}
	frame[0] = frameVersion
	binary.BigEndian.PutUint32(frame[1:], crc32.Checksum(frame[headerSize:], castagnoli))
	return frame, nil
}

// Decode parses a frame. It returns a datadir.CorruptionError for a corrupt frame, and a
// datadir.UnsupportedVersionError for an unknown format, semantics version, command or mode.
func Decode(frame []byte) (Entry, error) { return new(Decoder).Decode(frame) }

// Decode is like the package-level Decode, but the commands are valid only until the next call.
func (d *Decoder) Decode(frame []byte) (Entry, error) {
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
	var m logv1.Entry
	err := m.UnmarshalVT(body)
	// Check the version first, so that a newer entry is never reported as corrupt.
	if m.SemanticsVersion > lockcmd.MaxSemanticsVersion {
		return Entry{}, datadir.UnsupportedVersionf("entry has semantics version %d, but this version supports up to %d",
			m.SemanticsVersion, lockcmd.MaxSemanticsVersion)
	}
	if err != nil {
		return Entry{}, datadir.Corruptionf("malformed entry: %w", err)
	}
	return d.entry(&m)
}
