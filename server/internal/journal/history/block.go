package history

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"math/bits"
	"sync/atomic"

	"github.com/klauspost/compress/s2"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/security/encryption"
)

// A stored block has three parts, each followed by its CRC-32C:
//
//	frame    in plain text; contains only positions, times and sizes
//	filter   encrypted
//	records  compressed with S2, then encrypted
const (
	partFilter = iota
	partRecords

	// A block has the lowest format that can represent it, so that a node can be rolled back until the cluster
	// has activated numbered permits or cached locks.
	firstFormat    = 1
	numberedFormat = 2
	cachedFormat   = 3
	maxFormat      = cachedFormat

	maxPartBytes = 1 << 20 // bounds allocations for corrupt input

	// oldAge is the age from which a grant or request counts as old.
	oldAge lockcmd.Millis = 2000
)

var (
	errCorrupt = errors.New("corrupt block")
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	frameBytes = int64(binary.Size(frame{}) + crc32.Size)
)

// header describes a block, which has every record after From up to and including To.
type header struct {
	From, To         mark
	MinWall, MaxWall int64          // wall time can go backward when the leader changes
	MinSince         lockcmd.Millis // of the oldest grant or request that has a record in the block
	Cause            Cause          // why records are missing before From, if this was known when writing
}

func newHeader(from mark, cause Cause) header {
	return header{From: from, To: from, MinWall: math.MaxInt64, MinSince: math.MaxInt64, Cause: cause}
}

func (h *header) extend(to mark) {
	h.To, h.MinWall, h.MaxWall = to, min(h.MinWall, to.Wall), max(h.MaxWall, to.Wall)
}

func (h *header) isEmpty() bool { return h.From.Pos == h.To.Pos }

// isOld reports whether a grant or request began well before the block. The filter marks such records,
// so that a search for the end of a long hold can skip the blocks with only short holds of that lock.
func (h *header) isOld(since lockcmd.Millis) bool { return since < h.From.Cluster-oldAge }

// frame is the first part of a stored block.
type frame struct {
	Version uint8
	Header  header
	Sizes   [2]uint32 // of the other parts, including their checksums
}

// block is an entry of the index. Only corrupt ever changes.
type block struct {
	header
	format  uint8
	sizes   [2]uint32
	corrupt atomic.Bool
	segment *segment // nil if the block has not been written yet
	offset  int64
	records []byte // set only if segment is nil
}

func (b *block) size() int64 {
	return frameBytes + int64(b.sizes[partFilter]) + int64(b.sizes[partRecords])
}

// codec converts blocks to and from their stored form. The checksums include the node ID, so that the
// files of another cluster are never taken for this one's.
type codec struct {
	cipher encryption.Cipher
	seed   uint32
}

func (c codec) appendChecked(dst, data []byte) []byte {
	return binary.LittleEndian.AppendUint32(append(dst, data...), crc32.Update(c.seed, castagnoli, data))
}

func (c codec) readChecked(f io.ReaderAt, offset, size int64) ([]byte, error) {
	if size < crc32.Size || size > maxPartBytes {
		return nil, errCorrupt
	}
	stored := make([]byte, size)
	_, err := f.ReadAt(stored, offset)
	data := stored[:size-crc32.Size]
	if errors.Is(err, io.EOF) || err == nil && crc32.Update(c.seed, castagnoli, data) != binary.LittleEndian.Uint32(stored[len(data):]) {
		return nil, errCorrupt
	}
	return data, err
}

func appendFixed(dst []byte, v any) []byte {
	dst, _ = binary.Append(dst, binary.LittleEndian, v) // fails only for a type without a fixed size
	return dst
}

// associatedData binds a part to its block, and authenticates the header.
func (b *block) associatedData(part int) []byte {
	return appendFixed(append([]byte("history"), byte(part)), &b.header)
}

func (c codec) appendFrame(dst []byte, b *block, sizes [2]uint32) []byte {
	return c.appendChecked(dst, appendFixed(nil, &frame{b.format, b.header, sizes}))
}

// appendBlock appends the stored form of a block, given its filter and compressed records.
func (c codec) appendBlock(dst []byte, b *block, parts [2][]byte) (_ []byte, sizes [2]uint32, err error) {
	for i := range parts {
		if parts[i], err = c.cipher.Encrypt(parts[i], b.associatedData(i)); err != nil {
			return dst, sizes, err
		}
		sizes[i] = uint32(len(parts[i]) + crc32.Size)
	}
	dst = c.appendFrame(dst, b, sizes)
	return c.appendChecked(c.appendChecked(dst, parts[partFilter]), parts[partRecords]), sizes, nil
}

func (c codec) readFrame(f io.ReaderAt, offset int64) (*block, error) {
	data, err := c.readChecked(f, offset, frameBytes)
	if err != nil {
		return nil, err
	}
	var fr frame
	if _, err := binary.Decode(data, binary.LittleEndian, &fr); err != nil || fr.Version < firstFormat {
		return nil, errCorrupt
	}
	if fr.Version > maxFormat {
		return nil, fmt.Errorf("the block has format %d, but this version supports up to %d", fr.Version, maxFormat)
	}
	return &block{header: fr.Header, format: fr.Version, sizes: fr.Sizes, offset: offset}, nil
}

// readPart returns the filter or the compressed records of a block.
func (c codec) readPart(f io.ReaderAt, b *block, part int) ([]byte, error) {
	offset := b.offset + frameBytes
	if part == partRecords {
		offset += int64(b.sizes[partFilter])
	}
	data, err := c.readChecked(f, offset, int64(b.sizes[part]))
	if err != nil {
		return nil, err
	}
	data, err = c.cipher.Decrypt(data, b.associatedData(part))
	if err != nil || part == partFilter && (len(data) < 8 || bits.OnesCount(uint(len(data))) != 1) {
		return nil, errCorrupt
	}
	return data, nil
}

func (c codec) readParts(f io.ReaderAt, b *block) (parts [2][]byte, err error) {
	for i := 0; i < len(parts) && err == nil; i++ {
		parts[i], err = c.readPart(f, b, i)
	}
	return parts, err
}

func decompress(dst, src []byte) ([]byte, error) {
	if n, err := s2.DecodedLen(src); err != nil || n > maxPartBytes {
		return nil, errCorrupt
	}
	dst, err := s2.Decode(dst, src)
	if err != nil {
		return nil, errCorrupt
	}
	return dst, nil
}
