// Package judge knows what the servers say has happened, and what must hold whatever the case: at
// most one exclusive holder, tokens that rise, and clients that believe only what is true.
package judge

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// Grant is what an owner holds by the servers' history.
type Grant struct {
	ID      int64
	Token   int64
	Session uint64
	Owner   string
	Named   map[string]string // modes by name
	Parents []int64           // IDs of the grants in which it is nested (HF-5.4)
}

// History is what has happened in one namespace.
type History struct {
	cancel context.CancelFunc
	done   chan struct{}

	mu       sync.Mutex
	events   []*v1.WatchLocksResponse
	changed  chan struct{}
	cursor   string
	gap      bool // used by follow alone
	held     *table
	given    map[int64]int64 // newest token of each grant that ever was
	missed   bool            // there was a gap, so that given is not whole
	readAt   uint64          // the index at which the state was read after the last gap
	greatest int64
	broken   []string
}

func newHistory() *History {
	return &History{changed: make(chan struct{}), held: newTable(), given: map[int64]int64{}, done: make(chan struct{})}
}

// Follow begins to follow a namespace. From its return on nothing is missed.
func Follow(ctx context.Context, urls []string, namespace string) (*History, error) {
	h := newHistory()
	inner, cancel := context.WithCancel(ctx)
	h.cancel = cancel
	begun := make(chan struct{})
	go h.follow(inner, urls, namespace, begun)
	select {
	case <-begun:
		return h, nil
	case <-time.After(30 * time.Second):
		cancel()
		return nil, fmt.Errorf("no node streams the events of %s", namespace)
	}
}

// Stop ends the stream.
func (h *History) Stop() {
	h.cancel()
	<-h.done
}

func (h *History) follow(ctx context.Context, urls []string, namespace string, begun chan struct{}) {
	defer close(h.done)
	var once sync.Once
	for i := 0; ctx.Err() == nil; i++ {
		client := holdfastv1connect.NewLockServiceClient(http.DefaultClient, urls[i%len(urls)])
		attempt, cancel := context.WithCancel(ctx)
		quiet := time.AfterFunc(15*time.Second, cancel) // a stream is never silent for longer than 10 s
		stream, err := client.WatchLocks(attempt, &v1.WatchLocksRequest{Namespace: namespace, Cursor: h.cursor})
		for err == nil && stream.Receive() {
			quiet.Reset(15 * time.Second)
			if h.gap {
				h.gap = !h.readAnew(attempt, client, namespace)
			}
			h.take(stream.Msg())
			once.Do(func() { close(begun) })
		}
		if err == nil {
			err = stream.Err()
			_ = stream.Close() // it has ended
		}
		cancel()
		if connect.CodeOf(err) == connect.CodeOutOfRange {
			h.gap = true // a server that was started again has forgotten its events, not its state
			h.cursor = ""
		}
		select {
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// readAnew takes the grants from the state, after events were missed. What happens meanwhile comes by
// the stream, which has begun already.
func (h *History) readAnew(ctx context.Context, c holdfastv1connect.LockServiceClient, namespace string) bool {
	answer, err := c.ListLocks(ctx, &v1.ListLocksRequest{Namespace: namespace, PageSize: 1000})
	if err != nil {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.held, h.missed, h.readAt = newTable(), true, answer.GetStamp().GetIndex()
	for _, l := range answer.GetLocks() {
		for _, holder := range l.GetHolders() {
			g := &Grant{ID: holder.GetGrant().GetId(), Token: holder.GetGrant().GetToken(),
				Session: holder.GetSessionId(), Owner: holder.GetOwner(), Named: map[string]string{},
				Parents: holder.GetParentGrantIds()}
			for _, c := range holder.GetGrant().GetClaims() {
				g.Named[c.GetName()] = Short(c.GetMode())
			}
			h.held.put(g)
			h.given[g.ID] = g.Token
			h.greatest = max(h.greatest, g.Token)
		}
	}
	h.tellLocked()
	return true
}

func (h *History) breachLocked(format string, args ...any) {
	h.broken = append(h.broken, fmt.Sprintf(format, args...))
}

// Broken lists what must never be and was.
func (h *History) Broken() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.broken)
}

// take takes the next event.
func (h *History) take(e *v1.WatchLocksResponse) {
	h.mu.Lock()
	h.cursor = e.GetCursor()
	if e.GetKind() == v1.LockEventKind_LOCK_EVENT_KIND_PROGRESS {
		h.mu.Unlock()
		return
	}
	h.events = append(h.events, e)
	if !h.missed || e.GetStamp().GetIndex() > h.readAt { // the state that was read includes earlier events
		h.applyLocked(e)
	}
	h.tellLocked()
	h.mu.Unlock()
}

// tellLocked wakes those who wait for news.
func (h *History) tellLocked() {
	close(h.changed)
	h.changed = make(chan struct{})
}

// applyLocked keeps the grants.
func (h *History) applyLocked(e *v1.WatchLocksResponse) {
	switch e.GetKind() {
	case v1.LockEventKind_LOCK_EVENT_KIND_GRANTED:
		h.grantLocked(e)
	case v1.LockEventKind_LOCK_EVENT_KIND_CONVERTED:
		h.convertLocked(e)
	case v1.LockEventKind_LOCK_EVENT_KIND_RELEASED, v1.LockEventKind_LOCK_EVENT_KIND_EXPIRED,
		v1.LockEventKind_LOCK_EVENT_KIND_REVOKED:
		if e.GetOutcome() == v1.Outcome_OUTCOME_UNSPECIFIED {
			h.held.remove(e.GetGrantId())
		}
	}
}

func (h *History) grantLocked(e *v1.WatchLocksResponse) {
	if g := h.held.grants[e.GetGrantId()]; g != nil { // re-entry (HF-5.1)
		if g.Token != e.GetToken() || g.Session != e.GetSessionId() || g.Owner != e.GetOwner() {
			h.breachLocked("re-entry of grant %d changed its token or owner", g.ID)
		}
		return
	}
	g := &Grant{ID: e.GetGrantId(), Token: e.GetToken(), Session: e.GetSessionId(), Owner: e.GetOwner(),
		Named: map[string]string{}, Parents: e.GetParentGrantIds()}
	for _, c := range e.GetClaims() {
		g.Named[c.GetName()] = Short(c.GetMode())
	}
	if !h.held.inheritsToken(g) {
		h.newTokenLocked(g.Token)
	}
	h.held.put(g)
	h.raisedLocked(g, nil)
}

func (h *History) convertLocked(e *v1.WatchLocksResponse) {
	g := h.held.grants[e.GetGrantId()]
	if g == nil {
		h.breachLocked("grant %d was converted and is not held", e.GetGrantId())
		return
	}
	h.held.remove(g.ID)
	defer h.held.put(g)
	before := Expand(g.Named)
	for _, c := range e.GetClaims() {
		if c.GetMode() == v1.Mode_MODE_UNSPECIFIED {
			delete(g.Named, c.GetName())
			continue
		}
		g.Named[c.GetName()] = Short(c.GetMode())
	}
	if e.GetToken() == g.Token {
		return // lowered
	}
	g.Token = e.GetToken()
	h.newTokenLocked(g.Token)
	h.raisedLocked(g, before)
}

// newTokenLocked checks that a token is greater than all earlier ones.
func (h *History) newTokenLocked(token int64) {
	if token <= h.greatest {
		h.breachLocked("token %d was given after token %d (HF-6.1)", token, h.greatest)
	}
	h.greatest = max(h.greatest, token)
}

// raisedLocked judges a grant that is new, or stronger than the modes it had before.
func (h *History) raisedLocked(g *Grant, before map[string]string) {
	h.given[g.ID] = g.Token
	if other, name := h.held.conflict(g, before); other != nil {
		h.breachLocked("grants %d and %d hold %s against each other (HF-4.3)", other.ID, g.ID, name)
	}
}

// Gave says whether the servers have given a grant, and no newer token than this one. After a gap in the
// history nobody can say that they have not.
func (h *History) Gave(grant, token int64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	newest, ok := h.given[grant]
	return ok && token <= newest || h.missed
}

// Reach waits until the history has come to a grant that was given at an index of the log. One that came and went in a
// gap is never told: then the state has been read since.
func (h *History) Reach(ctx context.Context, grant int64, index uint64) error {
	for {
		h.mu.Lock()
		_, there := h.given[grant]
		there = there || h.missed && h.readAt >= index
		changed := h.changed
		h.mu.Unlock()
		if there {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("the servers' events do not come to grant %d", grant)
		}
	}
}

// Mark is how many events there were so far.
func (h *History) Mark() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.events)
}

// Find waits for an event from a mark on that fits; it is nil if ctx ended first.
func (h *History) Find(ctx context.Context, mark int, fits func(*v1.WatchLocksResponse) bool) *v1.WatchLocksResponse {
	for {
		h.mu.Lock()
		news, changed := h.events[min(mark, len(h.events)):], h.changed
		h.mu.Unlock()
		for _, e := range news {
			if fits(e) {
				return e
			}
		}
		mark = max(mark, mark+len(news))
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// Lines is the history as text, for reports.
func (h *History) Lines() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var lines []string
	for _, e := range h.events {
		lines = append(lines, line(e))
	}
	return lines
}
