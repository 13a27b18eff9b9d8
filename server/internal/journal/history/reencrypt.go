package history

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// Reencrypt rewrites the files that use a data key other than primary, so that the other keys can be
// retired (HF-20.7). It can be repeated after an error or a crash, but must not run concurrently with
// itself. Recording and queries continue meanwhile.
func (l *Log) Reencrypt(ctx context.Context, primary encryption.KeyID) error {
	l.files.mu.Lock()
	l.files.active = nil // the existing segments no longer change
	segments := slices.Clone(l.files.segments)
	l.files.mu.Unlock()
	l.mu.Lock()
	blocks := l.blocks
	l.mu.Unlock()

	bySegment := map[*segment][]*block{}
	for _, b := range blocks {
		bySegment[b.segment] = append(bySegment[b.segment], b)
	}
	temp := filepath.Join(l.config.Dir, "reencrypt.tmp")
	defer func() { _ = os.Remove(temp) }()
	for _, s := range segments {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := l.reencryptSegment(s, bySegment[s], primary, temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("re-encrypt the lock history: %w", err)
		}
	}
	return syncPath(l.config.Dir)
}

func (l *Log) reencryptSegment(s *segment, blocks []*block, primary encryption.KeyID, temp string) error {
	src, err := os.Open(s.path)
	if err != nil {
		return err
	}
	defer func() { _ = src.Close() }()
	prefix := make([]byte, encryption.PrefixSize)
	if _, err := src.ReadAt(prefix, frameBytes); err == nil && primary.Matches(prefix) {
		return nil // later blocks cannot have an older key
	}
	dst, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err := errors.Join(l.copyBlocks(dst, src, blocks), dst.Sync(), dst.Close()); err != nil {
		return err
	}
	l.files.mu.Lock()
	defer l.files.mu.Unlock()
	if !slices.Contains(l.files.segments, s) {
		return nil // retention has deleted it
	}
	return os.Rename(temp, s.path)
}

// copyBlocks encrypts blocks with the current key. Their sizes do not change, so the index remains valid.
// Of a corrupt block, only the frame is copied.
func (l *Log) copyBlocks(dst, src *os.File, blocks []*block) error {
	var stored []byte
	for _, b := range blocks {
		parts, err := l.codec.readParts(src, b)
		if err == nil {
			stored, _, err = l.codec.appendBlock(stored[:0], b, parts)
		}
		if errors.Is(err, errCorrupt) {
			l.markCorrupt(b)
			stored = l.codec.appendFrame(stored[:0], b, b.sizes)
		} else if err != nil {
			return err
		}
		if _, err := dst.WriteAt(stored, b.offset); err != nil {
			return err
		}
	}
	return nil
}
