package audit

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/age"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

const (
	// maxScanBytes bounds the work and the size of one page.
	maxScanBytes = 1 << 20
	// maxClockSkew is how far the leader's clock, which dates records, is assumed to be ahead of
	// this node's, which dates checkpoints.
	maxClockSkew = time.Hour
)

// ErrPageToken is returned by List for a token that it did not issue.
var ErrPageToken = errors.New("not issued by this node for this category")

// Query selects records. Zero filters match every record.
type Query struct {
	Category                     activity.Category
	Principal, Namespace, Result string
	// Action also matches by its first part: "token" matches "token.create".
	Action string
	// Prefix matches lock names by whole segments.
	Prefix string
	// Target matches a part of a target or a lock name, in any case.
	Target string
	// Since is inclusive, and Until is exclusive.
	Since, Until time.Time
	// Limit is the maximum number of records. It must be positive.
	Limit     int
	PageToken string
}

// Page is a part of the result of a query.
type Page struct {
	// Lines are the matching lines, newest first, and then the copies. There can be none even if more
	// pages follow.
	Lines [][]byte
	// NextToken is empty on the last page.
	NextToken string
}

// position is the offset in a file before which a listing continues.
type position struct {
	file   uint64
	offset int64
	copies bool // the second pass, which lists the copies that retention has made
}

// List returns a page of records, after reading about 1 MiB at most. It does not verify them.
func (l *Log) List(q Query) (Page, error) {
	if q.PageToken == "" {
		_ = l.requestFlush(false) // what is already on a full disk can still be listed
	}
	c := &l.chains[q.Category]
	h := c.head.Load()
	s := search{Query: q, cipher: l.keys.cipher, at: position{h.file, h.size, false}, budget: maxScanBytes, ages: c.ages.Ledger, now: l.config.Clock.Read().Latest()}
	tokenPrefix := l.config.NodeID + "/" + q.Category.String() + "/"
	if q.PageToken != "" {
		rest, ok := strings.CutPrefix(q.PageToken, tokenPrefix)
		if strings.Count(rest, "/") == 1 { // format 0 has no second pass
			rest += "/false"
		}
		if _, err := fmt.Sscanf(rest, "%d/%d/%t", &s.at.file, &s.at.offset, &s.at.copies); err != nil || !ok || s.at.offset < 0 {
			return Page{}, ErrPageToken
		}
	}
	files, err := listFiles(l.config.Dir, q.Category)
	if err != nil {
		return Page{}, err
	}
	more, err := s.scanFiles(l.config.Dir, files)
	if err == nil && !more && !s.exhausted && !s.at.copies && h.checkpoint.FirstSeq > 1 {
		s.at = position{h.file, h.size, true}
		more, err = s.scanFiles(l.config.Dir, files)
	}
	if err != nil || !more {
		return Page{Lines: s.lines}, err
	}
	return Page{s.lines, fmt.Sprintf("%s%d/%d/%t", tokenPrefix, s.at.file, s.at.offset, s.at.copies)}, nil
}

// search is the state of one call to List.
type search struct {
	Query
	cipher    encryption.Cipher
	ages      *age.Ledger
	now       time.Time
	at        position
	budget    int
	lines     [][]byte
	exhausted bool // all remaining records precede Since, as do the copies, which are older
}

func (s *search) full() bool { return len(s.lines) >= s.Limit || s.budget <= 0 }

// scanFiles continues the current pass, and reports whether the page was full before its end.
func (s *search) scanFiles(dir string, files []uint64) (more bool, err error) {
	for _, seq := range slices.Backward(files) {
		if seq > s.at.file {
			continue
		}
		if seq < s.at.file {
			s.at.file, s.at.offset = seq, math.MaxInt64
		}
		switch err := s.scan(filePath(dir, s.Category, seq)); {
		case s.exhausted || errors.Is(err, fs.ErrNotExist): // retention may have just removed it
			return false, nil
		case err != nil || s.full():
			return true, err
		}
	}
	return false, nil
}

func (s *search) scan(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	s.at.offset = min(s.at.offset, info.Size())
	for raw, err := range linesBackward(f, s.at.offset) {
		if err != nil {
			return err
		}
		s.at.offset -= int64(len(raw))
		s.budget -= len(raw)
		if raw, err = unsealText(s.cipher, raw); err != nil {
			return fmt.Errorf("%s at byte %d: %w", info.Name(), s.at.offset, err)
		}
		var l struct {
			activity.Record
			Checkpoint *Checkpoint `json:"checkpoint"`
		}
		switch err := json.Unmarshal(raw, &l); {
		case err != nil:
			return fmt.Errorf("%s at byte %d: %w", info.Name(), s.at.offset, errMalformed)
		case l.Checkpoint != nil:
			s.exhausted = s.precedes(l.Checkpoint)
		case (l.CopyOf != 0) == s.at.copies && s.matches(&l.Record):
			s.lines = append(s.lines, raw)
		}
		if s.full() || s.exhausted {
			break
		}
	}
	return nil
}

// precedes reports whether everything up to a checkpoint was written before Since. The checkpoint's date is not
// enough, because a slow clock would then hide all earlier records.
func (s *search) precedes(c *Checkpoint) bool {
	return c.Time.Add(maxClockSkew).Before(s.Since) && s.now.After(s.Since) && s.ages.Age(c.Seq+1) >= s.now.Sub(s.Since)
}

func (q *Query) matches(r *activity.Record) bool {
	if r.Action == actionClock && (!q.Since.IsZero() || !q.Until.IsZero()) { // the misdated records might have matched
		return true
	}
	if r.Time.Before(q.Since) {
		return false
	}
	if r.Action == actionGap { // the missing records, which are older, might have matched
		return true
	}
	equal := func(filter, value string) bool { return filter == "" || filter == value }
	return (q.Until.IsZero() || r.Time.Before(q.Until)) &&
		equal(q.Principal, r.Principal) && equal(q.Namespace, r.Namespace) && equal(q.Result, r.Result) &&
		(equal(q.Action, r.Action) || strings.HasPrefix(r.Action, q.Action+".")) &&
		(q.Target == "" || r.Concerns(q.Target)) &&
		(q.Prefix == "" || slices.ContainsFunc(r.Locks, func(l activity.Lock) bool {
			return lockname.InSubtree(l.Name, q.Prefix)
		}))
}
