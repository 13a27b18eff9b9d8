package audit

import (
	"bytes"
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/age"
	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
)

const (
	actionPrune = "audit.prune"
	// actionDamage keeps the evidence that an expired file was modified or missing.
	actionDamage = "audit.damage"
)

// Retention limits, as named in the reason of an actionPrune record.
const (
	limitSize = "max_size"
	limitAge  = "max_age"
)

// closedFile is what a chain has signed about a file that it no longer writes. Retention relies only on
// signed values: otherwise someone could make the node delete a file by changing its modification time
// or by padding another one.
type closedFile struct {
	end   *Checkpoint // its last line
	usage ledger      // from the first line of the next file
}

// next returns the first sequence number of the next file. The last checkpoint itself is line Seq+1.
func (f closedFile) next() uint64 { return f.end.Seq + 2 }

// openAges continues the ledger of a loaded chain. Files that have none are dated back from their last checkpoint,
// so that a clock which is wrong at this start does not make them older.
func (c *chain) openAges() error {
	var path string
	if c.AgesDir != "" {
		path = filepath.Join(c.AgesDir, "audit-"+c.category.String())
	}
	c.ages = age.Open(path, c.Logger)
	h := c.head.Load()
	if c.ages.IsEmpty() {
		files, err := listFiles(c.Dir, c.category)
		if err != nil {
			return err
		}
		for _, seq := range files { // A file starts when its predecessor has ended.
			if start := c.ownCheckpoint(seq, initialCheckpoint); start != nil {
				c.ages.ObserveAged(seq, min(time.Since(start.Time), h.checkpoint.Time.Sub(start.Time)))
			}
		}
	}
	c.ages.Observe(h.seq)
	c.ages.Save()
	return nil
}

// prune deletes the files that exceed the retention limits. It first signs the new start of the chain,
// which distinguishes retention from removal by anyone else, in one batch with the copies of the
// records that remain (HF-17.5).
func (c *chain) prune() error {
	c.pruneDue = false
	files, err := listFiles(c.Dir, c.category)
	if err != nil {
		return err
	}
	h := *c.head.Load()
	if first, limit, copies := c.expire(c.closedFiles(files, &h), &h); first > h.checkpoint.FirstSeq {
		r := c.ownRecord(actionPrune)
		r.Reason, r.Details = limit, activity.Details(Range{h.checkpoint.FirstSeq, first - 1})
		h.checkpoint.FirstSeq = first
		if err := c.commit(h, appendRecord(copies, &r)); err != nil {
			c.pruneDue = false // wait for the next rotation, because smaller writes may still fit
			return err
		}
	}
	for _, seq := range files {
		if seq >= h.checkpoint.FirstSeq {
			break
		}
		delete(c.closed, seq)
		// Syncing each removal keeps a power loss from restoring an older file without a newer one.
		if err := errors.Join(os.Remove(filePath(c.Dir, c.category, seq)), fsutil.SyncDir(c.Dir)); err != nil {
			return err
		}
	}
	return nil
}

// expire returns the sequence number after the newest expired file, the limit that this file exceeds,
// and copies of the expired files' records that lie within their accounts' shares.
//
// It reads one file, or several with up to fileBytes of records, and sets pruneDue if more remain. The
// shares add up to half of the limit, so one pass through the chain always frees enough space.
func (c *chain) expire(files []closedFile, h *head) (first uint64, limit string, copies []byte) {
	ledgers := make([]ledger, len(files))
	for i, f := range files {
		ledgers[i] = f.usage
	}
	var read int64
	first = h.checkpoint.FirstSeq
	for i, over := range excess(ledgers, c.MaxBytes/2) {
		f := files[i]
		var size, kept int64
		for account, runs := range f.usage {
			used := totalBytes(runs)
			size, kept = size+used, kept+used-over[account]
		}
		switch {
		case c.ages.Expired(f.end.Seq+1, f.end.Time, c.MaxAge):
			limit = limitAge
		case h.bytes+int64(len(copies))-f.end.Bytes+2*c.fileBytes() <= c.MaxBytes: // leaves room for this file and the active one
			return first, limit, copies
		case kept == 0:
			limit = limitSize
		case read > 0 && read+size > c.fileBytes():
			c.pruneDue = true
			return first, limit, copies
		default:
			limit, read, copies = limitSize, read+size, c.appendCopies(copies, f, over)
		}
		if f.end.File > first {
			copies = c.appendDamage(copies, Range{first, f.end.File - 1}, errors.New("files are missing or have invalid checkpoints"))
		}
		first = f.next()
	}
	return first, limit, copies
}

// appendCopies appends the records of f to copies, except for the oldest bytes of each account that over
// specifies. It copies nothing if the file has been modified, since the node would sign the change.
func (c *chain) appendCopies(copies []byte, f closedFile, over map[string]int64) []byte {
	type candidate struct {
		account     string
		originalSeq uint64
		size        int64
		members     []byte // of the copy, or nil if the record expires in any case
	}
	var candidates []candidate
	err := c.readSigned(f.end, func(l line) {
		r := candidate{account: accountOf(l), originalSeq: l.originalSeq(), size: int64(len(l.raw))}
		if _, ok := f.usage[r.account]; !ok {
			r.account = poolOf(r.account)
		}
		if over[r.account] >= totalBytes(f.usage[r.account]) {
			return
		}
		at, err := time.Parse(time.RFC3339Nano, string(l.leading(timeKey))) // the first Raft entry has no time
		switch {
		case err == nil && c.ages.Expired(r.originalSeq, at, c.MaxAge), string(l.leading(actionKey)) == actionPrune:
		case l.copyOf == 0:
			r.members = append(strconv.AppendUint([]byte(copyPrefix), l.seq, 10), l.members...)
		default:
			r.members = bytes.Clone(l.members)
		}
		candidates = append(candidates, r)
	})
	if err != nil {
		return c.appendDamage(copies, Range{f.end.File, f.next() - 1}, err)
	}
	slices.SortFunc(candidates, func(a, b candidate) int { return cmp.Compare(a.originalSeq, b.originalSeq) })
	for _, r := range candidates {
		if over[r.account] > 0 { // rounds a share down, or many accounts could exceed the reserve together
			over[r.account] -= r.size
		} else if r.members != nil {
			copies = append(append(copies, r.members...), '\n')
		}
	}
	return copies
}

func (c *chain) appendDamage(records []byte, lines Range, cause error) []byte {
	c.Logger.Error("cannot copy records from expired audit files", "category", c.category.String(), "from", lines.From, "to", lines.To, "error", cause)
	r := c.ownRecord(actionDamage)
	r.Reason, r.Details = cause.Error(), activity.Details(lines)
	return appendRecord(records, &r)
}

// readSigned passes on the records of the file that ends with the given checkpoint. They are authentic
// only if it returns nil.
func (c *chain) readSigned(end *Checkpoint, record func(line)) error {
	f, err := os.Open(filePath(c.Dir, c.category, end.File))
	if err != nil {
		return err
	}
	defer f.Close()
	var at link
	for raw, err := range linesForward(f) {
		if err != nil {
			return err
		}
		isFirst := at == link{}
		l, err := at.follow(raw)
		if err == nil {
			l, err = l.unseal(c.keys.cipher)
		}
		switch {
		case err != nil:
			return err
		case isFirst && l.seq != end.File:
			return errMoved
		case l.checkpoint == nil:
			record(l)
		case l.checkpoint.link() == end.link():
			return nil
		}
	}
	return errors.New("the file does not end with the checkpoint that the node signed")
}

// closedFiles describes the files that retention has not removed, except the active one. It omits a
// damaged file, which is deleted when a later one expires.
func (c *chain) closedFiles(files []uint64, h *head) (closed []closedFile) {
	for _, seq := range files {
		if seq < h.checkpoint.FirstSeq || seq >= h.file {
			continue
		}
		f, ok := c.closed[seq]
		if !ok {
			f.end = c.ownCheckpoint(seq, finalCheckpoint)
			if f.end == nil {
				continue
			}
			if f.end.File == 0 { // in format 0, only the first line proves the name
				if first := c.ownCheckpoint(seq, initialCheckpoint); first == nil || first.Seq+1 != seq {
					continue
				}
				f.end.File = seq
			}
			start := c.ownCheckpoint(f.next(), initialCheckpoint)
			if start == nil || start.Seq != f.end.Seq+1 {
				continue
			}
			var err error
			if f.usage, err = start.usage(c.keys.cipher); err != nil {
				continue
			}
			c.closed[seq] = f
		}
		closed = append(closed, f)
	}
	return closed
}

// ownCheckpoint returns the checkpoint that read finds in a file, or nil if this chain did not write it there.
func (c *chain) ownCheckpoint(seq uint64, read func(*os.File) (*Checkpoint, int64, error)) *Checkpoint {
	f, err := os.Open(filePath(c.Dir, c.category, seq))
	if err != nil {
		return nil
	}
	defer f.Close()
	if p, _, _ := read(f); p != nil && c.checkOwn(p, seq) == nil {
		return p
	}
	return nil
}
