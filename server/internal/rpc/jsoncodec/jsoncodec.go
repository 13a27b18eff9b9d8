// Package jsoncodec wraps protojson for people who call the API with curl. Its output is one stable
// line, and its decoding errors name the field and the accepted values.
package jsoncodec

import (
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// maxDepth bounds the nesting of a request. The deepest API message has seven levels.
const maxDepth = 32

// MarshalAppend appends m to dst as compact JSON followed by a newline.
func MarshalAppend(dst []byte, m proto.Message) ([]byte, error) {
	start := len(dst)
	dst, err := protojson.MarshalOptions{}.MarshalAppend(dst, m)
	if err != nil {
		return nil, err
	}
	return append(dst[:start+compact(dst[start:])], '\n'), nil
}

// compact removes the spaces that protojson randomly inserts between tokens. It works in place and
// returns the new length. data must be valid JSON.
func compact(data []byte) int {
	n, inString, escaped := 0, false, false
	for _, c := range data {
		switch {
		case escaped:
			escaped = false
		case c == '"':
			inString = !inString
		case c == '\\':
			escaped = true
		case c == ' ' && !inString:
			continue
		}
		data[n] = c
		n++
	}
	return n
}

// Unmarshal decodes data into m. Unknown fields are an error.
func Unmarshal(data []byte, m proto.Message) *v1.Error {
	err := protojson.UnmarshalOptions{RecursionLimit: maxDepth}.Unmarshal(data, m)
	if err == nil {
		return nil
	}
	proto.Reset(m) // Free the partial message, which may be large, before the second pass.
	return diagnose(data, m.ProtoReflect().Descriptor(), err)
}
