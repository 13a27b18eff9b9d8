package raftnode

import (
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// ErrCompacted means that the log no longer has a requested entry.
var ErrCompacted = errors.New("the log entry has been compacted")

// maxArchiveHoldBytes bounds the log that is kept only because it has not been archived (HF-24.5).
const maxArchiveHoldBytes = 256 << 20

// archiveHold keeps entries in the log until they are archived.
type archiveHold struct {
	from      atomic.Uint64 // 0 if nothing is held
	retention retention
}

func (h *archiveHold) add(s span) {
	h.retention.setSnapshotSize(maxArchiveHoldBytes / retentionFactor)
	s.bytes = max(s.bytes, entryCost) // empty spans would accumulate forever
	h.retention.add(s)
}

func (h *archiveHold) firstNeededIndex() uint64 {
	if index := h.from.Load(); index > 0 && h.retention.covers(index) {
		return index
	}
	return math.MaxUint64
}

// addStored accounts for the entries before the snapshot that the log has at startup. Their size is estimated.
func (h *archiveHold) addStored(logs raft.LogStore, snapIndex uint64) error {
	first, err := logs.FirstIndex()
	h.add(span{0, int64(snapIndex-min(cmp.Or(first, snapIndex), snapIndex)) * entryCost})
	return err
}

// HoldLog asks the node not to compact the entries from index on, as long as they take less than
// 256 MiB. Index 0 ends the hold.
func (n *Node) HoldLog(index uint64) { n.trigger.archive.from.Store(index) }

// CommittedEntry is an applied log entry.
type CommittedEntry struct {
	Index    uint64
	Appended time.Time // the leader's wall clock
	Frame    []byte    // see logcodec; read-only, and empty for Raft's own entries
	Hash     uint64    // state hash after the entry, or 0 if it was not recorded
}

// ReadCommitted returns consecutive applied entries from index from on, and stops once they exceed
// maxBytes. It returns ErrCompacted if one is missing. It does not block Apply.
func (n *Node) ReadCommitted(from uint64, maxBytes int) ([]CommittedEntry, error) {
	var entries []CommittedEntry
	err, done := ErrStopped, make(chan struct{})
	go func() { // a storage error terminates the goroutine that encounters it
		defer close(done)
		entries, err = n.readCommitted(from, maxBytes)
	}()
	<-done
	return entries, err
}

func (n *Node) readCommitted(from uint64, maxBytes int) (entries []CommittedEntry, err error) {
	last := n.AppliedIndex()
	hashes := map[uint64]uint64{}
	for _, c := range n.StateHashes() {
		hashes[c.Index] = c.Hash
	}
	for index := from; index <= last && maxBytes > 0; index++ {
		var l raft.Log
		if err := n.logs.GetLog(index, &l); errors.Is(err, raft.ErrLogNotFound) {
			return nil, ErrCompacted
		} else if err != nil {
			return nil, err
		}
		entry := CommittedEntry{Index: index, Appended: l.AppendedAt}
		if l.Type == raft.LogCommand {
			entry.Frame, entry.Hash = l.Data, hashes[index]
		}
		entries = append(entries, entry)
		maxBytes -= len(entry.Frame) + entryCost
	}
	return entries, nil
}

// ExportSnapshot takes a snapshot and calls read with its last index and its decrypted state file of
// size bytes. read works on the file, so a slow reader delays neither Apply nor the next snapshot.
func (n *Node) ExportSnapshot(ctx context.Context, read func(index uint64, size int64, state io.Reader) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var meta *raft.SnapshotMeta
	var state io.ReadCloser
	err := n.runWithSnapshotLock(ctx, func() error {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := n.takeSnapshot(0); err != nil {
			return err
		}
		newest, err := n.snapshots.List()
		if err != nil || len(newest) == 0 {
			return errors.Join(errors.New("the node has no snapshot"), err)
		}
		if meta, state, err = n.snapshots.Open(newest[0].ID); err == nil {
			context.AfterFunc(ctx, func() { _ = state.Close() }) // also if the caller has stopped waiting
		}
		return err
	})
	if err != nil {
		return err
	}
	return read(meta.Index, meta.Size, state)
}
