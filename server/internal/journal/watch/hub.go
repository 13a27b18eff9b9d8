// Package watch buffers recent events and delivers them to subscribers of a session or a lock name
// prefix (HF-9.3). All nodes see the same events in the same order, so a subscription can resume on
// any node. See DESIGN.md.
package watch

import (
	"cmp"
	"errors"
	"sync"

	"github.com/holdfast-dev/holdfast/server/internal/journal"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

var (
	// ErrCompacted means that unread events were evicted or skipped by a snapshot restore, or that
	// the cursor is from another incarnation. Subscribe again without a cursor, and then read the
	// current state.
	ErrCompacted = errors.New("compacted")
	// ErrClosed means that the hub or the subscription is closed.
	ErrClosed = errors.New("closed")
)

// Config limits each of the hub's two rings. Zero values select the defaults.
type Config struct {
	MaxEvents int // default: 65,536
	MaxBytes  int // approximate encoded size (default: 32 MiB)
}

// Hub stores recent events and wakes their subscribers. It implements journal.Consumer and is safe
// for concurrent use.
//
// Session events have their own ring, so that traffic on busy locks cannot evict the events that a
// reconnecting client needs.
type Hub struct {
	journal.NopConsumer

	mu            sync.RWMutex
	sessionEvents ring // see isSessionEvent
	lockEvents    ring // all events except EventSessionEnded
	incarnation   Incarnation
	head          position // end of the last applied entry
	generation    int      // incremented by Restored to invalidate subscriptions
	sessions      map[lockcmd.SessionID]*topic
	prefixes      map[string]map[string]*topic // by namespace, then prefix
	encoded       []byte                       // scratch: the current event, encoded
	matched       []*topic                     // scratch for matchingTopics
	prefixRefs    []topicEvent                 // references from prefix topics to lockEvents, oldest first
	closed        bool
}

// topicEvent records that a topic references an event, so that eviction need not decode the event.
type topicEvent struct {
	number uint64
	topic  *topic
}

// refBytes is the size of a topicEvent and its number in the topic. One event can match 2,000 topics, so
// the references have a limit of their own, which equals that of the ring.
const refBytes = 24

// topic indexes the events of one session or prefix. It exists only while it has subscriptions.
type topic struct {
	numbers       []uint64 // matching events in the ring, ascending
	evictedBefore uint64   // number of the last evicted matching event plus 1, or 0
	subs          []*Subscription
}

// New returns an empty hub. Unless the hub will observe the log from its first entry, call Restored
// before Applied.
func New(cfg Config) *Hub {
	empty := ring{maxEvents: cmp.Or(cfg.MaxEvents, 64<<10), maxBytes: cmp.Or(cfg.MaxBytes, 32<<20)}
	return &Hub{
		sessionEvents: empty,
		lockEvents:    empty,
		sessions:      make(map[lockcmd.SessionID]*topic),
		prefixes:      make(map[string]map[string]*topic),
	}
}

// Applied stores an entry's events and wakes the matching subscriptions. It does not retain a.
func (h *Hub) Applied(a *journal.Entry) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.updateIncarnation(a)
	for i := range a.Effects.Events {
		event := &a.Effects.Events[i]
		pos := position{index: a.Effects.Index, seq: uint32(i)}
		h.encoded = appendItem(h.encoded[:0], event, a.Effects.Time, h.incarnation.Epoch)
		if isSessionEvent(event) {
			h.addSessionEvent(event, pos)
		}
		if event.Kind != lockcmd.EventSessionEnded {
			h.addLockEvent(event, pos)
		}
	}
	h.head = position{index: a.Effects.Index, seq: endOfEntry}
}

// HasRemoteOutcome reports whether events include an outcome for a session that has no subscription
// on this node. That session's client is probably waiting on another node.
func (h *Hub) HasRemoteOutcome(events []lockcmd.Event) bool {
	h.mu.RLock()
	defer h.mu.RUnlock()
	for i := range events {
		if e := &events[i]; e.Kind == lockcmd.EventOutcome && h.sessions[e.Session] == nil {
			return true
		}
	}
	return false
}

// addSessionEvent appends h.encoded to the session ring, evicting old events as needed.
func (h *Hub) addSessionEvent(e *lockcmd.Event, pos position) {
	r := &h.sessionEvents
	for r.full() {
		if t := h.sessions[r.at(r.from).session]; t != nil {
			t.evict(r.from)
		}
		r.evict()
	}
	if t := h.sessions[e.Session]; t != nil {
		t.add(r.to)
	}
	r.add(h.encoded, e.Session, pos)
}

// addLockEvent appends h.encoded to the lock ring, evicting old events as needed.
func (h *Hub) addLockEvent(e *lockcmd.Event, pos position) {
	r := &h.lockEvents
	for r.full() || len(h.prefixRefs)*refBytes >= r.maxBytes {
		for len(h.prefixRefs) > 0 && h.prefixRefs[0].number == r.from {
			h.prefixRefs[0].topic.evict(r.from)
			h.prefixRefs = h.prefixRefs[1:]
		}
		r.evict()
	}
	if len(h.prefixes) > 0 {
		for _, t := range h.matchingTopics(e) {
			if !t.endsWith(r.to) {
				t.add(r.to)
				h.prefixRefs = append(h.prefixRefs, topicEvent{r.to, t})
			}
		}
	}
	r.add(h.encoded, e.Session, pos)
}

// updateIncarnation tracks changes of the cluster ID and epoch.
func (h *Hub) updateIncarnation(a *journal.Entry) {
	for i, command := range a.Commands {
		switch c := command.(type) { //nolint:gochecksumtype // no other command changes the incarnation
		case *lockcmd.Bootstrap:
			if h.incarnation.ClusterID == "" {
				h.incarnation = Incarnation{ClusterID: c.ClusterID, Epoch: h.incarnation.Epoch}
			}
		case *lockcmd.Recover:
			if i >= len(a.Effects.Results) || a.Effects.Results[i].Outcome == lockcmd.Done {
				h.incarnation = Incarnation{ClusterID: h.incarnation.ClusterID, Epoch: c.Epoch}
			}
		}
	}
}

// Restored resets the hub after the table was restored from a snapshot. Existing
// subscriptions, and cursors before s.Index, fail with ErrCompacted.
func (h *Hub) Restored(s journal.Snapshot) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.incarnation = Incarnation{ClusterID: s.ClusterID, Epoch: s.Epoch}
	h.head = position{index: s.Index, seq: endOfEntry}
	h.sessionEvents.clear(h.head)
	h.lockEvents.clear(h.head)
	h.prefixRefs = nil
	h.generation++
	h.forEachTopic((*topic).reset)
}

// Close ends all subscriptions.
func (h *Hub) Close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.closed = true
	h.forEachTopic((*topic).wake)
}

func (h *Hub) forEachTopic(f func(*topic)) {
	for _, t := range h.sessions {
		f(t)
	}
	for _, prefixes := range h.prefixes {
		for _, t := range prefixes {
			f(t)
		}
	}
}

// matchingTopics returns the prefix topics that match e, possibly with duplicates. The result is
// valid until the next call.
func (h *Hub) matchingTopics(e *lockcmd.Event) []*topic {
	h.matched = h.matched[:0]
	prefixes := h.prefixes[e.Namespace]
	if prefixes == nil {
		return nil
	}
	forEachName(e, func(name string) {
		if t := prefixes[""]; t != nil {
			h.matched = append(h.matched, t)
		}
		for i := range len(name) + 1 {
			if i < len(name) && name[i] != '/' {
				continue
			}
			if t := prefixes[name[:i]]; t != nil {
				h.matched = append(h.matched, t)
			}
		}
	})
	return h.matched
}

// isSessionEvent reports whether e goes to its session's stream, which omits changes that the
// client learns from the responses to its own commands.
func isSessionEvent(e *lockcmd.Event) bool {
	//exhaustive:enforce
	switch e.Kind {
	case lockcmd.EventOutcome, lockcmd.EventSessionEnded, lockcmd.EventReleaseRequested:
		return true
	case lockcmd.EventGrantEnded:
		return e.Ended != lockcmd.Released
	case lockcmd.EventQueued, lockcmd.EventGranted, lockcmd.EventConverted, lockcmd.EventDeadlock, lockcmd.EventMetadataChanged:
	}
	return false
}

// forEachName calls f with every lock name in e.
func forEachName(e *lockcmd.Event, f func(string)) {
	claims := e.Claims
	if len(claims) == 0 {
		claims = e.Grant.Claims
	}
	for _, c := range claims {
		f(c.Name)
	}
	if e.Kind == lockcmd.EventDeadlock {
		for _, s := range e.Cycle {
			f(s.Name)
		}
	}
}

func (t *topic) endsWith(n uint64) bool {
	return len(t.numbers) > 0 && t.numbers[len(t.numbers)-1] == n
}

func (t *topic) add(n uint64) {
	t.numbers = append(t.numbers, n)
	t.wake()
}

func (t *topic) evict(n uint64) {
	if len(t.numbers) > 0 && t.numbers[0] == n {
		t.numbers = t.numbers[1:]
		t.evictedBefore = n + 1
	}
}

func (t *topic) reset() {
	t.numbers = nil
	t.wake()
}

// wake signals sleeping subscriptions without blocking. The others see new events in their next
// Read.
func (t *topic) wake() {
	for _, s := range t.subs {
		if s.asleep {
			s.asleep = false
			select {
			case s.wakeup <- struct{}{}:
			default: // an earlier wakeup is still pending
			}
		}
	}
}
