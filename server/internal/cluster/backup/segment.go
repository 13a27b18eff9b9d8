package backup

import (
	"encoding/binary"
	"fmt"
	"io"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// A segment's content has one record for every index from Header.First to Header.Index:
//
//	append time in Unix milliseconds (8 bytes), state hash or 0 (8), length (4), log frame
const (
	recordPrefixBytes = 20
	// segmentBytes is the uncompressed size at which a segment ends.
	segmentBytes = 16 << 20
	// maxSegmentBytes bounds what a reader accepts. It leaves room for the last entry.
	maxSegmentBytes = 4 * segmentBytes
)

func appendEntries(to []byte, entries []raftnode.CommittedEntry) []byte {
	for _, e := range entries {
		to = binary.BigEndian.AppendUint64(to, uint64(e.Appended.UnixMilli()))
		to = binary.BigEndian.AppendUint64(to, e.Hash)
		to = binary.BigEndian.AppendUint32(to, uint32(len(e.Frame)))
		to = append(to, e.Frame...)
	}
	return to
}

func readEntries(src io.Reader, h Header) (entries []raftnode.CommittedEntry, err error) {
	data, err := io.ReadAll(io.LimitReader(src, maxSegmentBytes))
	if err != nil {
		return nil, err
	}
	index := h.First
	for ; len(data) >= recordPrefixBytes; index++ {
		end := recordPrefixBytes + int64(binary.BigEndian.Uint32(data[16:]))
		if end > int64(len(data)) {
			break
		}
		entries = append(entries, raftnode.CommittedEntry{
			Index:    index,
			Appended: time.UnixMilli(int64(binary.BigEndian.Uint64(data))).UTC(),
			Hash:     binary.BigEndian.Uint64(data[8:]),
			Frame:    data[recordPrefixBytes:end],
		})
		data = data[end:]
	}
	if len(data) > 0 || index != h.Index+1 {
		return nil, fmt.Errorf("the content is not entries %d to %d", h.First, h.Index)
	}
	return entries, nil
}
