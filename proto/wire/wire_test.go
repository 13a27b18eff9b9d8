package wire

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
)

// The forms of package codec are held against generated code with random messages. Here are the edges of the short ways.

type message struct {
	number, far uint64
	text        string
	list        []message
}

type form struct{ Wire }

func (f *form) message(m *message) {
	Number(&f.Wire, 1, &m.number)
	f.String(2, &m.text)
	from := 0
	if f.Reading() {
		from = len(m.list)
		m.list = append(m.list, make([]message, f.Run(3))...)
	}
	for i := from; i < len(m.list); i++ {
		Message(f, 3, &m.list[i], (*form).message)
	}
	Number(&f.Wire, 17, &m.far)
}

func read(b []byte) (m message, err error) {
	f := form{Reader(b)}
	Whole(&f, &m, (*form).message)
	return m, f.Err()
}

func write(m message) ([]byte, error) {
	f := form{Writer(nil)}
	Whole(&f, &m, (*form).message)
	return f.Bytes(), f.Err()
}

// padding is a field that the form skips. It is longer than what is read in one piece, and no byte of its text is ASCII.
var padding = protowire.AppendString([]byte{0x22}, strings.Repeat("ü", 8))

func TestNumbersOfEveryLength(t *testing.T) {
	for bit := range 64 {
		for _, v := range []uint64{1 << bit, 1<<bit | (1<<bit - 1), 1<<bit | 0x5a3c96e1d2b4780f&(1<<bit-1)} {
			field := protowire.AppendVarint([]byte{0x08}, v)
			if got, err := write(message{number: v}); err != nil || !bytes.Equal(got, field) {
				t.Errorf("%#x is written %x (%v)", v, got, err)
			}
			for _, behind := range [][]byte{nil, padding} {
				if m, err := read(slices.Concat(field, behind)); err != nil || m.number != v {
					t.Errorf("%#x is read as %#x (%v)", v, m.number, err)
				}
			}
		}
	}
}

func TestNothingIsReadBeyondItsMessage(t *testing.T) {
	for what, inner := range map[string][]byte{
		"a number":   {0x08, 0x80},
		"no number":  {0x08},
		"a text":     {0x12, 2, 'a'},
		"no length":  {0x12},
		"a message":  {0x1a, 2, 0x08},
		"a long tag": {0x88},
		"field 0":    {0x00, 0},
	} {
		if m, err := read(slices.Concat(protowire.AppendBytes([]byte{0x1a}, inner), padding)); err == nil {
			t.Errorf("%s: %+v", what, m)
		}
	}
}

func TestABadByteAtEveryPlaceOfAText(t *testing.T) {
	for size := 1; size <= 25; size++ {
		for at := range size {
			good := strings.Repeat("a", size)
			bad := good[:at] + "\xff" + good[at+1:]
			for _, number := range []uint64{0, 1 << 63} { // so there are few bytes before it, or more than eight
				b, err := write(message{number: number, text: good})
				if m, wrong := read(slices.Concat(b, padding)); err != nil || wrong != nil || m.text != good {
					t.Fatalf("%q: %v, %v", good, err, wrong)
				}
				if _, err := write(message{number: number, text: bad}); !errors.Is(err, errNoUTF8) {
					t.Errorf("%q is written: %v", bad, err)
				}
				b[len(b)-size+at] = 0xff
				if _, err := read(b); !errors.Is(err, errNoUTF8) {
					t.Errorf("%q is read: %v", bad, err)
				}
			}
		}
	}
}

// Fields from 16 on have them, and any other may. Their first byte may be that of another field.
func TestTagsOfSeveralBytes(t *testing.T) {
	got, err := read([]byte{
		0x88, 0x01, 7, // 17
		0x88, 0x02, 8, // 33
		0x88, 0x80, 0x00, 9, // 1
		0x1a, 2, 0x08, 1,
		0x9a, 0x00, 2, 0x08, 2, // 3
		0x1a, 2, 0x08, 3,
		0x9a, 0x01, 2, 0x08, 4, // 19
	})
	if want := (message{number: 9, far: 7, list: []message{{number: 1}, {number: 2}, {number: 3}}}); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v (%v)", got, want, err)
	}
}
