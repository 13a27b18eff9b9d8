package audit

import (
	"bytes"
	"crypto/ed25519"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/raftnode/datadir"
)

// file is the part of os.File that a chain writes through. Tests replace it to inject faults.
type file interface {
	io.WriterAt
	io.Closer
	Sync() error
	Truncate(size int64) error
}

// head is the durable end of a chain. It is immutable.
type head struct {
	link                  // after the checkpoint's own line
	checkpoint Checkpoint // the last line
	bytes      int64      // size of all lines ever written
	file       uint64     // first sequence number of the active file
	size       int64      // size of the active file
	created    time.Time  // when the active file was started
}

// chain writes the files of one category. Only head may be used concurrently.
//
// It appends in batches, each of which ends with a checkpoint and is synced before the next begins.
// A crash can therefore damage only the last batch.
type chain struct {
	*Config
	category activity.Category
	head     atomic.Pointer[head]
	active   file // nil while a rotation is unfinished
	dirty    bool // a failed write may have left bytes after head.size
	buf      []byte
}

// seal returns a batch of the given records, which are newline-terminated members, and the head
// that follows it. h.checkpoint supplies Index and FirstSeq.
func (c *chain) seal(h head, records []byte) ([]byte, *head) {
	b := c.buf[:0]
	for members := range bytes.Lines(records) {
		b = h.appendLine(b, members[:len(members)-1])
	}
	h.checkpoint = Checkpoint{
		Cluster: c.ClusterID, Node: c.NodeID, Category: c.category.String(), Time: now(),
		Seq: h.seq, Hash: string(h.hash[:]), Index: h.checkpoint.Index,
		Bytes: h.bytes + int64(len(b)), FirstSeq: h.checkpoint.FirstSeq, Key: c.publicKey(),
	}
	h.checkpoint.Signature = ed25519.Sign(c.Key, h.checkpoint.message())
	c.buf = h.appendLine(b, []byte(checkpointPrefix+h.checkpoint.String()))
	h.bytes += int64(len(c.buf))
	h.size += int64(len(c.buf))
	return c.buf, &h
}

// write durably appends records that complete the Raft log up to index. After an error, the chain
// does not contain them and the call can be repeated.
func (c *chain) write(records []byte, index uint64) error {
	if err := c.rotateIfDue(); err != nil {
		return err
	}
	h := *c.head.Load()
	h.checkpoint.Index = index
	return c.commit(h, records)
}

func (c *chain) commit(h head, records []byte) error {
	if err := c.rollBack(); err != nil {
		return err
	}
	batch, next := c.seal(h, records)
	_, err := c.active.WriteAt(batch, h.size)
	if err == nil {
		err = c.active.Sync()
	}
	if err != nil {
		// A second sync could succeed without writing anything, so the batch must be written again.
		c.dirty = true
		_ = c.rollBack() // repeated before the next write
		return err
	}
	c.head.Store(next)
	return nil
}

// rollBack durably removes the remains of a failed write.
func (c *chain) rollBack() error {
	if !c.dirty {
		return nil
	}
	err := errors.Join(c.active.Truncate(c.head.Load().size), c.active.Sync())
	c.dirty = err != nil
	return err
}

// rotateIfDue starts a new file and applies retention if the active file is large or old enough.
func (c *chain) rotateIfDue() error {
	h := *c.head.Load()
	if c.active != nil && h.size < c.fileBytes() && time.Since(h.created) < c.fileAge() {
		return nil
	}
	if err := c.rollBack(); err != nil {
		return err
	}
	c.close()
	h.file, h.size, h.created = h.seq+1, 0, now()
	first, next := c.seal(h, nil)
	path := filePath(c.Dir, c.category, h.file)
	if err := datadir.WriteFileAtomic(c.Dir, filepath.Base(path), first); err != nil {
		return err
	}
	active, err := c.openFile(path)
	if err != nil {
		return err
	}
	c.active = active
	c.head.Store(next)
	return c.prune()
}

// prune deletes the files that exceed the retention limits. It signs the new start of the chain
// first, which distinguishes retention from removal by anyone else (HF-17.5).
func (c *chain) prune() error {
	files, err := listFiles(c.Dir, c.category)
	if err != nil {
		return err
	}
	h := *c.head.Load()
	if first, limit := c.firstToKeep(files, &h); first > h.checkpoint.FirstSeq {
		r := c.ownRecord("audit.prune")
		r.Reason, r.Details = limit, activity.Details(Range{h.checkpoint.FirstSeq, first - 1})
		h.checkpoint.FirstSeq = first
		if err := c.commit(h, appendRecord(nil, &r)); err != nil {
			return err
		}
	}
	for _, seq := range files {
		if seq >= h.checkpoint.FirstSeq {
			break
		}
		// Syncing each removal keeps a power loss from restoring an older file without a newer one.
		if err := errors.Join(os.Remove(filePath(c.Dir, c.category, seq)), datadir.SyncDir(c.Dir)); err != nil {
			return err
		}
	}
	return nil
}

// firstToKeep returns the sequence number after the newest expired file, and the limit that it
// exceeds. It relies only on signed values: otherwise someone could make the node delete a file by
// changing its modification time or by padding another one.
func (c *chain) firstToKeep(files []uint64, h *head) (first uint64, limit string) {
	for _, seq := range files {
		end := c.signedEnd(seq)
		switch {
		case end == nil: // damaged, and deleted when a later file expires
			continue
		case seq >= h.file:
			return first, limit
		case h.bytes-end.Bytes+2*c.fileBytes() > c.MaxBytes: // leaves room for this file and the active one
			limit = "max_size"
		case time.Since(end.Time) > c.MaxAge:
			limit = "max_age"
		default:
			return first, limit
		}
		first = end.Seq + 2 // the checkpoint itself is line Seq+1
	}
	return first, limit
}

// signedEnd returns the checkpoint that ends a file, or nil if this chain did not write one there.
func (c *chain) signedEnd(seq uint64) *Checkpoint {
	f, err := os.Open(filePath(c.Dir, c.category, seq))
	if err != nil {
		return nil
	}
	defer f.Close()
	if end, _, _ := finalCheckpoint(f); end != nil && c.checkOwn(end) == nil {
		return end
	}
	return nil
}

func (c *chain) close() {
	if c.active != nil {
		_ = c.active.Close() // every batch has been synced
		c.active = nil
	}
}

func appendRecord(b []byte, r *activity.Record) []byte { return append(r.AppendMembers(b), '\n') }

func now() time.Time { return time.Now().UTC().Truncate(time.Microsecond) }
