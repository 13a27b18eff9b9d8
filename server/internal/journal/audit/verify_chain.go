package audit

import (
	"bytes"
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// A running node may be in the middle of a write, or of deleting expired files. A reader waits this long
// for it to finish.
const (
	settleTimeout  = 2 * time.Second
	settleInterval = 20 * time.Millisecond
)

// chainReader verifies one chain.
type chainReader struct {
	Summary
	// The files stay open and are read up to fixed sizes, so that a running node's writes and
	// retention do not interfere.
	files  []openedFile
	cipher encryption.Cipher // nil to leave records sealed
	sealed bool              // a record was left sealed

	at          Problem // location of the current line
	first, last *Checkpoint
	exported    map[uint64][]Checkpoint // by Seq; removed when found
	misplaced   *Problem                // the first copy of an entry that the chain covers
	format0End  uint64                  // last Raft index that a checkpoint of format 0 covers
	inherited   uint64                  // last Raft index before the recovery with which the chain starts, or 0
}

type openedFile struct {
	*os.File
	seq  uint64
	size int64
}

// open reads the keys last, because a running node may add one for the records that it writes meanwhile.
func (r *chainReader) open(dir string, category activity.Category, cipherOf func(string) (encryption.Cipher, error)) error {
	err := r.openSettled(dir, category)
	if err == nil && cipherOf != nil {
		r.cipher, err = cipherOf(dir)
	}
	return err
}

func (r *chainReader) openSettled(dir string, category activity.Category) error {
	r.Category, r.at.File = category.String(), dir
	for start := time.Now(); ; time.Sleep(max(settleInterval, time.Since(start)/4)) {
		settled, err := r.openFiles(dir, category)
		if settled || time.Since(start) >= settleTimeout {
			return err
		}
		r.close()
	}
}

// openFiles opens the files of the chain, and reports whether they are as a node leaves them between writes.
func (r *chainReader) openFiles(dir string, category activity.Category) (settled bool, err error) {
	files, err := listFiles(dir, category)
	var end *Checkpoint
	for _, seq := range files {
		path := filePath(dir, category, seq)
		if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
			continue // checkEntries reports it, and opening a pipe would block
		}
		f, err := os.Open(path)
		if err != nil {
			return !errors.Is(err, fs.ErrNotExist), err
		}
		var size int64
		end, size, err = finalCheckpoint(f)
		r.files = append(r.files, openedFile{f, seq, size})
		if err != nil {
			return false, fmt.Errorf("%s: %w", path, err)
		}
	}
	return len(r.files) == 0 || end != nil && end.FirstSeq == r.files[0].seq, err
}

func (r *chainReader) close() {
	for _, f := range r.files {
		f.Close()
	}
	r.files = nil
}

// lines yields the lines of all files, checking the hash chain and the files' names, and updating r.at.
func (r *chainReader) lines() iter.Seq2[line, error] {
	return func(yield func(line, error) bool) {
		var end link
		for _, f := range r.files {
			r.at = Problem{File: f.Name()}
			if f.size == 0 && !yield(line{}, errors.New("the file is empty")) {
				return
			}
			for raw, err := range linesForward(io.NewSectionReader(f, 0, f.size)) {
				r.at.Line++
				var l line
				if err == nil {
					l, err = end.follow(raw)
				}
				if err == nil && (r.at.Line == 1 && l.seq != f.seq || l.checkpoint != nil && !l.checkpoint.belongsIn(f.seq)) {
					err = errMoved
				}
				if err == nil && r.cipher != nil {
					l, err = l.unseal(r.cipher)
				}
				if !yield(l, err) {
					return
				}
			}
		}
	}
}

// verify fills in the summary, or returns the first problem and leaves its location in r.at.
func (r *chainReader) verify(trust Trust) error {
	unsigned := 0
	for l, err := range r.lines() {
		switch {
		case err != nil:
		case l.checkpoint != nil:
			unsigned, err = 0, r.checkCheckpoint(l.checkpoint, trust)
		default:
			unsigned, err = unsigned+1, r.addRecord(l)
		}
		if err != nil {
			return err
		}
	}
	switch {
	case r.last == nil:
		return fmt.Errorf("there are no %s files: they were removed, or this is not an audit directory", r.Category)
	case unsigned > 0:
		return fmt.Errorf("the last %d records are not signed: the file was cut or extended, or the node crashed and has not restarted", unsigned)
	case r.first.Seq+1 > r.last.FirstSeq:
		r.at = Problem{File: r.files[0].Name(), Line: 1}
		return fmt.Errorf("sequence numbers %d to %d were removed, and not by retention", r.last.FirstSeq, r.first.Seq)
	case r.first.Seq+1 < r.last.FirstSeq:
		r.at = Problem{File: r.files[0].Name()}
		return errors.New("retention has removed the file: it was restored, or the node crashed and has not restarted")
	case r.misplaced != nil:
		r.at = *r.misplaced
		return errors.New("the record is marked as a copy, but retention has not removed its entry")
	}
	r.Node, r.Entries, r.Signed = r.last.Node, Range{r.first.Index + 1, r.last.Index}, r.last.Time
	return r.checkExportedFound()
}

func (r *chainReader) addRecord(l line) error {
	r.Records++
	if l.sealed != nil && !r.sealed {
		r.sealed = true
		if _, err := os.Stat(filepath.Join(filepath.Dir(r.at.File), keysetFile)); err != nil {
			return errNoKeyset
		}
	}
	record, err := decodeRecord(l)
	switch {
	case err != nil:
	case l.copyOf != 0:
		// Copies are not compared with other nodes, so they must not concern the entries that are. This is
		// reported last, because a restored file would also explain it.
		if record.Index > r.first.Index && r.misplaced == nil {
			r.misplaced = &Problem{File: r.at.File, Line: r.at.Line}
		}
	case record.Action == actionGap:
		var gap Range
		err = json.Unmarshal(record.Details, &gap)
		r.Gaps = append(r.Gaps, gap)
	case record.Action == actionRecover && slices.Equal(r.Gaps, []Range{{1, record.Index - 1}}):
		r.inherited = record.Index - 1
	}
	return err
}

// decodeRecord accepts only the spelling that a node writes. JSON parsers disagree about others, such as
// duplicate keys and keys in another case.
func decodeRecord(l line) (r activity.Record, err error) {
	// Invalid UTF-8 is written as an escaped U+FFFD, which is not escaped when it is encoded again.
	normalize := func(b []byte) []byte { return bytes.ReplaceAll(b, []byte(`\ufffd`), []byte("\ufffd")) }
	if json.Unmarshal(l.text(), &r) != nil {
		return r, errMalformed
	}
	if encoded := r.AppendMembers(make([]byte, 0, len(l.members))); !bytes.Equal(encoded, l.members) && !bytes.Equal(normalize(encoded), normalize(l.members)) {
		return r, errors.New("the record has an unknown or duplicate key, or is not in the form that a node writes")
	}
	return r, nil
}

func (r *chainReader) checkCheckpoint(c *Checkpoint, trust Trust) error {
	if r.first == nil {
		if len(trust.Keys) > 0 && !slices.ContainsFunc(trust.Keys, func(k ed25519.PublicKey) bool { return k.Equal(c.Key) }) {
			return errors.New("the checkpoint is not signed with a trusted key")
		}
		r.first, r.exported = c, map[uint64][]Checkpoint{}
		for _, e := range trust.Checkpoints {
			// A checkpoint that retention removed is older than the remaining ones. If it is not, it
			// belongs to a different history.
			if e.Node == c.Node && e.Category == r.Category && (e.Seq >= c.Seq || e.Index > c.Index) {
				r.exported[e.Seq] = append(r.exported[e.Seq], e)
			}
		}
	}
	if !c.signedBy(r.first.Key) {
		return errors.New("invalid signature: the checkpoint or the lines before it were rewritten")
	}
	if c.Category != r.Category || c.Node != r.first.Node || c.Cluster != r.first.Cluster {
		return fmt.Errorf("the checkpoint belongs to the %s log of node %s", c.Category, c.Node)
	}
	for _, e := range r.exported[c.Seq] {
		if e.String() != c.String() {
			return errors.New("the checkpoint differs from the exported one: the log was rewritten")
		}
		r.Exported = e.Time
	}
	delete(r.exported, c.Seq)
	if c.File == 0 {
		r.format0End = c.Index
	}
	r.last = c
	return nil
}

func (r *chainReader) checkExportedFound() error {
	if len(r.exported) == 0 {
		return nil
	}
	e := r.exported[slices.Max(slices.Collect(maps.Keys(r.exported)))][0]
	change := "rewritten"
	if e.Seq > r.last.Seq {
		change = "truncated"
	}
	return fmt.Errorf("the exported checkpoint of %s, after sequence number %d, is missing: the log was %s",
		e.Time.Format(time.RFC3339), e.Seq, change)
}
