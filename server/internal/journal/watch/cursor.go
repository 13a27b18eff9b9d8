package watch

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// ErrMalformedCursor means that a cursor cannot be parsed.
var ErrMalformedCursor = errors.New("invalid cursor")

// position identifies an event in the total order shared by all nodes.
type position struct {
	index uint64 // Raft index of the entry
	seq   uint32 // zero-based event number within the entry, or endOfEntry
}

const endOfEntry = math.MaxUint32

func (p position) compare(q position) int {
	return cmp.Or(cmp.Compare(p.index, q.index), cmp.Compare(p.seq, q.seq))
}

// Incarnation identifies a cluster incarnation. Raft indexes, and therefore cursors, are comparable
// only within one incarnation.
type Incarnation struct {
	ClusterID string
	Epoch     uint32
}

const (
	cursorVersion      = 1
	typicalCursorBytes = 64  // cursors up to this size are built on the stack
	maxClusterIDBytes  = 128 // bounds the input that parseCursor decodes
)

// cursor encodes p as an opaque string: base64url of a version byte, the epoch, index and seq as
// uvarints, and the cluster ID.
func (inc Incarnation) cursor(p position) string {
	b := make([]byte, 0, typicalCursorBytes)
	b = append(b, cursorVersion)
	b = binary.AppendUvarint(b, uint64(inc.Epoch))
	b = binary.AppendUvarint(b, p.index)
	b = binary.AppendUvarint(b, uint64(p.seq))
	b = append(b, inc.ClusterID...)
	return string(base64.RawURLEncoding.AppendEncode(make([]byte, 0, 2*typicalCursorBytes), b))
}

// parseCursor is the inverse of Incarnation.cursor.
func parseCursor(s string) (Incarnation, position, error) {
	if len(s) > base64.RawURLEncoding.EncodedLen(32+maxClusterIDBytes) {
		return Incarnation{}, position{}, ErrMalformedCursor
	}
	b, err := base64.RawURLEncoding.DecodeString(s)
	if err != nil || len(b) == 0 || b[0] < cursorVersion {
		return Incarnation{}, position{}, ErrMalformedCursor
	}
	if b[0] > cursorVersion {
		return Incarnation{}, position{}, fmt.Errorf("%w: it has format %d, but this version supports up to %d", ErrMalformedCursor, b[0], cursorVersion)
	}
	b = b[1:]
	var fields [3]uint64
	for i := range fields {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			return Incarnation{}, position{}, ErrMalformedCursor
		}
		fields[i], b = v, b[n:]
	}
	if fields[0] > math.MaxUint32 || fields[2] > math.MaxUint32 {
		return Incarnation{}, position{}, ErrMalformedCursor
	}
	return Incarnation{ClusterID: string(b), Epoch: uint32(fields[0])},
		position{index: fields[1], seq: uint32(fields[2])}, nil
}
