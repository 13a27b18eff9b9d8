package audit

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// DamagedError reports audit files that a node refuses to continue. The files are unchanged.
type DamagedError struct{ Problem }

func (e *DamagedError) Error() string { return e.Problem.String() }

// Hint suggests a fix to the operator.
func (e *DamagedError) Hint() string {
	return "check audit.dir and audit.key_file, or move the audit directory aside to keep it as evidence and start a new log"
}

var errMoved = errors.New("the line belongs to another file: files were renamed, split or joined")

// removeStagedFiles removes what a crash during a rotation has left.
func removeStagedFiles(dir string) error {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if isStagedFile(e.Name()) || e.Name() == keysetFile+fsutil.TempSuffix {
			err = errors.Join(err, os.Remove(filepath.Join(dir, e.Name())))
		}
	}
	return err
}

// load finds the end of the chain without changing any file. It returns the number of bytes after
// the last checkpoint, which resume discards.
func (c *chain) load() (torn int64, err error) {
	c.usage, c.closed = ledger{}, map[uint64]closedFile{}
	files, err := listFiles(c.Dir, c.category)
	if err != nil {
		return 0, err
	}
	if len(files) == 0 {
		start := Checkpoint{Hash: strings.Repeat("0", hashLen), FirstSeq: 1}
		c.head.Store(&head{link: start.link(), checkpoint: start})
		return 0, nil
	}
	h := &head{file: files[len(files)-1]}
	f, err := os.Open(filePath(c.Dir, c.category, h.file))
	if err != nil {
		return 0, err
	}
	defer f.Close()
	var cipher encryption.Cipher // keys that were just generated cannot belong to existing files
	if c.keys.stored {
		cipher = c.keys.cipher
	}
	size, err := h.scan(f, c.usage, cipher)
	if err != nil {
		return 0, err
	}
	if err := c.checkOwn(&h.checkpoint, h.file); err != nil {
		return 0, &DamagedError{Problem{File: f.Name(), Message: err.Error()}}
	}
	if h.checkpoint.Version == sealedFormat && cipher == nil {
		return 0, &DamagedError{Problem{File: f.Name(), Message: errNoKeyset.Error()}}
	}
	c.head.Store(h)
	return size - h.size, nil
}

// scan moves h to the last checkpoint in the intact part of f, adds the records up to there to usage,
// and returns the size of f. It tolerates damage only in the last batch, because all others were synced.
func (h *head) scan(f *os.File, usage ledger, cipher encryption.Cipher) (size int64, err error) {
	var end link
	batch := ledger{}
	var damage, unreadable *DamagedError
	number, batchEnded := 0, false
	for raw, err := range linesForward(f) {
		if err != nil {
			return 0, err
		}
		if batchEnded {
			return 0, damage
		}
		number++
		size += int64(len(raw))
		l, err := end.follow(raw)
		if errors.As(err, new(*NewerFormatError)) {
			return 0, fmt.Errorf("%s: %w", f.Name(), err)
		}
		if damage == nil && err != nil {
			damage = &DamagedError{Problem{File: f.Name(), Line: number, Message: err.Error()}}
		}
		switch {
		case damage != nil:
			batchEnded = l.checkpoint != nil
		case l.checkpoint == nil:
			if l, err = l.unseal(cipher); err != nil && unreadable == nil {
				unreadable = &DamagedError{Problem{File: f.Name(), Line: number, Message: err.Error()}}
			}
			batch.charge(l)
		case unreadable != nil: // The batch is complete, so this is no torn write.
			return 0, unreadable
		default:
			for account, runs := range batch {
				usage[account] = append(usage[account], runs...)
			}
			clear(batch)
			h.link, h.checkpoint, h.size = end, *l.checkpoint, size
			h.bytes = l.checkpoint.Bytes + int64(len(raw))
		}
	}
	if h.size == 0 { // a file is created atomically with its first checkpoint
		return 0, cmp.Or(damage, &DamagedError{Problem{File: f.Name(), Message: "the file is empty"}})
	}
	return size, nil
}

// checkOwn returns an error unless this chain wrote the checkpoint to the given file.
func (c *chain) checkOwn(p *Checkpoint, file uint64) error {
	switch {
	case p.Cluster != c.ClusterID || p.Node != c.NodeID || p.Category != c.category.String():
		return fmt.Errorf("the file belongs to the %s log of node %s in cluster %s", p.Category, p.Node, p.Cluster)
	case !p.signedBy(c.publicKey()):
		return errors.New("the last checkpoint is not signed with this node's key")
	case !p.belongsIn(file):
		return errMoved
	}
	return nil
}

// resume prepares a loaded chain for writing. It discards everything after the last checkpoint,
// even well-formed lines, so that the node never signs what someone appended while it was down.
// Raft replays the entries from which any genuine lines were derived.
func (c *chain) resume(torn int64) error {
	if err := c.openAges(); err != nil {
		return err
	}
	h := c.head.Load()
	if h.size == 0 {
		return c.rotateIfDue()
	}
	active, err := c.openFile(filePath(c.Dir, c.category, h.file))
	if err != nil {
		return err
	}
	c.active, c.dirty = active, true // a killed process may not have synced its last batch
	if err := c.rollBack(); err != nil {
		return err
	}
	if torn > 0 {
		r := c.ownRecord("audit.recover")
		r.Details = activity.Details(map[string]int64{"discarded_bytes": torn})
		if err := c.commit(*h, appendRecord(nil, &r)); err != nil {
			return err
		}
	}
	return c.prune()
}
