package admission

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/http2/hpack"
)

func frame(kind, flags, stream byte, payload ...[]byte) []byte {
	data := slices.Concat(payload...)
	return append([]byte{0, byte(len(data) >> 8), byte(len(data)), kind, flags, 0, 0, 0, stream}, data...)
}

// requests returns n requests with additional name and value pairs. Each uses padding, a priority and
// a CONTINUATION frame.
func requests(n byte, fields ...string) (frames []byte) {
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for i := range n {
		block.Reset()
		for field := range slices.Chunk(append([]string{":method", "POST", ":scheme", "http", ":path", "/"}, fields...), 2) {
			_ = encoder.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]})
		}
		first := block.Next(block.Len() - 1)
		frames = slices.Concat(frames,
			frame(frameHeaders, flagPadded|flagPriority, 2*i+1, []byte{3, 0, 0, 0, 0, 0}, first, []byte{0, 0, 0}),
			frame(frameContinuation, flagEndHeaders, 2*i+1, block.Bytes()))
	}
	return frames
}

func TestFrameScannerCountsMalformedRequests(t *testing.T) {
	for _, tc := range []struct {
		fields []string
		want   int
	}{
		{[]string{"te", "trailers"}, 0},
		{[]string{"te", "gzip"}, 3},
		{[]string{"te", "trailers", "te", "trailers"}, 3},
		{[]string{"connection", "close"}, 3},
		{slices.Repeat([]string{"a", "b"}, 500), 3},
	} {
		input := slices.Concat(frame(0, 0, 1, []byte("body")), frame(0, 0, 1), requests(3, tc.fields...))
		for _, size := range []int{1, 7, len(input)} {
			s := newFrameScanner()
			for part := range slices.Chunk(input, size) {
				if err := s.scan(part); err != nil {
					t.Fatal(err)
				}
			}
			if s.malformed != tc.want {
				t.Errorf("%v in parts of %d bytes: got %d, want %d", tc.fields[:2], size, s.malformed, tc.want)
			}
		}
	}
}

// HF-16.10: memory that net/http holds outside a handler is counted, and freed by closing the connection.
func TestStalledConnectionsAreClosed(t *testing.T) {
	const settings = 4
	noCredit := http2Preface + string(frame(settings, 0, 0, []byte{0, 4, 0, 0, 0, 0}))
	for name, input := range map[string]string{
		"withheld credit":   noCredit + string(requests(3)),
		"malformed request": noCredit + string(requests(1, "upgrade", "x")),
		"unfinished header": "POST / HTTP/1.1\r\n" + strings.Repeat("a:\n", 400),
	} {
		synctest.Test(t, func(t *testing.T) {
			budget := NewBudget(1 << 20)
			server, address := serveLimited(t, http.NotFoundHandler(), MaxClientConnections, budget)
			ended := make(chan error, 2)
			for range 2 { // The budget fits one.
				client, err := network.DialContext(t.Context(), "tcp", address)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = client.Close() })
				_ = client.SetDeadline(time.Now().Add(10 * time.Second))
				go func() {
					_, _ = io.WriteString(client, input)
					_, err := io.Copy(io.Discard, client)
					ended <- err
				}()
			}
			if errors.Is(<-ended, os.ErrDeadlineExceeded) {
				t.Errorf("%s: both connections are still open", name)
			}
			_ = server.Close()
			time.Sleep(time.Second)
			if stats := budget.Stats(); stats.Shed == 0 || stats.ReservedBytes+stats.InFlightBytes != 0 {
				t.Errorf("%s: got %+v, want an eviction and no memory in use", name, stats)
			}
		})
	}
}
