package raftnode

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/fnv"
	"io/fs"
	"os"
	"slices"

	"go.etcd.io/bbolt"
)

// How bbolt lays out a page, in version 2 of its format and the byte order of the machine.
const (
	pageHead    = 16 // id (8 bytes), kind (2), elements (2), further pages that belong to it (4)
	pageElement = 16 // of a branch: key's place (4) and size (4), page (8); of a leaf: flags, place, key's size, value's (4 each)
	branchPage  = 1  // kinds
	leafPage    = 2
	bucketFlag  = 1  // the value is a bucket, and begins with its first page; with 0 if it has all within itself
	bucketHead  = 16 // bytes
	metaPages   = 2  // come first, and make transactions count in turns
	metaSize    = 56 // bytes after the head of such a page; their FNV-1a follows
)

// checkPages refuses a database whose pages are no tree. bbolt looks at that too when it is opened for writing, but
// panics in a goroutine of its own, believes of a page that it is terabytes long, and minds no sizes of keys and values
// until it writes them again.
func checkPages(path string) error {
	if info, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0 {
		return nil // it is made now
	}
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: boltLockTimeout})
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }() // it was only read
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	return db.View(func(tx *bbolt.Tx) error {
		size := uint64(db.Info().PageSize)
		t := pageTree{file: file, pageSize: size, seen: make([]bool, uint64(tx.Size())/size)}
		if err := t.checkMetas(); err != nil {
			return err
		}
		return t.check(uint64(tx.Cursor().Bucket().Root()), nil, nil, new([]byte))
	})
}

// pageTree is a walk through the pages of a database.
type pageTree struct {
	file     *os.File
	pageSize uint64
	seen     []bool // by id
}

// checkMetas demands that both meta pages are whole. bbolt makes do with one, and so may go back to before a transaction
// that was acknowledged. No crash tears them: what they say is within one sector.
func (t pageTree) checkMetas() error {
	for id := range uint64(metaPages) {
		var meta [metaSize + 8]byte
		if _, err := t.file.ReadAt(meta[:], int64(id*t.pageSize+pageHead)); err != nil {
			return err
		}
		sum := fnv.New64a()
		_, _ = sum.Write(meta[:metaSize]) // never fails
		if sum.Sum64() != binary.NativeEndian.Uint64(meta[metaSize:]) {
			return damagef("page %d of the database does not match its checksum", id)
		}
	}
	return nil
}

// read gives a page with the further ones that belong to it, and none of them twice. It lasts until the room is used again.
func (t pageTree) read(id uint64, room *[]byte) ([]byte, error) {
	var head [pageHead]byte
	if id >= uint64(len(t.seen)) {
		return nil, damagef("the database has no page %d", id)
	}
	if _, err := t.file.ReadAt(head[:], int64(id*t.pageSize)); err != nil {
		return nil, err
	}
	last := id + uint64(binary.NativeEndian.Uint32(head[12:]))
	for i := id; i <= last; i++ {
		if i == uint64(len(t.seen)) || t.seen[i] {
			return nil, damagef("page %d of the database is not where it is said to be, or not as long", id)
		}
		t.seen[i] = true
	}
	size := int((last + 1 - id) * t.pageSize)
	*room = slices.Grow((*room)[:0], size)[:size]
	_, err := t.file.ReadAt(*room, int64(id*t.pageSize))
	return *room, err
}

// check goes through a page and all below it. Its keys rise from low on and stay below high, unless that is nil.
func (t pageTree) check(id uint64, low, high []byte, room *[]byte) error {
	page, err := t.read(id, room)
	if err != nil {
		return err
	}
	elements, ok := elementsOf(page)
	if !ok || binary.NativeEndian.Uint64(page) != id {
		return damagef("page %d of the database makes no sense", id)
	}
	var roomBelow []byte
	for i, e := range elements {
		next := high
		if i+1 < len(elements) {
			next = elements[i+1].key
		}
		switch {
		case bytes.Compare(e.key, low) < 0 || next != nil && bytes.Compare(e.key, next) >= 0:
			err = damagef("the keys in page %d of the database are out of order", id)
		case e.branch:
			err = t.check(e.below, e.key, next, &roomBelow)
		case e.below != 0:
			err = t.check(e.below, nil, nil, &roomBelow)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// element is a key of a page.
type element struct {
	key    []byte
	branch bool
	below  uint64 // the page of a branch, or the first one of a bucket
}

// elementsOf reads a page. It is not ok if it is neither branch nor leaf, or has something that reaches beyond its end.
func elementsOf(page []byte) (elements []element, ok bool) {
	order := binary.NativeEndian
	kind, count := order.Uint16(page[8:]), int(order.Uint16(page[10:]))
	if kind != leafPage && (kind != branchPage || count == 0) || pageHead+count*pageElement > len(page) {
		return nil, false
	}
	elements = make([]element, count)
	for i := range elements {
		e, rest := &elements[i], page[pageHead+i*pageElement:]
		word := func(n int) uint64 { return uint64(order.Uint32(rest[4*n:])) }
		flags, at, keySize, valueSize := word(0), word(1), word(2), word(3)
		if e.branch = kind == branchPage; e.branch {
			flags, at, keySize, valueSize, e.below = 0, word(0), word(1), 0, order.Uint64(rest[8:])
		}
		bucket := flags&bucketFlag != 0
		if keySize == 0 || at+keySize+valueSize > uint64(len(rest)) || bucket && valueSize < bucketHead {
			return nil, false
		}
		e.key = rest[at : at+keySize]
		if bucket {
			e.below = order.Uint64(rest[at+keySize:])
		}
	}
	return elements, true
}
