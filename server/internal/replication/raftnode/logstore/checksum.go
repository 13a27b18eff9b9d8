package logstore

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/hashicorp/raft"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

const (
	checksumVersion = 1
	checksumSize    = 5 // version, CRC-32C
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// AddChecksum returns the Extensions to store for l: a checksum of the whole entry, followed by the
// original extensions. It does not modify l.
func AddChecksum(l *raft.Log) []byte {
	b := make([]byte, checksumSize, checksumSize+len(l.Extensions))
	b[0] = checksumVersion
	binary.BigEndian.PutUint32(b[1:], entryChecksum(l, l.Extensions))
	return append(b, l.Extensions...)
}

func entryChecksum(l *raft.Log, extensions []byte) uint32 {
	var header [30]byte
	header[0] = checksumVersion
	binary.BigEndian.PutUint64(header[1:], l.Index)
	binary.BigEndian.PutUint64(header[9:], l.Term)
	binary.BigEndian.PutUint64(header[17:], uint64(l.AppendedAt.Unix()))
	binary.BigEndian.PutUint32(header[25:], uint32(l.AppendedAt.Nanosecond()))
	header[29] = byte(l.Type)
	sum := crc32.Update(0, castagnoli, header[:])
	sum = crc32.Update(sum, castagnoli, l.Data)
	return crc32.Update(sum, castagnoli, extensions)
}

// VerifyChecksum checks an entry that was read at index, and strips the checksum from it.
func VerifyChecksum(index uint64, l *raft.Log) error {
	if len(l.Extensions) < checksumSize {
		return datadir.Corruptionf("log entry %d has no checksum", index)
	}
	header, rest := l.Extensions[:checksumSize], l.Extensions[checksumSize:]
	if header[0] > checksumVersion {
		return datadir.UnsupportedVersionf("log entry %d has unsupported checksum format %d", index, header[0])
	}
	if l.Index != index || binary.BigEndian.Uint32(header[1:]) != entryChecksum(l, rest) {
		return datadir.Corruptionf("log entry %d: checksum mismatch", index)
	}
	l.Extensions = rest
	if len(rest) == 0 {
		l.Extensions = nil
	}
	return nil
}
