package history

import (
	"encoding/binary"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// position identifies a record on all nodes. It is a Raft index followed by the record's one-based
// ordinal within the entry.
type position uint64

const ordinalBits = 20

func startOfEntry(index uint64) position { return position(index << ordinalBits) }
func endOfEntry(index uint64) position   { return startOfEntry(index+1) - 1 }

// mark is a point in the log. Its fields are exported for encoding/binary.
type mark struct {
	Pos     position
	Wall    int64 // the entry's append time in Unix microseconds
	Cluster lockcmd.Millis
}

// record is the start or the end of an interval. Each describes the interval in full, so that it is
// still useful if the other is lost.
type record struct {
	lockcmd.HoldRecord
	at        mark
	namespace string
	result    string // empty in a start record
	revokedBy string
	reason    string
}

// clone returns a copy that does not keep a decoded block in memory.
func (r *record) clone() *record {
	c := *r
	c.Claims = make([]lockcmd.Claim, len(r.Claims))
	for i, claim := range r.Claims {
		claim.Name, claim.Slots = strings.Clone(claim.Name), claim.Slots.Clone()
		c.Claims[i] = claim
	}
	for _, s := range c.texts() {
		*s = strings.Clone(*s)
	}
	return &c
}

func (r *record) texts() [8]*string {
	return [...]*string{&r.Principal, &r.SessionMetadata, &r.Owner, &r.Metadata, &r.namespace, &r.result, &r.revokedBy, &r.reason}
}

// format returns the lowest format of a block that can represent r.
func (r *record) format() uint8 {
	switch {
	case r.Cached:
		return cachedFormat
	case lockcmd.HasNumbered(r.Claims):
		return numberedFormat
	}
	return firstFormat
}

// size estimates the bytes that r takes in memory. It is an upper bound on its size in a response.
func (r *record) size() int {
	n := 256
	for _, s := range r.texts() {
		n += len(*s)
	}
	for _, c := range r.Claims {
		n += 24 + len(c.Name) + len(c.Slots)
	}
	return n
}

// encoder writes the records of one block. Numbers are varints relative to the previous record, and a
// session is described only on its first use. Fields that rarely change are adjacent, which helps the
// compressor.
type encoder struct {
	at       mark
	grant    lockcmd.GrantID
	sessions map[lockcmd.SessionID]int
}

func (e *encoder) reset() {
	clear(e.sessions)
	e.at, e.grant = mark{}, 0
}

func (e *encoder) append(b []byte, r *record) []byte {
	b = appendString(appendString(appendString(b, r.result), r.revokedBy), r.reason)
	b = binary.AppendVarint(b, int64(r.at.Pos-e.at.Pos))
	b = binary.AppendVarint(b, r.at.Wall-e.at.Wall)
	b = binary.AppendVarint(b, r.at.Cluster-e.at.Cluster)
	b = binary.AppendVarint(b, int64(r.Arrival.Entry))
	b = binary.AppendVarint(b, int64(r.Arrival.Offset))
	b = binary.AppendVarint(b, int64(r.Token)-int64(r.Grant))
	b = binary.AppendVarint(b, int64(r.Grant-e.grant))
	b = binary.AppendVarint(b, r.at.Cluster-r.Since)
	e.at, e.grant = r.at, r.Grant

	n := e.sessions[r.Session]
	b = binary.AppendVarint(b, int64(n))
	if n == 0 {
		e.sessions[r.Session] = len(e.sessions) + 1
		b = binary.AppendVarint(b, int64(r.Session))
		b = appendString(appendString(appendString(b, r.namespace), r.Principal), r.SessionMetadata)
	}
	b = appendString(appendString(b, r.Metadata), r.Owner)
	if r.Cached {
		b = binary.AppendVarint(b, encodedCached)
	}
	b = binary.AppendVarint(b, int64(len(r.Claims)))
	for _, c := range r.Claims {
		b = appendClaim(b, &c)
	}
	return b
}

// encodedCached precedes the number of claims in the record of a cached grant. It needs cachedFormat.
const encodedCached = -1

// encodedNumbered takes the place of the mode IX in a numbered claim. It needs numberedFormat.
const encodedNumbered = lockcmd.X + 1

func appendClaim(b []byte, c *lockcmd.Claim) []byte {
	if c.Numbered {
		b = appendString(binary.AppendVarint(b, int64(encodedNumbered)), c.Name)
		b = appendString(b, string(c.Slots))
	} else {
		b = appendString(binary.AppendVarint(b, int64(c.Mode)), c.Name)
	}
	if c.Mode == lockcmd.IX { // the only mode that can have permits
		b = binary.AppendVarint(binary.AppendVarint(b, int64(c.Permits)), int64(c.Take))
	}
	return b
}

func appendString(b []byte, s string) []byte {
	return append(binary.AppendVarint(b, int64(len(s))), s...)
}

// decodeRecords calls visit for each record of a block, in log order. The record is reused, but its
// strings and claims remain valid.
func decodeRecords(data []byte, visit func(*record)) error {
	type session struct {
		id                             lockcmd.SessionID
		namespace, principal, metadata string
	}
	var (
		d        = decoder{data: data, text: string(data)}
		r        record
		sessions []session
		claims   []lockcmd.Claim
	)
	for d.offset < len(data) {
		r.result, r.revokedBy, r.reason = d.string(), d.string(), d.string()
		r.at.Pos += position(d.int())
		r.at.Wall += d.int()
		r.at.Cluster += d.int()
		r.Arrival = lockcmd.Index{Entry: uint64(d.int()), Offset: uint32(d.int())}
		tokenDelta := d.int()
		r.Grant += lockcmd.GrantID(d.int())
		r.Token, r.Since = lockcmd.Token(int64(r.Grant)+tokenDelta), r.at.Cluster-d.int()

		n := d.atMost(len(sessions))
		if n == 0 {
			sessions = append(sessions, session{lockcmd.SessionID(d.int()), d.string(), d.string(), d.string()})
			n = len(sessions)
		}
		s := &sessions[n-1]
		r.Session, r.namespace, r.Principal, r.SessionMetadata = s.id, s.namespace, s.principal, s.metadata
		r.Metadata, r.Owner = d.string(), d.string()
		r.Cached = d.skip(encodedCached)
		claims = claims[len(claims):]
		if cap(claims) == 0 {
			claims = make([]lockcmd.Claim, 0, 256)
		}
		for range d.atMost(len(data)) {
			claims = append(claims, d.claim())
		}
		r.Claims = claims
		if d.failed {
			return errCorrupt
		}
		visit(&r)
	}
	return nil
}

// decoder reads values. For invalid input it sets failed and returns zero.
type decoder struct {
	data   []byte
	text   string // a copy of data, which the decoded strings share
	offset int
	failed bool
}

func (d *decoder) int() int64 {
	v, n := binary.Varint(d.data[d.offset:])
	if n <= 0 {
		d.failed = true
		return 0
	}
	d.offset += n
	return v
}

// skip consumes the next value if it is the given one.
func (d *decoder) skip(value int64) bool {
	v, n := binary.Varint(d.data[d.offset:])
	if n <= 0 || v != value {
		return false
	}
	d.offset += n
	return true
}

func (d *decoder) atMost(limit int) int {
	if v := d.int(); v >= 0 && v <= int64(limit) {
		return int(v)
	}
	d.failed = true
	return 0
}

func (d *decoder) claim() lockcmd.Claim {
	c := lockcmd.Claim{Mode: lockcmd.Mode(d.atMost(int(encodedNumbered))), Name: d.string()}
	if c.Mode == encodedNumbered {
		c.Mode, c.Numbered, c.Slots = lockcmd.IX, true, lockcmd.Slots(d.string())
	}
	if c.Mode == lockcmd.IX {
		c.Permits, c.Take = uint32(d.int()), uint32(d.int())
	}
	return c
}

func (d *decoder) string() string {
	n := d.atMost(len(d.text))
	if d.offset+n > len(d.text) {
		d.failed = true
		return ""
	}
	d.offset += n
	return d.text[d.offset-n : d.offset]
}
