package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
)

// Raw is a field that somebody else writes and reads.
func (w *Wire) Raw(n protowire.Number, write func([]byte) ([]byte, error), read func([]byte) error) {
	if w.reading {
		if w.tag != tagOf(n, protowire.BytesType) {
			return
		}
		if from, to, ok := w.span(); ok {
			w.moveTo(to)
			if err := read(w.b[from:to]); err != nil {
				w.Fail(err)
			}
		}
		return
	}
	start := w.open(n)
	b, err := write(w.b)
	if err != nil {
		w.Fail(err)
		return
	}
	w.b = b
	w.close(start)
}

// Varint is a field of an integer or enum type. Like all fields with a value, it is not written if it is
// zero. Reading, ok tells that it was at hand.
func (w *Wire) Varint(n protowire.Number, out uint64) (in uint64, ok bool) {
	ok = w.tag == tagOf(n, protowire.VarintType)
	Number(w, n, &out)
	return out, ok
}

// integer is an integer or enum type.
type integer interface {
	~uint64 | ~uint32 | ~int64 | ~int32
}

// Number is Varint for a value that is kept as it is.
func Number[T integer](w *Wire, n protowire.Number, p *T) {
	if w.tag == tag(n<<3) || *p != 0 { // inlined: a field that is absent costs no call
		number(w, n, p)
	}
}

// number reads one of up to eight bytes in one piece.
func number[T integer](w *Wire, n protowire.Number, p *T) {
	if t := tagOf(n, protowire.VarintType); w.tag != t {
		if !w.reading {
			w.put(t, uint64(*p))
		}
		return
	}
	if from := w.pos + 1; from+8 <= len(w.b) {
		eight := binary.LittleEndian.Uint64(w.b[from : from+8])
		ends := ^eight & highBits
		if to := from + 1 + bits.TrailingZeros64(ends)>>3; ends != 0 && to <= w.end {
			*p = T(join(eight & (ends ^ (ends - 1))))
			w.moveTo(to)
			return
		}
	}
	v, size := protowire.ConsumeVarint(w.value())
	*p = T(v)
	w.skip(size)
}

// highBits say of eight bytes of a number that another follows, and of a text that they are not ASCII.
const highBits = 0x8080808080808080

// join puts the low seven bits of eight bytes together: those of two bytes, then of four, then of all.
func join(v uint64) uint64 {
	if v < 0x80 {
		return v
	}
	v = v&0x007f007f007f007f | v&0x7f007f007f007f00>>1
	v = v&0x00003fff00003fff | v&0x3fff00003fff0000>>2
	return v&0x000000000fffffff | v&0x0fffffff00000000>>4
}

// Zigzag is a field of type sint32.
func (w *Wire) Zigzag(n protowire.Number, p *int32) {
	if in, ok := w.Varint(n, uint64(uint32(*p<<1^*p>>31))); ok {
		*p = int32(protowire.DecodeZigZag(in & (1<<32 - 1)))
	}
}

// Bool is a field of type bool.
func (w *Wire) Bool(n protowire.Number, p *bool) {
	if in, ok := w.Varint(n, protowire.EncodeBool(*p)); ok {
		*p = protowire.DecodeBool(in)
	}
}

// OptionalBool is a field of type bool that may be absent; it is written if it is there.
func (w *Wire) OptionalBool(n protowire.Number, p **bool) {
	switch t := tagOf(n, protowire.VarintType); {
	case w.tag == t:
		*p = new(bool)
		w.Bool(n, *p)
	case !w.reading && *p != nil:
		w.put(t, protowire.EncodeBool(**p))
	}
}

// Fixed64 is a field of type fixed64.
func (w *Wire) Fixed64(n protowire.Number, p *uint64) {
	switch t := tagOf(n, protowire.Fixed64Type); {
	case w.tag == t:
		var size int
		*p, size = protowire.ConsumeFixed64(w.value())
		w.skip(size)
	case !w.reading && *p != 0:
		w.b = protowire.AppendFixed64(binary.AppendUvarint(w.b, uint64(t)), *p)
	}
}

// String is a field of type string.
func (w *Wire) String(n protowire.Number, p *string) {
	if w.tag>>3 == tag(n) || *p != "" { // inlined: a field that is absent costs no call
		w.string(n, p)
	}
}

var errNoUTF8 = errors.New("a text is not UTF-8")

func (w *Wire) string(n protowire.Number, p *string) {
	switch t := tagOf(n, protowire.BytesType); {
	case w.tag == t:
		from, to, ok := w.shortSpan()
		if !ok {
			if from, to, ok = w.span(); !ok {
				return
			}
		}
		if w.text == "" {
			w.text = string(w.b)
		}
		*p = w.text[from:to]
		if w.moveTo(to); !isASCII(w.b, from, to) && !utf8.ValidString(*p) {
			w.Fail(fmt.Errorf("field at byte %d: %w", from, errNoUTF8))
		}
	case !w.reading:
		b := binary.AppendUvarint(binary.AppendUvarint(w.b, uint64(t)), uint64(len(*p)))
		w.b = append(b, *p...)
		if !isASCII(w.b, len(b), len(w.b)) && !utf8.ValidString(*p) {
			w.Fail(fmt.Errorf("%q: %w", *p, errNoUTF8))
		}
	}
}

// isASCII tells of most texts in b that they are ASCII. It looks at eight bytes at a time, from the end, and cannot say if fewer are before
// those of the text.
func isASCII(b []byte, from, to int) bool {
	if from < 8 {
		return false
	}
	var all uint64
	for ; to-from > 8; to -= 8 {
		all |= binary.LittleEndian.Uint64(b[to-8 : to])
	}
	return (all|binary.LittleEndian.Uint64(b[to-8:to])>>uint(8*(from+8-to)))&highBits == 0
}
