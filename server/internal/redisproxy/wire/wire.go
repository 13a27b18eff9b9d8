// Package wire reads Redis commands and writes their replies, in RESP2 or RESP3. The encoding is that of
// the radix library. This package adds the limits that a server needs.
package wire

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/mediocregopher/radix/v4/resp"
	"github.com/mediocregopher/radix/v4/resp/resp3"
)

// Limits of one command.
const (
	MaxArguments    = 256
	MaxCommandBytes = 32 << 10 // the sum of its arguments
)

// A reply is nil, an int64, a string, a []any of replies, or one of the following types.
type (
	// Status is a simple string, such as OK.
	Status string
	// Error is an error reply. It starts with a code in upper case, such as ERR.
	Error string
	// Map holds alternating keys and values. In RESP2 it is an array.
	Map []any
)

// OK is the reply of a command that has no result.
const OK Status = "OK"

func (e Error) Error() string { return string(e) }

// Errorf returns an Error with the code ERR.
func Errorf(format string, args ...any) error { return Error("ERR " + fmt.Sprintf(format, args...)) }

// options is shared by all connections, so it must have no state. The pools of resp.NewOpts are not safe for
// concurrent use, and would send one client's reply to another.
var options = &resp.Opts{
	GetBytes:  func() *[]byte { return new(make([]byte, 0, 32)) },
	PutBytes:  func(*[]byte) {},
	GetReader: func(b []byte) io.Reader { return bytes.NewReader(b) },
}

// ReadCommand returns the next command, which is empty for a blank line. After any error, the connection
// must be closed.
func ReadCommand(r *bufio.Reader) ([]string, error) {
	isArray, err := resp3.NextMessageIs(r, resp3.ArrayHeaderPrefix)
	if err != nil {
		return nil, err
	}
	if !isArray {
		return readInline(r)
	}
	var header resp3.ArrayHeader
	if err := header.UnmarshalRESP(r, options); err != nil {
		return nil, err
	}
	if header.StreamedArrayHeader || header.NumElems > MaxArguments {
		return nil, fmt.Errorf("a command can have at most %d arguments", MaxArguments)
	}
	args, remaining := make([]string, header.NumElems), MaxCommandBytes
	for i := range args {
		// The library would also accept nested and streamed values, whose size it does not limit.
		prefix, err := r.Peek(2)
		if err != nil {
			return nil, err
		}
		if prefix[0] != byte(resp3.BlobStringPrefix) || prefix[1] < '0' || prefix[1] > '9' {
			return nil, fmt.Errorf("expected a bulk string, got %q", prefix)
		}
		arg := boundedBuffer{limit: remaining}
		if err := resp3.Unmarshal(r, &arg, options); err != nil {
			return nil, err
		}
		args[i], remaining = arg.text.String(), remaining-arg.text.Len()
	}
	return args, nil
}

// readInline reads a line of words, as health checks send it. The size of r limits its length.
func readInline(r *bufio.Reader) ([]string, error) {
	line, err := r.ReadSlice('\n')
	if err != nil {
		return nil, err
	}
	args := strings.Fields(string(line))
	// A web page could otherwise send commands to a loopback port in the body of a request.
	if len(args) > 0 && (strings.HasPrefix(args[len(args)-1], "HTTP/") || strings.EqualFold(args[0], "Host:")) {
		return nil, errors.New("this port serves the Redis protocol, not HTTP")
	}
	if len(args) > MaxArguments {
		return nil, fmt.Errorf("a command can have at most %d arguments", MaxArguments)
	}
	return args, nil
}

type boundedBuffer struct {
	text  strings.Builder
	limit int
}

func (b *boundedBuffer) Write(p []byte) (int, error) {
	if b.text.Len()+len(p) > b.limit {
		return 0, fmt.Errorf("a command can have at most %d bytes", MaxCommandBytes)
	}
	return b.text.Write(p)
}

// Line breaks would end a simple string early, and let its remainder pass for the next reply.
var oneLine = strings.NewReplacer("\r", " ", "\n", " ")

// WriteReply writes a reply in the given version of the protocol, 2 or 3.
func WriteReply(w io.Writer, protocol int, reply any) error {
	var message resp.Marshaler
	var elements []any
	switch reply := reply.(type) {
	case nil:
		message = resp3.RawMessage("$-1\r\n")
		if protocol == 3 {
			message = resp3.Null{}
		}
	case int64:
		message = resp3.Number{N: reply}
	case string:
		message = resp3.BlobString{S: reply}
	case Status:
		message = resp3.SimpleString{S: oneLine.Replace(string(reply))}
	case Error:
		message = resp3.SimpleError{S: oneLine.Replace(string(reply))}
	case []any:
		message, elements = resp3.ArrayHeader{NumElems: len(reply)}, reply
	case Map:
		message, elements = resp3.ArrayHeader{NumElems: len(reply)}, reply
		if protocol == 3 {
			message = resp3.MapHeader{NumPairs: len(reply) / 2}
		}
	default:
		return fmt.Errorf("cannot encode a reply of type %T", reply)
	}
	if err := message.MarshalRESP(w, options); err != nil {
		return err
	}
	for _, element := range elements {
		if err := WriteReply(w, protocol, element); err != nil {
			return err
		}
	}
	return nil
}
