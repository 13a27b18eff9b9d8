// Package checker records the server's lock events during a case and checks them for conflicting
// grants and for fencing tokens that do not increase.
package checker

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
	"github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1/holdfastv1connect"
)

// Grant is a grant reconstructed from lock events.
type Grant struct {
	ID      int64
	Token   int64
	Session uint64
	Owner   string
	Claims  map[string]string   // explicit claims: mode by lock name
	Permits map[string]uint32   // permits taken, by lock name
	Slots   map[string][]uint32 // of numbered permits, by lock name
	Parents []int64             // IDs of the grants in which it is nested (HF-5.4)
}

func (g *Grant) addClaim(c *v1.Claim) {
	if g.Permits == nil {
		g.Permits, g.Slots = map[string]uint32{}, map[string][]uint32{}
	}
	g.Slots[c.GetName()] = c.GetSlots()
	g.Claims[c.GetName()], g.Permits[c.GetName()] = ModeName(c.GetMode()), c.GetTake()
}

// History is the event log of one namespace. It is safe for concurrent use.
//
// If the stream cannot resume, for example after a server restart, History reloads the held grants
// with ListLocks and continues from that state.
type History struct {
	cancel context.CancelFunc
	done   chan struct{}

	mu          sync.Mutex
	events      []*v1.WatchLocksResponse
	changed     chan struct{}
	cursor      string
	clusterID   string
	needsResync bool // accessed only by the follow goroutine
	held        *table
	issued      map[int64]int64 // latest token of every grant seen, by grant ID
	hasGap      bool            // events were missed, so issued is incomplete
	resyncIndex uint64          // log index of the latest resync
	maxToken    int64
	violations  []string
}

func newHistory() *History {
	return &History{changed: make(chan struct{}), held: newTable(), issued: map[int64]int64{}, done: make(chan struct{})}
}

// Follow starts recording a namespace and returns once the watch is established.
func Follow(ctx context.Context, httpClient *http.Client, urls []string, namespace string) (*History, error) {
	h := newHistory()
	inner, cancel := context.WithCancel(ctx)
	h.cancel = cancel
	started := make(chan struct{})
	go h.follow(inner, httpClient, urls, namespace, started)
	select {
	case <-started:
		return h, nil
	case <-time.After(30 * time.Second):
		cancel()
		return nil, fmt.Errorf("timed out starting a watch on namespace %s", namespace)
	}
}

// Stop ends the recording.
func (h *History) Stop() {
	h.cancel()
	<-h.done
}

func (h *History) follow(ctx context.Context, httpClient *http.Client, urls []string, namespace string, started chan struct{}) {
	defer close(h.done)
	var once sync.Once
	for i := 0; ctx.Err() == nil; i++ {
		client := holdfastv1connect.NewLockServiceClient(connect.NewClient(
			connecthttp.NewTransport(httpClient, urls[i%len(urls)], connecthttp.WithReadMaxBytes(0))))
		attempt, cancel := context.WithCancel(ctx)
		idleTimer := time.AfterFunc(15*time.Second, cancel) // the server sends a message at least every 10 s
		stream, err := client.WatchLocks(attempt, &v1.WatchLocksRequest{Namespace: namespace, Cursor: h.cursor})
		for err == nil {
			var event *v1.WatchLocksResponse
			if event, err = stream.Receive(); err != nil { // which closes the stream
				break
			}
			idleTimer.Reset(15 * time.Second)
			if h.needsResync {
				h.needsResync = !h.resync(attempt, client, namespace)
			}
			h.record(event)
			once.Do(func() { close(started) })
		}
		cancel()
		if connect.CodeOf(err) == connect.CodeOutOfRange {
			h.needsResync = true // the cursor is too old, typically after a restart
			h.cursor = ""
		}
		select {
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// resync reloads the held grants and reports whether it succeeded. The new stream must already be
// open, so that no later change is missed.
func (h *History) resync(ctx context.Context, c holdfastv1connect.LockServiceClient, namespace string) bool {
	resp, err := c.ListLocks(ctx, &v1.ListLocksRequest{Namespace: namespace, PageSize: 1000})
	if err != nil {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.held, h.hasGap, h.resyncIndex = newTable(), true, resp.GetStamp().GetIndex()
	for _, l := range resp.GetLocks() {
		for _, holder := range l.GetHolders() {
			g := &Grant{ID: holder.GetGrant().GetId(), Token: holder.GetGrant().GetToken(),
				Session: holder.GetSessionId(), Owner: holder.GetOwner(), Claims: map[string]string{},
				Parents: holder.GetParentGrantIds()}
			for _, c := range holder.GetGrant().GetClaims() {
				g.addClaim(c)
			}
			h.held.put(g)
			h.issued[g.ID] = g.Token
			h.maxToken = max(h.maxToken, g.Token)
		}
	}
	h.notifyLocked()
	return true
}

func (h *History) addViolationLocked(format string, args ...any) {
	h.violations = append(h.violations, fmt.Sprintf(format, args...))
}

// ClusterID returns the cluster that sent the latest message.
func (h *History) ClusterID() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.clusterID
}

// Violations returns a description of each invariant violation so far.
func (h *History) Violations() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.violations)
}

// record appends an event and checks it.
func (h *History) record(e *v1.WatchLocksResponse) {
	h.mu.Lock()
	h.cursor, h.clusterID = e.GetCursor(), cmp.Or(e.GetCluster().GetClusterId(), h.clusterID)
	if e.GetKind() == v1.LockEventKind_LOCK_EVENT_KIND_PROGRESS {
		h.mu.Unlock()
		return
	}
	h.events = append(h.events, e)
	if !h.hasGap || e.GetStamp().GetIndex() > h.resyncIndex { // the resynced state already reflects earlier events
		h.applyLocked(e)
	}
	h.notifyLocked()
	h.mu.Unlock()
}

// notifyLocked wakes the goroutines that are waiting for a change.
func (h *History) notifyLocked() {
	close(h.changed)
	h.changed = make(chan struct{})
}

// applyLocked updates the held grants.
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
			h.addViolationLocked("re-entry of grant %d changed its token or owner", g.ID)
		}
		return
	}
	g := &Grant{ID: e.GetGrantId(), Token: e.GetToken(), Session: e.GetSessionId(), Owner: e.GetOwner(),
		Claims: map[string]string{}, Parents: e.GetParentGrantIds()}
	for _, c := range e.GetClaims() {
		g.addClaim(c)
	}
	if !h.held.inheritsToken(g) {
		h.checkTokenLocked(g.Token)
	}
	h.held.put(g)
	h.checkConflictsLocked(g, nil)
	for _, c := range e.GetClaims() {
		if c.GetTake() > 0 {
			h.checkPermitsLocked(g.ID, c)
		}
	}
}

// checkPermitsLocked checks that the semaphore of a granted claim is not exceeded, and that no other
// grant has its slots.
func (h *History) checkPermitsLocked(grant int64, c *v1.Claim) {
	held := uint32(0)
	for _, g := range h.held.grants {
		held += g.Permits[c.GetName()]
		for _, slot := range g.Slots[c.GetName()] {
			if g.ID != grant && slices.Contains(c.GetSlots(), slot) {
				h.addViolationLocked("grants %d and %d both hold slot %d of %s (HF-27.10)", g.ID, grant, slot, c.GetName())
			}
		}
	}
	if held > c.GetPermits() {
		h.addViolationLocked("%d of the %d permits of %s are held (HF-27.3)", held, c.GetPermits(), c.GetName())
	}
}

func (h *History) convertLocked(e *v1.WatchLocksResponse) {
	g := h.held.grants[e.GetGrantId()]
	if g == nil {
		h.addViolationLocked("grant %d was converted while not held", e.GetGrantId())
		return
	}
	h.held.remove(g.ID)
	defer h.held.put(g)
	before := Expand(g.Claims)
	for _, c := range e.GetClaims() {
		if c.GetMode() == v1.Mode_MODE_UNSPECIFIED {
			delete(g.Claims, c.GetName())
			delete(g.Permits, c.GetName())
			delete(g.Slots, c.GetName())
			continue
		}
		g.Claims[c.GetName()] = ModeName(c.GetMode())
	}
	if e.GetToken() == g.Token {
		return // a downgrade cannot cause a conflict
	}
	g.Token = e.GetToken()
	h.checkTokenLocked(g.Token)
	h.checkConflictsLocked(g, before)
}

// checkTokenLocked checks that a token is greater than all earlier ones.
func (h *History) checkTokenLocked(token int64) {
	if token <= h.maxToken {
		h.addViolationLocked("token %d was issued after token %d (HF-6.1)", token, h.maxToken)
	}
	h.maxToken = max(h.maxToken, token)
}

// checkConflictsLocked records the token of a new or upgraded grant and checks it for conflicts.
// For an upgrade, before holds the previous modes.
func (h *History) checkConflictsLocked(g *Grant, before map[string]string) {
	h.issued[g.ID] = g.Token
	if other, name := h.held.conflict(g, before); other != nil {
		h.addViolationLocked("grants %d and %d conflict on %s (HF-4.3)", other.ID, g.ID, name)
	}
}

// Issued reports whether the server issued the grant with a token at least as high as token. After
// a gap it always returns true, because the event may have been missed.
func (h *History) Issued(grant, token int64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	newest, ok := h.issued[grant]
	return ok && token <= newest || h.hasGap
}

// Lost reports whether a grant with this token has expired or was revoked.
func (h *History) Lost(token int64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.ContainsFunc(h.events, func(e *v1.WatchLocksResponse) bool {
		return e.GetToken() == token &&
			(e.GetKind() == v1.LockEventKind_LOCK_EVENT_KIND_EXPIRED || e.GetKind() == v1.LockEventKind_LOCK_EVENT_KIND_REVOKED)
	})
}

// WaitForGrant blocks until the history includes a grant issued at the given log index, or has been
// resynced at or after that index.
func (h *History) WaitForGrant(ctx context.Context, grant int64, index uint64) error {
	for {
		h.mu.Lock()
		_, reached := h.issued[grant]
		reached = reached || h.hasGap && h.resyncIndex >= index
		changed := h.changed
		h.mu.Unlock()
		if reached {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("timed out waiting for the event of grant %d", grant)
		}
	}
}

// Len returns the number of recorded events.
func (h *History) Len() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.events)
}

// Find waits for the first matching event at or after offset. It returns nil if ctx ends first.
func (h *History) Find(ctx context.Context, offset int, match func(*v1.WatchLocksResponse) bool) *v1.WatchLocksResponse {
	for {
		h.mu.Lock()
		events, changed := h.events[min(offset, len(h.events)):], h.changed
		h.mu.Unlock()
		for _, e := range events {
			if match(e) {
				return e
			}
		}
		offset = max(offset, offset+len(events))
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// Lines formats the events for reports.
func (h *History) Lines() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var lines []string
	for _, e := range h.events {
		lines = append(lines, formatEvent(e))
	}
	return lines
}
