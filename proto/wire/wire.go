// Package wire writes and reads protobuf messages straight from and to Go types of any make, without
// descriptions of them and without objects in between.
//
// A message has a form: one function that names its fields in order. It goes both ways, so that what
// is written and what is read cannot come apart:
//
//	func (c *codec) claim(m *Claim) {
//		c.String(1, &m.Name)
//		c.Bool(2, &m.Shared)
//	}
//
// What comes out is what the generated code of the Go library writes, byte by byte, and what goes in is
// understood as that would; fields without a name in the form are skipped. Packed fields and maps are
// not known here.
package wire

import (
	"encoding/binary"
	"fmt"
	"math"

	"google.golang.org/protobuf/encoding/protowire"
)

// Wire is a message on its way. It is embedded by the type whose methods are the forms.
//
// Reading, a field is at hand at any time, of which only the tag has been read. Its form takes it if it names its number
// and type; a form is gone through again for as long as it takes something, and what it does not take is skipped.
type Wire struct {
	reading bool
	err     error // the first one; nothing is read after it

	b    []byte // what has been written, or all there is to read
	text string // the same, from which texts are cut

	tag tag // of the field at hand; 0 if there is none, and below if it has more bytes than the one that was read
	pos int // of the last byte of that tag that was read
	end int // of the message that is being read
}

// tag is what a field begins with: its number and its type.
type tag int64

func tagOf(n protowire.Number, kind protowire.Type) tag { return tag(n)<<3 | tag(kind) }

// Writer gives what writes after the bytes of b.
func Writer(b []byte) Wire { return Wire{b: b} }

// Reader gives what reads a message. Its texts are cut from one copy of it.
func Reader(b []byte) Wire {
	w := Wire{reading: true, b: b, end: len(b)}
	w.moveTo(0)
	return w
}

// Form is a type with a Wire in it.
type Form interface{ wire() *Wire }

func (w *Wire) wire() *Wire { return w }

// Reading tells the way it goes.
func (w *Wire) Reading() bool { return w.reading }

// Bytes are what has been written.
func (w *Wire) Bytes() []byte { return w.b }

// Err is the first thing that went wrong.
func (w *Wire) Err() error { return w.err }

// Fail ends the way with an error, if it has none yet.
func (w *Wire) Fail(err error) {
	if w.err == nil {
		w.err = err
	}
	w.tag, w.pos = 0, math.MaxInt
}

// Over tells that the message that is read has no field left. A form whose last fields are rare asks for it, and
// need not look for them.
func (w *Wire) Over() bool { return w.reading && w.pos >= w.end }

// AtHand is the number of the field at hand, if that has a length; else it is no field's number.
func (w *Wire) AtHand() protowire.Number {
	if protowire.Type(w.tag&7) != protowire.BytesType {
		return 0
	}
	return protowire.Number(w.tag >> 3)
}

// Whole is the outermost message.
func Whole[F Form, M any](f F, m *M, form func(F, *M)) {
	w := f.wire()
	if !w.reading {
		form(f, m)
		return
	}
	for w.pos < w.end {
		at := w.pos
		if form(f, m); w.pos == at {
			w.pass()
		}
	}
}

// Message is a field that is a message. It is written even if it has no fields; m may be nil then.
func Message[F Form, M any](f F, n protowire.Number, m *M, form func(F, *M)) {
	w := f.wire()
	if !w.reading {
		start := w.open(n)
		if m != nil {
			form(f, m)
			w.close(start)
		}
		return
	}
	if w.tag != tagOf(n, protowire.BytesType) {
		return
	}
	from, to, ok := w.shortSpan()
	if !ok {
		if from, to, ok = w.span(); !ok {
			return
		}
	}
	end := w.end
	w.end = to
	for w.moveTo(from); w.pos < to; {
		at := w.pos
		if form(f, m); w.pos == at {
			w.pass()
		}
	}
	if w.err == nil {
		w.end = end
		w.moveTo(to)
	}
}

// Run counts fields with a length and this number that follow each other from the one at hand on; more may follow them.
func (w *Wire) Run(n protowire.Number) int {
	if w.tag != tagOf(n, protowire.BytesType) {
		return 0
	}
	return w.run()
}

func (w *Wire) run() int {
	rest := w.b[w.pos+1 : w.end]
	for k := 1; ; k++ {
		length, n := binary.Uvarint(rest)
		if n <= 0 || length >= uint64(len(rest)-n) || tag(int8(rest[n+int(length)])) != w.tag {
			return k
		}
		rest = rest[n+int(length)+1:]
	}
}

// moveTo makes the field that begins somewhere the one at hand. Nearly all have a tag of one byte; see pass for the others.
func (w *Wire) moveTo(pos int) {
	w.pos, w.tag = pos, 0
	if pos < w.end {
		w.tag = tag(int8(w.b[pos]))
	}
}

// pass goes on when a form has taken nothing: to the end of a long tag, with which it may still be taken, or else to the next field.
func (w *Wire) pass() {
	t, n := uint64(w.tag), 1
	if w.tag < 0 {
		t, n = protowire.ConsumeVarint(w.b[w.pos:w.end])
	}
	switch {
	case n < 0 || t>>3 < uint64(protowire.MinValidNumber) || t>>3 > uint64(protowire.MaxValidNumber):
		w.Fail(fmt.Errorf("no field at byte %d", w.pos))
	case w.tag < 0:
		w.tag, w.pos = tag(t), w.pos+n-1
	default:
		number, kind := protowire.DecodeTag(t)
		w.skip(protowire.ConsumeFieldValue(number, kind, w.value()))
	}
}

// value is what follows the tag at hand.
func (w *Wire) value() []byte { return w.b[w.pos+1 : w.end] }

// skip goes to the field behind a value of the size that protowire has found, or fails as that did.
func (w *Wire) skip(size int) {
	if size < 0 {
		w.Fail(fmt.Errorf("field at byte %d: %w", w.pos, protowire.ParseError(size)))
		return
	}
	w.moveTo(w.pos + 1 + size)
}

// span tells where the bytes of the field at hand are, which has a length. If they are not all there the way has failed.
func (w *Wire) span() (from, to int, ok bool) {
	bytes, size := protowire.ConsumeBytes(w.value())
	if size < 0 {
		w.skip(size)
		return 0, 0, false
	}
	to = w.pos + 1 + size
	return to - len(bytes), to, true
}

// shortSpan is span for a length of one byte, which most have. It is inlined, and leaves all else to that.
func (w *Wire) shortSpan() (from, to int, ok bool) {
	if from = w.pos + 2; from > w.end {
		return 0, 0, false
	}
	length := w.b[from-1]
	to = from + int(length)
	return from, to, length < 0x80 && to <= w.end
}

// put writes a tag, and a number behind it.
func (w *Wire) put(t tag, v uint64) {
	w.b = binary.AppendUvarint(binary.AppendUvarint(w.b, uint64(t)), v)
}

// open begins a field whose length is not known yet, and tells where its bytes start.
func (w *Wire) open(n protowire.Number) (start int) {
	w.b = append(binary.AppendUvarint(w.b, uint64(tagOf(n, protowire.BytesType))), 0)
	return len(w.b)
}

// close writes the length of the field whose bytes begin at start into the byte before them.
func (w *Wire) close(start int) {
	if n := len(w.b) - start; n < 0x80 {
		w.b[start-1] = byte(n)
	} else {
		w.closeLong(start)
	}
}

// closeLong makes room for a length of more than one byte.
func (w *Wire) closeLong(start int) {
	n := len(w.b) - start
	more := protowire.SizeVarint(uint64(n)) - 1
	w.b = append(w.b, make([]byte, more)...)
	copy(w.b[start+more:], w.b[start:start+n])
	protowire.AppendVarint(w.b[:start-1], uint64(n))
}
