package codec

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"iter"
	"slices"
)

// maxRecordSize keeps a corrupt length prefix from exhausting memory.
const maxRecordSize = 64 << 20

// AppendRecord appends a length prefix and the record that encode appends, which must not be empty.
func AppendRecord(to []byte, encode func(to []byte) []byte) []byte {
	start := len(to)
	to = append(to, 0, 0, 0, 0) // placeholder for the length
	to = encode(to)
	size := len(to) - start - 4
	var length [binary.MaxVarintLen64]byte
	n := binary.PutUvarint(length[:], uint64(size))
	copy(to[start+n:], to[start+4:])
	copy(to[start:], length[:n])
	return to[:start+n+size]
}

// AppendEnd appends the end marker, which is a zero length.
func AppendEnd(to []byte) []byte { return append(to, 0) }

// ReadRecords yields the records up to the end marker. If the input is truncated or malformed, it ends with an
// error instead. Small records share a buffer of about 64 KiB to save allocations. A large record ends its
// buffer, so that large records can be freed individually.
func ReadRecords(from io.Reader) iter.Seq2[string, error] {
	const chunkSize, large = 64 << 10, 512
	in := bufio.NewReaderSize(from, chunkSize)
	return func(yield func(string, error) bool) {
		var buf []byte
		var ends []int
		for size := uint64(1); size > 0; {
			buf, ends = buf[:0], ends[:0]
			for len(ends) == 0 || size > 0 && size < large && len(buf) < chunkSize {
				var err error
				if size, err = binary.ReadUvarint(in); err == nil && size > maxRecordSize {
					err = fmt.Errorf("record of %d bytes is too large", size)
				}
				if err == nil {
					buf = slices.Grow(buf, int(size))
					buf = buf[:len(buf)+int(size)]
					_, err = io.ReadFull(in, buf[len(buf)-int(size):])
				}
				if err != nil {
					yield("", err)
					return
				}
				ends = append(ends, len(buf))
			}
			if size == 0 { // end marker
				ends = ends[:len(ends)-1]
			}
			all, start := string(buf), 0
			for _, end := range ends {
				if !yield(all[start:end], nil) {
					return
				}
				start = end
			}
		}
	}
}
