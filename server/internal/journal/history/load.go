package history

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// load builds the index from the frames of the stored blocks. It verifies the contents only of the last
// blocks, which a crash may have torn, and forgets those that are damaged so that log replay replaces them.
func (l *Log) load() {
	entries, err := os.ReadDir(l.config.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		l.config.Logger.Warn("cannot list the lock history", "error", err)
	}
	for _, e := range entries {
		var sequence uint64
		if _, err := fmt.Sscanf(e.Name(), segmentFormat, &sequence); err != nil || e.Name() != fmt.Sprintf(segmentFormat, sequence) {
			continue
		}
		s := &segment{path: filepath.Join(l.config.Dir, e.Name())}
		err := l.loadSegment(s)
		l.damagedTail = err != nil
		if err != nil {
			l.config.Logger.Warn("ignoring the rest of a file of the lock history", "file", s.path, "error", err)
		}
		l.files.segments, l.files.sequence, l.files.bytes = append(l.files.segments, s), sequence, l.files.bytes+s.size
	}
	l.metrics.size.Set(float64(l.files.bytes))

	r := reader{codec: l.codec}
	defer r.close()
	for i, b := range slices.Backward(l.blocks) {
		if r.verify(b) == nil {
			break
		}
		l.blocks, l.damagedTail = l.blocks[:i], true
	}
}

func (l *Log) loadSegment(s *segment) error {
	info, err := os.Stat(s.path)
	if err != nil {
		return err
	}
	s.size = info.Size()
	f, err := os.Open(s.path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	for offset := int64(0); offset < s.size; {
		b, err := l.codec.readFrame(f, offset)
		if err != nil {
			l.markDamagedHead(s, info.ModTime())
			return err
		}
		for n := len(l.blocks); n > 0 && l.blocks[n-1].To.Pos > b.From.Pos; n-- {
			l.blocks = l.blocks[:n-1] // it was torn, and b replaces it
		}
		b.segment, s.last, s.newest = s, b.To.Pos, b.To.Wall
		l.blocks, offset = append(l.blocks, b), offset+b.size()
	}
	return nil
}

// markDamagedHead adds a corrupt block to an empty index, so that the loss of the oldest file is not
// reported as retention.
func (l *Log) markDamagedHead(s *segment, modified time.Time) {
	if len(l.blocks) == 0 {
		b := &block{segment: s}
		b.corrupt.Store(true)
		l.blocks, s.newest = append(l.blocks, b), modified.UnixMicro()
	}
}

// reader reads stored blocks. It keeps the last file open.
type reader struct {
	codec codec
	file  *os.File
}

func (r *reader) close() {
	if r.file != nil {
		_ = r.file.Close()
		r.file = nil
	}
}

// read returns a part of a block. The error is errCorrupt if it is damaged or its file is gone.
func (r *reader) read(b *block, part int) (data []byte, err error) {
	// The second attempt opens the file again, in case Reencrypt has replaced it and its key is retired.
	for range 2 {
		if r.file == nil || r.file.Name() != b.segment.path {
			r.close()
			if r.file, err = os.Open(b.segment.path); errors.Is(err, fs.ErrNotExist) {
				return nil, errCorrupt
			} else if err != nil {
				return nil, err
			}
		}
		if data, err = r.codec.readPart(r.file, b, part); err == nil {
			break
		}
		r.close()
	}
	return data, err
}

func (r *reader) verify(b *block) error {
	_, filterErr := r.read(b, partFilter)
	_, recordsErr := r.read(b, partRecords)
	return errors.Join(filterErr, recordsErr)
}

// markCorrupt turns a block into a gap.
func (l *Log) markCorrupt(b *block) {
	l.mu.Lock()
	retained := len(l.blocks) > 0 && l.blocks[0].From.Pos <= b.From.Pos
	l.mu.Unlock()
	if !b.corrupt.Swap(true) && retained {
		l.metrics.countGap(Corruption)
		l.config.Logger.Warn("corrupt block in the lock history", "file", b.segment.path, "offset", b.offset)
	}
}
