package watch

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

const (
	maxScanEvents = 2048     // events examined per Read while catching up
	maxReadBytes  = 16 << 10 // about 150 typical events; the last event may exceed it
)

// Subscription reads the events of one session or prefix. It is not safe for concurrent use.
//
// Its goroutine may modify it while holding Hub.mu for reading, because other goroutines access it
// only while holding Hub.mu for writing.
type Subscription struct {
	hub       *Hub
	ring      *ring
	session   lockcmd.SessionID // 0 for a prefix subscription
	namespace string
	prefix    string

	topic      *topic   // nil while catching up from a cursor
	topicIndex int      // topic.subs[topicIndex] is this subscription
	next       uint64   // number of the next event to examine
	seen       position // events up to here were delivered or do not match; never decreases
	generation int
	closed     bool
	asleep     bool
	wakeup     chan struct{}
}

// readBuffer holds the decoded events of one Read.
type readBuffer struct {
	items []Item
	bytes int // encoded size of items
}

// readBuffers are pooled, so that thousands of idle subscriptions hold no buffers.
var readBuffers = sync.Pool{New: func() any { return new(readBuffer) }}

func (b *readBuffer) full() bool { return b.bytes >= maxReadBytes }

// Session subscribes to a session's events: outcomes of waiting requests, grants that ended other
// than by release, and the end of the session. It starts after cursor, or with the next event if
// cursor is empty. To avoid a gap, subscribe before reading the session's state.
//
// It returns ErrMalformedCursor, ErrCompacted or ErrClosed.
func (h *Hub) Session(id lockcmd.SessionID, cursor string) (*Subscription, error) {
	return h.subscribe(&Subscription{ring: &h.sessionEvents, session: id}, cursor)
}

// Prefix subscribes to the events of locks at or below prefix. An empty prefix matches the whole
// namespace. The cursor and errors are the same as for Session.
func (h *Hub) Prefix(namespace, prefix, cursor string) (*Subscription, error) {
	return h.subscribe(&Subscription{ring: &h.lockEvents, namespace: namespace, prefix: prefix}, cursor)
}

func (h *Hub) subscribe(s *Subscription, cursor string) (*Subscription, error) {
	s.hub, s.wakeup = h, make(chan struct{}, 1)
	if cursor == "" {
		h.mu.Lock()
		defer h.mu.Unlock()
		s.seen, s.next, s.generation = h.head, s.ring.to, h.generation
		h.attach(s)
		return s, h.errIfClosed()
	}
	incarnation, pos, err := parseCursor(cursor)
	if err != nil {
		return nil, err
	}
	h.mu.RLock()
	defer h.mu.RUnlock()
	if incarnation != h.incarnation || pos.compare(s.ring.floor) < 0 {
		return nil, ErrCompacted
	}
	s.seen, s.next, s.generation = pos, s.ring.after(pos), h.generation
	return s, h.errIfClosed()
}

func (h *Hub) errIfClosed() error {
	if h.closed {
		return ErrClosed
	}
	return nil
}

// Read passes up to about 16 KiB of pending events to fn, in order, without waiting for new ones.
// An item is valid only until fn returns. If more is false, call Wait before reading again.
//
// It returns the error from fn, ErrClosed or ErrCompacted. After an error, the subscription must be
// closed.
func (s *Subscription) Read(fn func(*Item) error) (more bool, err error) {
	buf := readBuffers.Get().(*readBuffer)
	defer readBuffers.Put(buf)
	buf.items, buf.bytes = buf.items[:0], 0
	err = s.read(buf)
	for i := 0; err == nil && i < len(buf.items); i++ {
		err = fn(&buf.items[i])
	}
	if err == nil && s.topic == nil {
		s.attachIfCaughtUp()
		return true, nil
	}
	return len(buf.items) > 0, err
}

// Wait blocks until events may be available or tick fires. If either context ends, it returns that
// context's cause.
func (s *Subscription) Wait(ctx, shutdown context.Context, tick <-chan time.Time) (ticked bool, err error) {
	select {
	case <-s.wakeup:
		return false, nil
	case <-tick:
		return true, nil
	case <-ctx.Done():
		return false, context.Cause(ctx)
	case <-shutdown.Done():
		return false, context.Cause(shutdown)
	}
}

// Cursor returns a cursor that resumes after all events delivered so far. It also advances past
// events that do not match, so sending it periodically keeps an idle client's cursor from being
// compacted.
func (s *Subscription) Cursor() string {
	s.hub.mu.RLock()
	defer s.hub.mu.RUnlock()
	if s.topic != nil && s.topic.evictedBefore <= s.next && len(s.unread()) == 0 && s.generation == s.hub.generation {
		s.advanceToHead()
	}
	return s.hub.incarnation.cursor(s.seen)
}

// Index returns the Raft index of the last Cursor. No unread event has a lower index.
func (s *Subscription) Index() uint64 { return s.seen.index }

// Close ends the subscription.
func (s *Subscription) Close() {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	s.closed = true
	if s.topic != nil {
		h.detach(s)
	}
}

// read fills buf. If an attached subscription has no pending events, read marks it as asleep under
// the same lock, so no wakeup is lost.
func (s *Subscription) read(buf *readBuffer) error {
	h := s.hub
	h.mu.RLock()
	defer h.mu.RUnlock()
	switch {
	case h.closed || s.closed:
		return ErrClosed
	case s.generation != h.generation:
		return ErrCompacted
	case s.topic == nil:
		return s.scan(buf)
	case s.topic.evictedBefore > s.next:
		return ErrCompacted
	}
	for _, n := range s.unread() {
		if buf.full() {
			return nil
		}
		s.collect(buf, n)
	}
	s.advanceToHead()
	s.asleep = len(buf.items) == 0
	return nil
}

// scan catches up by filtering at most maxScanEvents events from the ring.
func (s *Subscription) scan(buf *readBuffer) error {
	if s.next < s.ring.from {
		return ErrCompacted
	}
	for end := min(s.next+maxScanEvents, s.ring.to); s.next < end && !buf.full(); {
		if s.matches(s.next) {
			s.collect(buf, s.next)
		} else {
			s.advancePast(s.next)
		}
	}
	return nil
}

// matches reports whether event n belongs to the subscription's session or prefix.
func (s *Subscription) matches(n uint64) (found bool) {
	if s.session != 0 {
		return s.ring.at(n).session == s.session
	}
	if event := s.ring.item(n).Event; event.Namespace == s.namespace {
		forEachName(&event, func(name string) { found = found || lockname.InSubtree(name, s.prefix) })
	}
	return found
}

// collect adds event n to buf, unless the cursor shows that another node already delivered it.
func (s *Subscription) collect(buf *readBuffer, n uint64) {
	if stored := s.ring.at(n); stored.pos.compare(s.seen) > 0 {
		item := s.ring.item(n)
		item.Incarnation.ClusterID = s.hub.incarnation.ClusterID
		buf.items, buf.bytes = append(buf.items, item), buf.bytes+slotBytes+int(stored.size)
	}
	s.advancePast(n)
}

// advancePast marks event n as examined.
func (s *Subscription) advancePast(n uint64) {
	s.next = n + 1
	s.markSeen(s.ring.at(n).pos)
}

// advanceToHead marks all events as examined.
func (s *Subscription) advanceToHead() {
	s.next = s.ring.to
	s.markSeen(s.hub.head)
}

func (s *Subscription) markSeen(p position) {
	if p.compare(s.seen) > 0 {
		s.seen = p
	}
}

// unread returns the numbers of the topic's events that s has not examined.
func (s *Subscription) unread() []uint64 {
	i, _ := slices.BinarySearch(s.topic.numbers, s.next)
	return s.topic.numbers[i:]
}

// attachIfCaughtUp adds s to its topic if it has reached the end of the ring.
func (s *Subscription) attachIfCaughtUp() {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.generation == h.generation && s.next == s.ring.to {
		h.attach(s)
	}
}

func (h *Hub) attach(s *Subscription) {
	t := h.topicOf(s)
	if t == nil {
		t = &topic{}
		if s.session != 0 {
			h.sessions[s.session] = t
		} else {
			if h.prefixes[s.namespace] == nil {
				h.prefixes[s.namespace] = make(map[string]*topic)
			}
			h.prefixes[s.namespace][s.prefix] = t
		}
	}
	s.topic, s.topicIndex = t, len(t.subs)
	t.subs = append(t.subs, s)
}

// detach removes s from its topic, and deletes the topic if s was its last subscription.
func (h *Hub) detach(s *Subscription) {
	t := s.topic
	s.topic = nil
	last := len(t.subs) - 1
	t.subs[s.topicIndex], t.subs[last].topicIndex = t.subs[last], s.topicIndex
	t.subs = slices.Delete(t.subs, last, last+1)
	if len(t.subs) > 0 {
		return
	}
	if s.session != 0 {
		delete(h.sessions, s.session)
		return
	}
	delete(h.prefixes[s.namespace], s.prefix)
	if len(h.prefixes[s.namespace]) == 0 {
		delete(h.prefixes, s.namespace)
	}
}

func (h *Hub) topicOf(s *Subscription) *topic {
	if s.session != 0 {
		return h.sessions[s.session]
	}
	return h.prefixes[s.namespace][s.prefix]
}
