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
	scanMax      = 2048     // events looked at under one lock
	portionBytes = 16 << 10 // some 150 usual events; the last one may go beyond
)

// Subscription is one reader of the hub. It is used by one goroutine.
type Subscription struct {
	hub       *Hub
	ring      *ring
	session   locktable.SessionID // 0: it is about a prefix
	namespace string
	prefix    string

	topic  *topic // nil while it reads the ring to catch up
	among  int    // its place among the subscriptions of the topic
	next   uint64 // number of the first event not yet looked at
	seen   place  // everything up to it has been given or does not concern it
	era    int
	closed bool
	asleep bool
	alarm  chan struct{}
}

// portion is what is read at once.
type portion struct {
	items []Item
	bytes int // that they have in the ring
}

// portions are shared. A subscription that sleeps has none: there are thousands.
var portions = sync.Pool{New: func() any { return new(portion) }}

func (p *portion) full() bool { return p.bytes >= portionBytes }

// Session subscribes to what happens to a session: final outcomes of its waits, grants that ended
// otherwise than by release, its own end. An empty cursor begins now; otherwise the events after
// the cursor come first. Look at the session only after subscribing, then nothing is missed.
func (h *Hub) Session(id locktable.SessionID, cursor string) (*Subscription, error) {
	return h.subscribe(&Subscription{ring: &h.lives, session: id}, cursor)
}

// Prefix subscribes to what happens to the locks at and below a name; all of the namespace if it
// is empty.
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

// Read calls each with some of the events that there are, in order, and takes a millisecond or so. Unless there may be more, it is time to Wait.
// An item is good until each returns. The error is that of each, ErrClosed, or ErrCompacted if events were lost because
// the reader was too slow or the node was given a snapshot. There is no reading on after one.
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

// Wait waits until there may be something to Read, or a tick comes. Its error is the cause of ctx or of end.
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

// Cursor is the place up to which everything has been given by Read. It moves on even if nothing
// happens that concerns the subscription, so send it from time to time.
func (s *Subscription) Cursor() string {
	s.hub.mu.RLock()
	defer s.hub.mu.RUnlock()
	if s.topic != nil && s.topic.lost <= s.next && len(s.unread()) == 0 && s.era == s.hub.era {
		s.skip()
	}
	return s.hub.history.cursor(s.seen)
}

// Index is that of the batch in which the last Cursor stands. No event that is yet to be read has a lower one.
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

// read takes what there is, or goes to sleep if it is not catching up.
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

// scan reads some of the ring itself.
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

// concerns tells whether event n is one for the subscription.
func (s *Subscription) concerns(n uint64) (found bool) {
	if s.session != 0 {
		return s.ring.at(n).session == s.session
	}
	if event := s.ring.item(n).Event; event.Namespace == s.namespace {
		names(&event, func(name string) { found = found || below(name, s.prefix) })
	}
	return found
}

// take adds event n, unless a cursor says that it was seen on another node.
func (s *Subscription) take(p *portion, n uint64) {
	if at := s.ring.at(n); at.place.compare(s.seen) > 0 {
		item := s.ring.item(n)
		item.Incarnation.ClusterID = s.hub.history.ClusterID
		p.items, p.bytes = append(p.items, item), p.bytes+slotBytes+int(at.size)
	}
	s.pass(n)
}

// pass notes that event n has been dealt with.
func (s *Subscription) pass(n uint64) {
	s.next = n + 1
	s.see(s.ring.at(n).place)
}

// skip notes that everything there is has been dealt with.
func (s *Subscription) skip() {
	s.next = s.ring.to
	s.see(s.hub.head)
}

func (s *Subscription) see(p place) {
	if p.compare(s.seen) > 0 {
		s.seen = p
	}
}

// unread are the events of the topic that were not looked at.
func (s *Subscription) unread() []uint64 {
	numbers := s.topic.numbers
	i := sort.Search(len(numbers), func(i int) bool { return numbers[i] >= s.next })
	return numbers[i:]
}

// attach makes a subscription that has caught up one that is woken.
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

// detach leaves the topic, which goes with its last subscription.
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
