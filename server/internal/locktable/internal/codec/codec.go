// Package codec implements the primitive types and the framing of the lock table's records.
//
// Integers are varints, with zigzag encoding if they are signed. Strings and records have a varint length
// prefix. The bytes are hashed and stored in snapshots and in the log, so the format must never change.
package codec

import (
	"encoding/binary"
	"strings"
)

// Encoder appends fields to a record.
type Encoder []byte

// Byte appends one byte, such as a record kind or a tag.
func (e *Encoder) Byte(b byte) { *e = append(*e, b) }

// Uint appends an unsigned integer.
func (e *Encoder) Uint(v uint64) {
	if v < 0x80 {
		*e = append(*e, byte(v))
	} else {
		*e = binary.AppendUvarint(*e, v)
	}
}

// Int appends a signed integer.
func (e *Encoder) Int(v int64) { e.Uint(uint64(v)<<1 ^ uint64(v>>63)) }

// Bool appends 0 or 1.
func (e *Encoder) Bool(b bool) {
	if b {
		*e = append(*e, 1)
	} else {
		*e = append(*e, 0)
	}
}

// Text appends a string of arbitrary bytes.
func (e *Encoder) Text(s string) {
	e.Uint(uint64(len(s)))
	*e = append(*e, s...)
}

// Decoder reads the fields of one record. Errors are sticky: a malformed field and all later ones are read as
// zero, so the caller needs to check only at the end.
type Decoder struct {
	rest   string
	failed bool
}

// NewDecoder returns a decoder that reads from the start of data.
func NewDecoder(data string) Decoder { return Decoder{rest: data} }

// Rest returns the bytes that have not been read.
func (d *Decoder) Rest() string { return d.rest }

// Failed reports whether a field was malformed or invalid.
func (d *Decoder) Failed() bool { return d.failed }

// Done reports whether the whole record was read without an error.
func (d *Decoder) Done() bool { return !d.failed && d.rest == "" }

// FailIf records an error if the caller has found a field to be invalid.
func (d *Decoder) FailIf(invalid bool) { d.failed = d.failed || invalid }

func (d *Decoder) fail() uint64 {
	d.failed, d.rest = true, ""
	return 0
}

// Accept consumes the next byte and returns true if it is b.
func (d *Decoder) Accept(b byte) bool {
	if d.rest == "" || d.rest[0] != b {
		return false
	}
	d.rest = d.rest[1:]
	return true
}

// Uint reads an unsigned integer.
func (d *Decoder) Uint() uint64 {
	v := uint64(0)
	for i := range min(len(d.rest), 10) {
		b := d.rest[i]
		v |= uint64(b&0x7f) << (7 * i)
		if b < 0x80 && (i < 9 || b < 2) {
			d.rest = d.rest[i+1:]
			return v
		}
	}
	return d.fail()
}

// Int reads a signed integer.
func (d *Decoder) Int() int64 {
	v := d.Uint()
	return int64(v>>1) ^ -int64(v&1)
}

// Bool reads a boolean.
func (d *Decoder) Bool() bool { return d.Uint() != 0 }

// Size reads the length of a list or string. It fails if the length exceeds the remaining bytes, which bounds
// allocations.
func (d *Decoder) Size() int {
	n := d.Uint()
	if n > uint64(len(d.rest)) {
		n = d.fail()
	}
	return int(n)
}

// Text reads a string.
func (d *Decoder) Text() string { return strings.Clone(d.BorrowText()) }

// BorrowText reads a string without copying it. The result keeps the record's buffer alive.
func (d *Decoder) BorrowText() string {
	size := d.Size()
	s := d.rest[:size]
	d.rest = d.rest[size:]
	return s
}
