package wal

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holdfast-dev/holdfast/server/internal/fsutil"
	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

const (
	// PageSize is the alignment of blocks. An append never touches a page of an earlier block, so a
	// torn write cannot corrupt acknowledged entries.
	PageSize        = 4096
	blockHeaderSize = 16 // epoch (8 bytes), content length (4), CRC-32C (4)
	blockVersion    = 1  // first byte of the header block; the node ID follows
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// blockFile stores checksummed blocks in a preallocated file:
//
//	| header page | segment 0 | segment 1 |
//
// The header block holds the current epoch and the node ID. Readers ignore blocks from another
// epoch and blocks with a bad checksum, so a torn append looks as if it never happened.
//
// A blockFile is not safe for concurrent use.
type blockFile struct {
	file        *os.File
	segmentSize int    // in bytes
	offset      int64  // file offset of the next block
	inSecond    bool   // whether segment 1 is the active one
	epoch       uint64 // random, so that client data cannot forge a valid block
	buf         []byte // reused by encodeBlock
}

// openBlockFile opens the file at path. A missing file is created at its full size, because syncing
// a write to allocated space takes about half as long as syncing one that extends the file. The
// caller must call rotate and startEpoch before the first append.
func openBlockFile(path string, segmentSize int) (*blockFile, error) {
	f := &blockFile{segmentSize: segmentSize, inSecond: true} // the first rotate selects segment 0
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		content := make([]byte, blockFileSize(segmentSize))
		copy(content, f.newEpochHeader(""))
		if err := fsutil.WriteFileAtomic(filepath.Dir(path), filepath.Base(path), content); err != nil {
			return nil, err
		}
	}
	var err error
	if f.file, err = os.OpenFile(path, os.O_RDWR, 0); err != nil {
		return nil, err
	}
	return f, nil
}

func blockFileSize(segmentSize int) int { return PageSize + 2*segmentSize }

// newEpochHeader picks a new epoch and returns its header block.
func (f *blockFile) newEpochHeader(owner string) []byte {
	var epoch [8]byte
	_, _ = rand.Read(epoch[:]) // never fails
	f.epoch = binary.BigEndian.Uint64(epoch[:])
	return f.encodeBlock(append([]byte{blockVersion}, owner...))
}

// encodeBlock adds the block header and padding. The result is valid until the next call.
func (f *blockFile) encodeBlock(content []byte) []byte {
	b := binary.BigEndian.AppendUint64(f.buf[:0], f.epoch)
	b = binary.BigEndian.AppendUint32(b, uint32(len(content)))
	b = binary.BigEndian.AppendUint32(b, blockChecksum(b, content))
	b = append(b, content...)
	f.buf = append(b, make([]byte, roundUpToPage(len(b))-len(b))...)
	return f.buf
}

func blockChecksum(header, content []byte) uint32 {
	return crc32.Update(crc32.Checksum(header[:12], castagnoli), castagnoli, content)
}

func roundUpToPage(bytes int) int { return (bytes + PageSize - 1) / PageSize * PageSize }

// fits reports whether a block with the given content length fits into the rest of the active
// segment, and whether it would fit into an empty segment.
func (f *blockFile) fits(content int) (inActive, inEmpty bool) {
	size, end := roundUpToPage(blockHeaderSize+content), PageSize+f.segmentSize
	if f.inSecond {
		end += f.segmentSize
	}
	return int(f.offset)+size <= end, size <= f.segmentSize
}

// append writes and syncs one block, which must fit into the active segment.
func (f *blockFile) append(content []byte) error {
	block := f.encodeBlock(content)
	if err := f.write(block, f.offset); err != nil {
		return err
	}
	f.offset += int64(len(block))
	return nil
}

func (f *blockFile) write(block []byte, offset int64) error {
	if _, err := f.file.WriteAt(block, offset); err != nil {
		return err
	}
	return datadir.Datasync(f.file)
}

// rotate switches to the start of the other segment. Later appends overwrite its blocks.
func (f *blockFile) rotate() {
	f.inSecond = !f.inSecond
	f.offset = PageSize
	if f.inSecond {
		f.offset += int64(f.segmentSize)
	}
}

// startEpoch durably invalidates all existing blocks.
func (f *blockFile) startEpoch(owner string) error { return f.write(f.newEpochHeader(owner), 0) }

// ReadBlocks returns the contents of the current epoch's blocks, in file order rather than log
// order, and the ID of the node that wrote them. A missing file has no blocks.
func ReadBlocks(path string, segmentSize int) (contents [][]byte, owner string, err error) {
	return scanBlocks(path, segmentSize, new(bool))
}

// scanBlocks is like ReadBlocks, and sets damaged if it skips a block of the current epoch.
func scanBlocks(path string, segmentSize int, damaged *bool) (contents [][]byte, owner string, err error) {
	file, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, "", nil
	}
	if err != nil {
		return nil, "", err
	}
	epoch, header, ok := readBlock(file)
	switch {
	case !ok || len(header) == 0:
		return nil, "", datadir.Corruptionf("WAL header: checksum mismatch")
	case header[0] > blockVersion:
		return nil, "", datadir.UnsupportedVersionf("unsupported WAL format %d", header[0])
	case len(file) != blockFileSize(segmentSize):
		return nil, "", datadir.Corruptionf("WAL is %d bytes long, expected %d", len(file), blockFileSize(segmentSize))
	}
	for offset := PageSize; offset < len(file); {
		blockEpoch, content, ok := readBlock(file[offset:])
		if !ok || blockEpoch != epoch {
			*damaged = *damaged || !ok && (blockEpoch == epoch || isValidIn(epoch, file[offset:], content))
			offset += PageSize
			continue
		}
		contents = append(contents, content)
		offset += roundUpToPage(blockHeaderSize + len(content))
	}
	return contents, string(header[1:]), nil
}

// isValidIn reports whether the block at the start of b would be valid if it had the given epoch.
func isValidIn(epoch uint64, b, content []byte) bool {
	header := append(binary.BigEndian.AppendUint64(nil, epoch), b[8:blockHeaderSize]...)
	return binary.BigEndian.Uint32(header[12:]) == blockChecksum(header, content)
}

// readBlock decodes the block at the start of b. ok is false if there is no valid block.
func readBlock(b []byte) (epoch uint64, content []byte, ok bool) {
	if len(b) < blockHeaderSize {
		return 0, nil, false
	}
	header, content := b[:blockHeaderSize], b[blockHeaderSize:]
	size := binary.BigEndian.Uint32(header[8:])
	if uint64(size) > uint64(len(content)) {
		return binary.BigEndian.Uint64(header), nil, false
	}
	content = content[:size:size]
	return binary.BigEndian.Uint64(header), content, binary.BigEndian.Uint32(header[12:]) == blockChecksum(header, content)
}
