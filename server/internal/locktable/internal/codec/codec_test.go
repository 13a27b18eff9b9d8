package codec

import (
	"encoding/hex"
	"math"
	"testing"
)

func TestFormat(t *testing.T) {
	var e Encoder
	e.Byte(0xfe)
	e.Uint(127)
	e.Uint(128)
	e.Uint(math.MaxUint64)
	e.Int(-1)
	e.Int(5000)
	e.Bool(true)
	e.Text("ab")
	const want = "fe" + "7f" + "8001" + "ffffffffffffffffff01" + "01" + "904e" + "01" + "026162"
	if got := hex.EncodeToString(e); got != want {
		t.Fatalf("got %s, want %s", got, want)
	}
	d := NewDecoder(string(e))
	got := [...]any{d.Accept(1), d.Accept(0xfe), d.Uint(), d.Uint(), d.Uint(), d.Int(), d.Int(), d.Bool(), d.Done(), d.Text(), d.Done()}
	if want := [...]any{false, true, uint64(127), uint64(128), uint64(math.MaxUint64), int64(-1), int64(5000), true, false, "ab", true}; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestMalformedFieldsFail(t *testing.T) {
	for name, data := range map[string]string{
		"missing":          "",
		"truncated varint": "\x80",
		"overflow":         "\x80\x80\x80\x80\x80\x80\x80\x80\x80\x02",
		"truncated string": "\x03ab",
	} {
		d := NewDecoder(data)
		if s, next := d.Text(), d.Uint(); s != "" || next != 0 || !d.Failed() || d.Done() {
			t.Errorf("%s: got %q, %d and %+v, want zeros and a failure", name, s, next, d)
		}
	}
}
