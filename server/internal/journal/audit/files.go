package audit

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/journal/activity"
)

// filePath returns the path of the file whose first line has the given sequence number.
func filePath(dir string, category activity.Category, seq uint64) string {
	return filepath.Join(dir, fmt.Sprintf("%s-%016d.jsonl", category, seq))
}

// parseName returns the sequence number in the name of a category's file.
func parseName(name string, category activity.Category) (seq uint64, ok bool) {
	digits := strings.TrimSuffix(strings.TrimPrefix(name, category.String()+"-"), ".jsonl")
	seq, err := strconv.ParseUint(digits, 10, 64)
	return seq, err == nil && filePath("", category, seq) == name
}

func isChainFile(name string) bool {
	for _, category := range activity.Categories {
		if _, ok := parseName(name, category); ok {
			return true
		}
	}
	return false
}

// isStagedFile reports whether a name is the one that a file has while it is being created.
func isStagedFile(name string) bool {
	name, ok := strings.CutSuffix(name, fsutil.TempSuffix)
	return ok && isChainFile(name)
}

// listFiles returns the first sequence number of each file of a category, in ascending order.
func listFiles(dir string, category activity.Category) ([]uint64, error) {
	entries, err := os.ReadDir(dir)
	var files []uint64
	for _, e := range entries {
		if seq, ok := parseName(e.Name(), category); ok {
			files = append(files, seq)
		}
	}
	return files, err
}

// linesForward yields the lines of r with their newlines. Each is valid until the next.
func linesForward(r io.Reader) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		s := bufio.NewScanner(r)
		s.Buffer(make([]byte, 64<<10), maxLineBytes)
		s.Split(func(data []byte, atEOF bool) (int, []byte, error) {
			n, _, err := bufio.ScanLines(data, atEOF)
			if n == 0 {
				return 0, nil, err
			}
			return n, data[:n], err
		})
		for s.Scan() {
			if !yield(s.Bytes(), nil) {
				return
			}
		}
		if s.Err() != nil {
			yield(nil, s.Err())
		}
	}
}

// linesBackward yields the lines of r that precede the offset end, last first, with their newlines.
func linesBackward(r io.ReaderAt, end int64) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		var buf []byte // bytes from end onward that have not been yielded
		for end > 0 || len(buf) > 0 {
			start := bytes.LastIndexByte(buf[:max(len(buf)-1, 0)], '\n') + 1
			if start > 0 || end == 0 {
				if !yield(buf[start:], nil) {
					return
				}
				buf = buf[:start]
				continue
			}
			if len(buf) > maxLineBytes {
				yield(nil, errMalformed)
				return
			}
			n := min(end, int64(max(len(buf), 64<<10)))
			grown := make([]byte, int(n)+len(buf))
			copy(grown[n:], buf)
			buf, end = grown, end-n
			if _, err := r.ReadAt(buf[:n], end); err != nil {
				yield(nil, err)
				return
			}
		}
	}
}

// initialCheckpoint returns the checkpoint on the first line of f, or nil if there is none, and the size
// of that line.
func initialCheckpoint(f *os.File) (c *Checkpoint, size int64, err error) {
	next, stop := iter.Pull2(linesForward(f))
	defer stop()
	raw, err, _ := next()
	l, _ := parseLine(raw)
	return l.checkpoint, int64(len(raw)), err
}

// finalCheckpoint returns the size of f and the checkpoint on its last line, or nil if there is none.
func finalCheckpoint(f *os.File) (c *Checkpoint, size int64, err error) {
	info, err := f.Stat()
	if err != nil {
		return nil, 0, err
	}
	next, stop := iter.Pull2(linesBackward(f, info.Size()))
	defer stop()
	raw, err, _ := next()
	l, _ := parseLine(raw)
	return l.checkpoint, info.Size(), err
}

// follow checks that a line continues the chain, and advances l past it. The zero link accepts any
// checkpoint as the start of the chain. It does not check signatures.
func (l *link) follow(raw []byte) (line, error) {
	parsed, err := parseLine(raw)
	if err != nil {
		return parsed, err
	}
	if *l == (link{}) {
		if parsed.checkpoint == nil {
			return parsed, errors.New("the file does not start with a checkpoint: lines were removed or reordered")
		}
		*l = parsed.checkpoint.link()
	}
	switch {
	case parsed.seq != l.seq+1:
		return parsed, fmt.Errorf("found sequence number %d instead of %d: lines were removed, inserted or reordered", parsed.seq, l.seq+1)
	case parsed.link != l.next(parsed.body):
		return parsed, errors.New("hash mismatch: the line was modified")
	case parsed.checkpoint != nil && parsed.checkpoint.link() != *l:
		return parsed, errors.New("the checkpoint signs different lines: the chain was rewritten since the previous checkpoint")
	}
	*l = parsed.link
	return parsed, nil
}
