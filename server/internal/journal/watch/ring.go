package watch

import (
	"encoding/binary"
	"sort"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Item is an event with the metadata that clients receive.
type Item struct {
	Event       lockcmd.Event
	Time        lockcmd.Millis // cluster time of the event's entry
	Incarnation Incarnation
	pos         position
}

// Cursor returns a cursor that resumes immediately after this event.
func (i Item) Cursor() string { return i.Incarnation.cursor(i.pos) }

// ring is a bounded FIFO of events, numbered consecutively from 0. Events are stored encoded,
// because most are never read and the garbage collector does not scan byte slices. Hub.mu guards
// all fields.
type ring struct {
	slots     []slot   // event n is in slots[n%len]; len is a power of two
	from, to  uint64   // event n is retained if from <= n < to
	floor     position // no event after this position has been evicted
	bytes     int
	maxEvents int
	maxBytes  int

	chunks     [][]byte // encoded events, oldest first
	firstChunk uint32   // chunk number of chunks[0]
	spare      []byte   // an evicted chunk kept for reuse
}

// slot locates an encoded event, and holds the fields needed to seek and filter without decoding.
type slot struct {
	pos     position
	session lockcmd.SessionID
	chunk   uint32
	offset  uint32
	size    uint32
}

const (
	chunkBytes = 64 << 10
	slotBytes  = 40
)

func (r *ring) at(n uint64) *slot { return &r.slots[n&uint64(len(r.slots)-1)] }

// appendItem encodes an event with its cluster time and epoch.
func appendItem(b []byte, e *lockcmd.Event, time lockcmd.Millis, epoch uint32) []byte {
	b = binary.AppendUvarint(b, uint64(time))
	b = binary.AppendUvarint(b, uint64(epoch))
	return appendEvent(b, e)
}

// item decodes event n. The caller fills in the cluster ID.
func (r *ring) item(n uint64) Item {
	s := r.at(n)
	data := r.chunks[s.chunk-r.firstChunk][s.offset : s.offset+s.size]
	time, data := readUvarint(data)
	epoch, data := readUvarint(data)
	return Item{
		Event: readEvent(data), Time: lockcmd.Millis(time), Incarnation: Incarnation{Epoch: uint32(epoch)}, pos: s.pos,
	}
}

// add appends an event encoded by appendItem. The ring must not be full.
func (r *ring) add(event []byte, session lockcmd.SessionID, pos position) {
	if int(r.to-r.from) == len(r.slots) {
		r.grow()
	}
	last := len(r.chunks) - 1
	if last < 0 || len(r.chunks[last])+len(event) > cap(r.chunks[last]) {
		r.chunks = append(r.chunks, r.newChunk(len(event)))
		last++
	}
	r.to++
	*r.at(r.to - 1) = slot{
		pos: pos, session: session,
		chunk: r.firstChunk + uint32(last), offset: uint32(len(r.chunks[last])), size: uint32(len(event)),
	}
	r.chunks[last] = append(r.chunks[last], event...)
	r.bytes += slotBytes + len(event)
}

// newChunk returns an empty chunk with a capacity of at least size bytes.
func (r *ring) newChunk(size int) []byte {
	chunk := r.spare
	r.spare = nil
	if cap(chunk) < size {
		chunk = make([]byte, 0, max(chunkBytes, size))
	}
	return chunk
}

func (r *ring) grow() {
	old := *r
	r.slots = make([]slot, max(2*len(old.slots), 1024))
	for n := r.from; n < r.to; n++ {
		*r.at(n) = *old.at(n)
	}
}

// full reports whether an event must be evicted before the next add.
func (r *ring) full() bool {
	return r.from < r.to && (int(r.to-r.from) >= r.maxEvents || r.bytes >= r.maxBytes)
}

// evict removes the oldest event, and its chunk if no other event uses it.
func (r *ring) evict() {
	s := r.at(r.from)
	r.bytes -= slotBytes + int(s.size)
	r.floor = s.pos
	r.from++
	if r.from < r.to && r.at(r.from).chunk == s.chunk {
		return
	}
	if c := r.chunks[0]; cap(c) == chunkBytes {
		r.spare = c[:0]
	}
	r.chunks[0] = nil
	r.chunks = r.chunks[1:]
	r.firstChunk++
}

// clear evicts all events and sets the floor.
func (r *ring) clear(floor position) {
	for r.from < r.to {
		r.evict()
	}
	r.floor = floor
}

// after returns the number of the first event after p, or r.to if there is none.
func (r *ring) after(p position) uint64 {
	n := sort.Search(int(r.to-r.from), func(i int) bool {
		return r.at(r.from+uint64(i)).pos.compare(p) > 0
	})
	return r.from + uint64(n)
}
