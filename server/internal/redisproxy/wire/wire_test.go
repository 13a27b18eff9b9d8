package wire

import (
	"bufio"
	"bytes"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
)

func read(input string) ([]string, error) {
	return ReadCommand(bufio.NewReader(strings.NewReader(input)))
}

var rejected = map[string]string{
	"*257\r\n":                    "at most 256 arguments",
	"*9223372036854775807\r\n":    "at most 256 arguments",
	"*?\r\n":                      "at most 256 arguments",
	"*-2\r\n":                     "invalid number",
	"*1\r\n*1\r\n$1\r\na\r\n":     "expected a bulk string",
	"*1\r\n$?\r\n;9999999999\r\n": "expected a bulk string",
	"*1\r\n$-1\r\n":               "expected a bulk string",
	"*1\r\n$9999999999\r\nabc":    "EOF",
	"POST / HTTP/1.1\r\n":         "not HTTP",
	strings.Repeat("a", 5000):     "buffer full",

	"*2\r\n" + strings.Repeat("$20000\r\n"+strings.Repeat("a", 20000)+"\r\n", 2): "at most 32768 bytes",
}

func TestReadCommand(t *testing.T) {
	for input, want := range map[string][]string{
		"*3\r\n$3\r\nSET\r\n$0\r\n\r\n$2\r\n\r\n\r\n": {"SET", "", "\r\n"},
		"PING  hello\r\n": {"PING", "hello"},
		"\r\n":            {},
	} {
		if got, err := read(input); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: got %q, %v; want %q", input, got, err, want)
		}
	}
	for input, want := range rejected {
		if got, err := read(input); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: got %q, %v; want an error with %q", input, got, err, want)
		}
	}
}

func TestWriteReply(t *testing.T) {
	reply := []any{nil, int64(-2), "", Status("a\r\nb"), Error("ERR\nx"), Map{"k", []any{}}}
	for protocol, want := range map[int]string{
		2: "*6\r\n$-1\r\n:-2\r\n$0\r\n\r\n+a  b\r\n-ERR x\r\n*2\r\n$1\r\nk\r\n*0\r\n",
		3: "*6\r\n_\r\n:-2\r\n$0\r\n\r\n+a  b\r\n-ERR x\r\n%1\r\n$1\r\nk\r\n*0\r\n",
	} {
		var got strings.Builder
		if err := WriteReply(&got, protocol, reply); err != nil || got.String() != want {
			t.Errorf("RESP%d: got %q, %v; want %q", protocol, &got, err, want)
		}
	}
}

func TestConcurrentConnectionsShareNoBuffers(t *testing.T) {
	var connections sync.WaitGroup
	for _, text := range []string{"a", "bb", "ccc", "dddd"} {
		connections.Go(func() {
			var stream bytes.Buffer
			r := bufio.NewReader(&stream)
			for range 100_000 {
				writeErr := WriteReply(&stream, 2, []any{text})
				if got, err := ReadCommand(r); writeErr != nil || err != nil || !slices.Equal(got, []string{text}) {
					t.Errorf("got %q, %v, %v; want %q", got, writeErr, err, text)
					return
				}
			}
		})
	}
	connections.Wait()
}

// Whatever lengths the input announces, a command takes little memory, and survives being encoded again.
func FuzzReadCommand(f *testing.F) {
	f.Add("*3\r\n$3\r\nSET\r\n$1\r\na\r\n$2\r\nNX\r\n")
	f.Add("PING\r\n")
	for input := range rejected {
		f.Add(input[:min(len(input), 100)])
	}
	f.Fuzz(func(t *testing.T, input string) {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		args, err := read(input)
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 1<<20 {
			t.Fatalf("allocated %d bytes", allocated)
		}
		if err != nil {
			return
		}
		if len(args) > MaxArguments || len(strings.Join(args, "")) > MaxCommandBytes {
			t.Fatalf("accepted %d arguments with %d bytes", len(args), len(strings.Join(args, "")))
		}
		var encoded bytes.Buffer
		array := []any{}
		for _, arg := range args {
			array = append(array, arg)
		}
		if err := WriteReply(&encoded, 2, array); err != nil {
			t.Fatal(err)
		}
		if again, err := read(encoded.String()); err != nil || !slices.Equal(again, args) {
			t.Fatalf("got %q, %v; want %q", again, err, args)
		}
	})
}
