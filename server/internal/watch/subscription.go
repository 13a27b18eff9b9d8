package watch

import (
	"context"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
)

const (
	scanMax      = 2048     // events examined per Read while catching up
	portionBytes = 16 << 10 // about 150 typical events; the last event may exceed it
)

// Subscription reads the events of one session or prefix. It is not safe for concurrent use.
//
// Its goroutine may modify it while holding Hub.mu for reading, because other goroutines access it
// only while holding Hub.mu for writing.
type Subscription struct {
	hub       *Hub
	ring      *ring
	session   locktable.SessionID // 0 for a prefix subscription
	namespace string
	prefix    string

	topic  *topic // nil while catching up from a cursor
	among  int    // topic.subs[topicIndex] is this subscription
	next   uint64 // number of the next event to examine
	seen   place  // events up to here were delivered or do not match; never decreases
	era    int
	closed bool
	asleep bool
	alarm  chan struct{}
}

// readBuffer holds the decoded events of one Read.
type portion struct {
	items []Item
	bytes int // encoded size of items
}

// readBuffers are pooled, so that thousands of idle subscriptions hold no buffers.
var portions = sync.Pool{New: func() any { return new(portion) }}

func (p *portion) full() bool { return p.bytes >= portionBytes }

// Session subscribes to a session's events: outcomes of waiting requests, grants that ended other
// than by release, and the end of the session. It starts after cursor, or with the next event if
// cursor is empty. To avoid a gap, subscribe before reading the session's state.
//
// It returns ErrMalformedCursor, ErrCompacted or ErrClosed.
func (h *Hub) Session(id locktable.SessionID, cursor string) (*Subscription, error) {
	return h.subscribe(&Subscription{ring: &h.lives, session: id}, cursor)
}

// Prefix subscribes to the events of locks at or below prefix. An empty prefix matches the whole
// namespace. The cursor and errors are the same as for Session.
func (h *Hub) Prefix(namespace, prefix, cursor string) (*Subscription, error) {
	return h.subscribe(&Subscription{ring: &h.locks, namespace: namespace, prefix: prefix}, cursor)
}

func (h *Hub) subscribe(s *Subscription, cursor string) (*Subscription, error) {
	s.hub, s.alarm = h, make(chan struct{}, 1)
	if cursor == "" {
		h.mu.Lock()
		defer h.mu.Unlock()
		s.seen, s.next, s.era = h.head, s.ring.to, h.era
		h.attach(s)
		return s, h.gone()
	}
	history, at, err := parseCursor(cursor)
	if err != nil {
		return nil, err
	}
	h.mu.RLock()
	defer h.mu.RUnlock()
	if history != h.history || at.compare(s.ring.floor) < 0 {
		return nil, ErrCompacted
	}
	s.seen, s.next, s.era = at, s.ring.after(at), h.era
	return s, h.gone()
}

func (h *Hub) gone() error {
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
func (s *Subscription) Read(each func(*Item) error) (more bool, err error) {
	p := portions.Get().(*portion)
	defer portions.Put(p)
	p.items, p.bytes = p.items[:0], 0
	err = s.read(p)
	for i := 0; err == nil && i < len(p.items); i++ {
		err = each(&p.items[i])
	}
	if err == nil && s.topic == nil {
		s.attach()
		return true, nil
	}
	return len(p.items) > 0, err
}

// Wait blocks until events may be available or tick fires. If either context ends, it returns that
// context's cause.
func (s *Subscription) Wait(ctx, end context.Context, tick <-chan time.Time) (ticked bool, err error) {
	select {
	case <-s.alarm:
		return false, nil
	case <-tick:
		return true, nil
	case <-ctx.Done():
		return false, context.Cause(ctx)
	case <-end.Done():
		return false, context.Cause(end)
	}
}

// Cursor returns a cursor that resumes after all events delivered so far. It also advances past
// events that do not match, so sending it periodically keeps an idle client's cursor from being
// compacted.
func (s *Subscription) Cursor() string {
	s.hub.mu.RLock()
	defer s.hub.mu.RUnlock()
	if s.topic != nil && s.topic.lost <= s.next && len(s.unread()) == 0 && s.era == s.hub.era {
		s.skip()
	}
	return s.hub.history.cursor(s.seen)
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
func (s *Subscription) read(p *portion) error {
	h := s.hub
	h.mu.RLock()
	defer h.mu.RUnlock()
	switch {
	case h.closed || s.closed:
		return ErrClosed
	case s.era != h.era:
		return ErrCompacted
	case s.topic == nil:
		return s.scan(p)
	case s.topic.lost > s.next:
		return ErrCompacted
	}
	for _, n := range s.unread() {
		if p.full() {
			return nil
		}
		s.take(p, n)
	}
	s.skip()
	s.asleep = len(p.items) == 0
	return nil
}

// scan catches up by filtering at most maxScanEvents events from the ring.
func (s *Subscription) scan(p *portion) error {
	if s.next < s.ring.from {
		return ErrCompacted
	}
	for end := min(s.next+scanMax, s.ring.to); s.next < end && !p.full(); {
		if s.concerns(s.next) {
			s.take(p, s.next)
		} else {
			s.pass(s.next)
		}
	}
	return nil
}

// matches reports whether event n belongs to the subscription's session or prefix.
func (s *Subscription) concerns(n uint64) (found bool) {
	if s.session != 0 {
		return s.ring.at(n).session == s.session
	}
	if event := s.ring.item(n).Event; event.Namespace == s.namespace {
		names(&event, func(name string) { found = found || below(name, s.prefix) })
	}
	return found
}

// collect adds event n to buf, unless the cursor shows that another node already delivered it.
func (s *Subscription) take(p *portion, n uint64) {
	if at := s.ring.at(n); at.place.compare(s.seen) > 0 {
		item := s.ring.item(n)
		item.Incarnation.ClusterID = s.hub.history.ClusterID
		p.items, p.bytes = append(p.items, item), p.bytes+slotBytes+int(at.size)
	}
	s.pass(n)
}

// advancePast marks event n as examined.
func (s *Subscription) pass(n uint64) {
	s.next = n + 1
	s.see(s.ring.at(n).place)
}

// advanceToHead marks all events as examined.
func (s *Subscription) skip() {
	s.next = s.ring.to
	s.see(s.hub.head)
}

func (s *Subscription) see(p place) {
	if p.compare(s.seen) > 0 {
		s.seen = p
	}
}

// unread returns the numbers of the topic's events that s has not examined.
func (s *Subscription) unread() []uint64 {
	numbers := s.topic.numbers
	i := sort.Search(len(numbers), func(i int) bool { return numbers[i] >= s.next })
	return numbers[i:]
}

// attachIfCaughtUp adds s to its topic if it has reached the end of the ring.
func (s *Subscription) attach() {
	h := s.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.era == h.era && s.next == s.ring.to {
		h.attach(s)
	}
}

func (h *Hub) attach(s *Subscription) {
	t := h.find(s)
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
	s.topic, s.among = t, len(t.subs)
	t.subs = append(t.subs, s)
}

// detach removes s from its topic, and deletes the topic if s was its last subscription.
func (h *Hub) detach(s *Subscription) {
	t := s.topic
	s.topic = nil
	last := len(t.subs) - 1
	t.subs[s.among], t.subs[last].among = t.subs[last], s.among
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

func (h *Hub) find(s *Subscription) *topic {
	if s.session != 0 {
		return h.sessions[s.session]
	}
	return h.prefixes[s.namespace][s.prefix]
}
