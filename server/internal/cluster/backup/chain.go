package backup

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode"
)

// A cluster whose disks were reverted writes a second history under the same indexes. No entry after the fork
// occurs in both, because each has its own append time and proposal ID. One entry therefore identifies the whole
// log up to it, and an object that names the entry before it is chained to all earlier ones (HF-24.11).
//
// For example, two histories fork after index 10:
//
//	segment 9-14 of the first, 15-20 of the second   Header.Previous differs from entry 14
//	segment 9-14 of the first, 12-20 of the second   entry 12 differs, which also shows in format 1

// digest identifies a log entry. Zero means that it is unknown.
type digest uint64

func digestOf(e raftnode.CommittedEntry) digest {
	h := sha256.New()
	h.Write(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, e.Index), uint64(e.Appended.UnixMilli())))
	h.Write(e.Frame)
	return digest(binary.BigEndian.Uint64(h.Sum(nil)) | 1)
}

func (d digest) contradicts(other digest) bool { return d != 0 && other != 0 && d != other }

// history has the digests of consecutive entries, from the last one in a base backup on.
type history struct {
	first   uint64
	digests []digest
}

// spliceError means that two objects have different entries at an index.
type spliceError uint64

func (e spliceError) Error() string {
	return fmt.Sprintf("the archive mixes two histories: the objects disagree about entry %d", uint64(e))
}

func isSplice(err error) bool { return errors.As(err, new(spliceError)) }

// check compares an entry with the one that the history has at its index, if any.
func (h *history) check(index uint64, d digest) error {
	if index < h.first || index-h.first >= uint64(len(h.digests)) {
		return nil
	}
	known := &h.digests[index-h.first]
	if known.contradicts(d) {
		return spliceError(index)
	}
	*known = max(*known, d)
	return nil
}

// checkSegment compares a segment's link and entries with the history.
func (h *history) checkSegment(s segment) error {
	if err := h.check(s.First-1, s.Previous); err != nil {
		return err
	}
	for _, e := range s.entries {
		if e.Index >= h.first+uint64(len(h.digests)) {
			break
		}
		if err := h.check(e.Index, digestOf(e)); err != nil {
			return err
		}
	}
	return nil
}

func (h *history) add(e raftnode.CommittedEntry) { h.digests = append(h.digests, digestOf(e)) }
