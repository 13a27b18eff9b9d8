package audit

import (
	"bytes"
	"crypto/ed25519"
	"errors"
	"io"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/age"
	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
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
}

// chain writes the files of one category. Only head may be used concurrently.
//
// It appends in batches, each of which ends with a checkpoint and is synced before the next begins.
// A crash can therefore damage only the last batch.
type chain struct {
	*Config
	category activity.Category
	keys     *keyset
	head     atomic.Pointer[head]
	active   file // nil while a rotation is unfinished
	dirty    bool // a failed write may have left bytes after head.size
	buf      []byte
	ages     *age.File // by sequence number; may be used concurrently

	usage    ledger                // of the active file, up to head
	closed   map[uint64]closedFile // cache, by first sequence number
	pruneDue bool                  // prune has left expired files for its next call
}

// sign returns a batch of the given records, which are newline-terminated members, and the head
// that follows it. h.checkpoint supplies Version, Index and FirstSeq.
func (c *chain) sign(h head, records []byte, previous ledger) (_ []byte, _ *head, err error) {
	b := c.buf[:0]
	for members := range bytes.Lines(records) {
		members = members[:len(members)-1]
		if h.checkpoint.Version == sealedFormat {
			if members, err = sealRecord(c.keys.cipher, members); err != nil {
				return nil, nil, err
			}
		}
		b = h.appendLine(b, members)
	}
	h.checkpoint = Checkpoint{
		Version: h.checkpoint.Version, Cluster: c.ClusterID, Node: c.NodeID, Category: c.category.String(), Time: now(),
		Seq: h.seq, Hash: string(h.hash[:]), Index: h.checkpoint.Index,
		Bytes: h.bytes + int64(len(b)), FirstSeq: h.checkpoint.FirstSeq, File: h.file, Key: c.publicKey(),
	}
	if err := h.checkpoint.setUsage(c.keys.cipher, previous); err != nil {
		return nil, nil, err
	}
	h.checkpoint.Signature = ed25519.Sign(c.Key, h.checkpoint.message())
	b = h.appendLine(b, []byte(checkpointPrefix+h.checkpoint.String()))
	h.bytes += int64(len(b))
	h.size += int64(len(b))
	if len(b) <= 2*c.batchBytes() { // a batch of copies is rare, and too large to keep
		c.buf = b
	}
	return b, &h, nil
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
	batch, next, err := c.sign(h, records, nil)
	if err != nil {
		return err
	}
	_, err = c.active.WriteAt(batch, h.size)
	if err == nil {
		err = c.active.Sync()
	}
	if err != nil {
		// A second sync could succeed without writing anything, so the batch must be written again.
		c.dirty = true
		_ = c.rollBack() // repeated before the next write
		return err
	}
	for raw := range bytes.Lines(batch[:bytes.LastIndexByte(batch[:len(batch)-1], '\n')+1]) { // without the checkpoint
		l, _ := parseLine(raw)
		l.members, records, _ = bytes.Cut(records, []byte("\n")) // the line may be sealed
		c.usage.charge(l)
	}
	c.head.Store(next)
	c.ages.Observe(next.seq)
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

// rotateIfDue starts a new file and applies retention if the active file is large or old enough or has another
// format, or if retention is unfinished.
func (c *chain) rotateIfDue() error {
	if !c.isFull() && !c.pruneDue {
		return nil
	}
	if err := c.rotate(); err != nil {
		return err
	}
	if err := c.prune(); err != nil || !c.isFull() {
		return err
	}
	c.pruneDue = true
	return c.rotate() // a file of copies would otherwise grow each time that it is copied
}

func (c *chain) isFull() bool {
	h := c.head.Load()
	return c.active == nil || h.checkpoint.Version != c.keys.version() || h.size >= c.fileBytes() || c.ages.Age(h.file) >= c.fileAge()
}

func (c *chain) rotate() error {
	h := *c.head.Load()
	if err := c.rollBack(); err != nil {
		return err
	}
	c.close()
	h.file, h.size, h.checkpoint.Version = h.seq+1, 0, c.keys.version()
	if h.checkpoint.Version == sealedFormat {
		if err := c.keys.store(); err != nil {
			return err
		}
	}
	first, next, err := c.sign(h, nil, c.usage.summarize(c.minAccountBytes()))
	if err != nil {
		return err
	}
	path := filePath(c.Dir, c.category, h.file)
	if err := fsutil.WriteFileAtomic(c.Dir, filepath.Base(path), first); err != nil {
		return err
	}
	active, err := c.openFile(path)
	if err != nil {
		return err
	}
	c.active, c.usage = active, ledger{}
	c.head.Store(next)
	c.ages.Observe(next.seq)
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
