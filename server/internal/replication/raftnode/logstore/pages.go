package logstore

import (
	"bytes"
	"encoding/binary"
	"hash/fnv"
	"os"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/holdfast-dev/holdfast/server/internal/replication/raftnode/datadir"
)

// The page layout of bbolt's file format 2. Integers are in native byte order.
const (
	pageHeaderSize = 16 // ID (8 bytes), kind (2), element count (2), overflow pages (4)
	// A branch element is a key offset (4 bytes), a key size (4) and a child page (8). A leaf
	// element is flags, a key offset, a key size and a value size (4 bytes each).
	elementSize      = 16
	branchPage       = 1 // page kind
	leafPage         = 2
	bucketFlag       = 1 // the value starts with a bucket's root page, or 0 if inline
	bucketHeaderSize = 16
	metaPages        = 2  // pages 0 and 1, written alternately to commit transactions
	metaSize         = 56 // bytes after the page header, followed by their FNV-1a hash
)

// checkPages verifies that the database's pages form a valid B+tree. bbolt's own check is not
// enough: it panics on a goroutine that we cannot recover, trusts page lengths of terabytes, and
// ignores key and value sizes until it rewrites them.
//
// With linksOnly, it verifies only that the branch pages form a tree. That is enough for reading: a
// corrupt leaf causes an error or a recoverable panic, but bbolt follows a cycle until memory runs out.
func checkPages(path string, linksOnly bool) error {
	if datadir.IsMissingOrEmpty(path) {
		return nil // a new database
	}
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: boltLockTimeout})
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	return db.View(func(tx *bbolt.Tx) error {
		size := uint64(db.Info().PageSize)
		c := pageChecker{file: file, linksOnly: linksOnly, pageSize: size, seen: make([]bool, uint64(tx.Size())/size)}
		if err := c.checkMetas(); err != nil && !linksOnly {
			return err
		}
		return c.check(uint64(tx.Cursor().Bucket().Root()), nil, nil, new([]byte))
	})
}

// pageChecker holds the state of one walk over the tree.
type pageChecker struct {
	file      *os.File
	linksOnly bool
	pageSize  uint64
	seen      []bool // indexed by page ID
}

// checkMetas requires both meta pages to be valid. bbolt would fall back to the other one, silently
// undoing an acknowledged transaction. A crash cannot tear them, because each fits in one sector.
func (c pageChecker) checkMetas() error {
	for id := range uint64(metaPages) {
		var meta [metaSize + 8]byte
		if _, err := c.file.ReadAt(meta[:], int64(id*c.pageSize+pageHeaderSize)); err != nil {
			return err
		}
		sum := fnv.New64a()
		_, _ = sum.Write(meta[:metaSize]) // never fails
		if sum.Sum64() != binary.NativeEndian.Uint64(meta[metaSize:]) {
			return datadir.Corruptionf("database page %d: checksum mismatch", id)
		}
	}
	return nil
}

// read reads a page and its overflow pages into *buf. It fails if any of them was read before.
func (c pageChecker) read(id uint64, buf *[]byte) ([]byte, error) {
	var header [pageHeaderSize]byte
	if id >= uint64(len(c.seen)) {
		return nil, datadir.Corruptionf("database page %d is out of range", id)
	}
	if _, err := c.file.ReadAt(header[:], int64(id*c.pageSize)); err != nil {
		return nil, err
	}
	last := id + uint64(binary.NativeEndian.Uint32(header[12:]))
	for i := id; i <= last; i++ {
		if i == uint64(len(c.seen)) || c.seen[i] {
			return nil, datadir.Corruptionf("database page %d overlaps another page or the end of the file", id)
		}
		c.seen[i] = true
	}
	size := int((last + 1 - id) * c.pageSize)
	*buf = slices.Grow((*buf)[:0], size)[:size]
	_, err := c.file.ReadAt(*buf, int64(id*c.pageSize))
	return *buf, err
}

// check verifies the subtree at page id. Its keys must ascend within [low, high), where a nil high
// means no upper bound.
func (c pageChecker) check(id uint64, low, high []byte, buf *[]byte) error {
	page, err := c.read(id, buf)
	if err != nil {
		return err
	}
	elements, ok := parseElements(page)
	if !ok && c.linksOnly && binary.NativeEndian.Uint16(page[8:]) == leafPage {
		return nil
	}
	if !ok || binary.NativeEndian.Uint64(page) != id {
		return datadir.Corruptionf("database page %d is malformed", id)
	}
	var childBuf []byte
	for i, e := range elements {
		next := high
		if i+1 < len(elements) {
			next = elements[i+1].key
		}
		switch {
		case !c.linksOnly && (bytes.Compare(e.key, low) < 0 || next != nil && bytes.Compare(e.key, next) >= 0):
			err = datadir.Corruptionf("database page %d has keys out of order", id)
		case e.branch:
			err = c.check(e.child, e.key, next, &childBuf)
		case e.child != 0:
			err = c.check(e.child, nil, nil, &childBuf)
		case e.bucket && !c.linksOnly && !isInlinePage(e.value[bucketHeaderSize:]):
			err = datadir.Corruptionf("database page %d has a malformed inline bucket", id)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isInlinePage reports whether page is valid as the only page of a small bucket: a leaf without
// buckets, which its keys and values fill without a gap.
func isInlinePage(page []byte) bool {
	if len(page) < pageHeaderSize {
		return false
	}
	elements, ok := parseElements(page)
	end := pageHeaderSize + len(elements)*elementSize
	for _, e := range elements {
		if e.branch || e.bucket || e.start != end {
			return false
		}
		end += len(e.key) + len(e.value)
	}
	return ok && end == len(page)
}

// element is one key of a branch or leaf page.
type element struct {
	key, value     []byte
	start          int // offset of the key in the page
	branch, bucket bool
	child          uint64 // a branch's child page, a bucket's root page, or 0
}

// parseElements decodes a branch or leaf page. ok is false for other kinds of page and for elements
// that are out of bounds.
func parseElements(page []byte) (elements []element, ok bool) {
	order := binary.NativeEndian
	kind, count := order.Uint16(page[8:]), int(order.Uint16(page[10:]))
	if kind != leafPage && (kind != branchPage || count == 0) || pageHeaderSize+count*elementSize > len(page) {
		return nil, false
	}
	elements = make([]element, count)
	for i := range elements {
		e, rest := &elements[i], page[pageHeaderSize+i*elementSize:]
		word := func(n int) uint64 { return uint64(order.Uint32(rest[4*n:])) }
		flags, offset, keySize, valueSize := word(0), word(1), word(2), word(3)
		e.branch = kind == branchPage
		if e.branch {
			flags, offset, keySize, valueSize, e.child = 0, word(0), word(1), 0, order.Uint64(rest[8:])
		}
		e.bucket = flags&bucketFlag != 0
		if keySize == 0 || offset+keySize+valueSize > uint64(len(rest)) || e.bucket && valueSize < bucketHeaderSize {
			return nil, false
		}
		e.key, e.value = rest[offset:][:keySize], rest[offset+keySize:][:valueSize]
		e.start = len(page) - len(rest) + int(offset)
		if e.bucket {
			e.child = order.Uint64(e.value)
		}
	}
	return elements, true
}
