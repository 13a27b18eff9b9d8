// Package cache gives the cached grants of one session to their next local callers (HF-32.8 to HF-32.14). It keeps
// the idle grants and the local queue of each key, and decides which acquires ask for caching.
//
// The session decides whether a grant may still be reused, and releases it when it may not. A mistake in this
// package can therefore delay a caller, but cannot make two uses overlap.
//
// With three callers of one exclusive key:
//
//  1. A is sent with the wish, which makes the key busy. B and C wait in its queue.
//  2. A releases its use, and the grant passes to B without a request.
//  3. The reuse deadline passes, so B's release goes to the server.
//  4. When that has a response, C is sent with the wish. An earlier request would recall the client's own grant.
package cache

import (
	"container/list"
	"context"
	"slices"
	"sync"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

const maxIdleGrants = 256

// Cache is safe for concurrent use. mu guards its fields and those of its entries and grants. It is locked before
// the session's mutex.
type Cache struct {
	waiters sync.Pool // of *waiter; not global, because a channel must not leave its synctest bubble

	mu      sync.Mutex
	entries map[Key]*entry
	order   list.List // of *Grant, by their last release; a grant stays in it while it is reused
	idle    int       // number of grants in the idle lists of all entries
	cooling cooling
	closed  bool
}

// entry is the state of one key. It exists while open is positive.
type entry struct {
	key     Key
	open    int      // pending acquires with the wish, and their grants until these end; at most 1 if the key is exclusive
	idle    []*Grant // newest last; the session may have retired some
	waiters queue
}

// Grant is a grant that was requested with the wish, whether or not the server marked it.
type Grant struct {
	cache  *Cache
	entry  *entry
	grant  session.Grant
	marked bool

	idle    bool
	reused  bool
	ended   bool
	element *list.Element // in Cache.order; nil before the first release
}

// New returns an empty cache.
func New() *Cache {
	return &Cache{entries: map[Key]*entry{}, waiters: sync.Pool{New: newWaiter}}
}

// Acquire binds ref to an idle grant, possibly after a local wait, or else calls send, which must bind ref or
// fail. send is told whether to ask for caching, and whether part of the wait limit was spent here.
//
// The grant is nil for an ordinary acquire. Otherwise, the caller must call its Released after releasing ref.
func (c *Cache) Acquire(ctx context.Context, ref *session.Reference, key Key, opts *session.Options,
	send func(wish, waited bool) error) (_ *Grant, isHit bool, _ error) {
	limit, done := maxLocalWait, ctx.Done()
	if opts.HasLimit {
		limit = min(limit, opts.WaitLimit)
	}
	e, t, w := c.arrive(ref, key, limit > 0)
	if w != nil {
		var ok bool
		if t, ok = c.await(&e.waiters, w, done, limit); !ok {
			return nil, false, &session.Interrupted{Label: key.name}
		}
	}
	switch t.action {
	case hit:
		return t.grant, true, nil
	case sendCached:
		g, err := c.request(e, ref, func() error { return send(true, w != nil) })
		return g, false, err
	default:
		return nil, false, send(false, w != nil)
	}
}

// arrive decides about a new acquire. It returns a waiter if that has joined the entry's queue.
func (c *Cache) arrive(ref *session.Reference, key Key, canWait bool) (*entry, turn, *waiter) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.cooling.active(key) {
		return nil, turn{action: sendOrdinary}, nil
	}
	e := c.entries[key]
	if e == nil {
		e = &entry{key: key}
		c.entries[key] = e
	}
	for len(e.idle) > 0 {
		g := e.idle[len(e.idle)-1]
		g.clearIdleLocked()
		if g.reuseLocked(ref) {
			return e, turn{action: hit, grant: g}, nil
		}
	}
	switch {
	case !key.exclusive || e.open == 0:
		e.open++
		return e, turn{action: sendCached}, nil
	case !canWait:
		return e, turn{action: sendOrdinary}, nil
	}
	w := c.waiters.Get().(*waiter)
	w.ref = ref
	e.waiters.push(w)
	return e, turn{}, w
}

// request makes an acquire with the wish, for which e.open has been raised.
func (c *Cache) request(e *entry, ref *session.Reference, send func() error) (g *Grant, err error) {
	defer func() { // also after a panic in a method of the caller's context
		c.mu.Lock()
		defer c.mu.Unlock()
		switch {
		case g == nil:
			c.passOnLocked(e)
		case !g.marked && !g.grant.Queued():
			c.cooling.start(e.key)
			e.waiters.flush()
		}
	}()
	if err := send(); err != nil {
		return nil, err
	}
	g = &Grant{cache: c, entry: e, grant: ref.Grant(), marked: ref.Cached()}
	g.grant.OnEnd(g.end)
	return g, nil
}

// passOnLocked follows a failed acquire or the end of a grant. The first waiter, if any, takes its place.
func (c *Cache) passOnLocked(e *entry) {
	if c.cooling.active(e.key) {
		e.waiters.flush()
	}
	if e.waiters.first != nil {
		e.waiters.wakeFirst(turn{action: sendCached})
		return
	}
	e.open--
	if e.open == 0 {
		delete(c.entries, e.key)
	}
}

// Close makes all waiting and later acquires ordinary ones, so that the closing session refuses them.
func (c *Cache) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	for _, e := range c.entries {
		e.waiters.flush()
	}
}

// Released passes the grant to the first waiter, or makes it idle, if the session has kept it. g may be nil.
func (g *Grant) Released() {
	if g == nil || !g.marked {
		return
	}
	c, e := g.cache, g.entry
	c.mu.Lock()
	defer c.mu.Unlock()
	if g.ended || g.idle {
		return
	}
	if w := e.waiters.first; w != nil {
		if g.reuseLocked(w.ref) {
			e.waiters.wakeFirst(turn{action: hit, grant: g})
		}
		return
	}
	g.idle, e.idle = true, append(e.idle, g)
	c.idle++
	if g.element == nil {
		g.element = c.order.PushBack(g)
	} else {
		c.order.MoveToBack(g.element)
	}
	for element := c.order.Front(); c.idle > maxIdleGrants; element = element.Next() {
		if oldest := element.Value.(*Grant); oldest.idle {
			oldest.clearIdleLocked()
			oldest.grant.Retire()
		}
	}
}

// Reenter binds ref to the grant as an inner use, if HF-32.14 allows that for an acquire of key that enters the given
// references and lists nothing else. g may be nil.
func (g *Grant) Reenter(ref *session.Reference, key Key, entered []*session.Reference) bool {
	if g == nil || !key.exclusive || key != g.entry.key || !g.grant.Reenter(ref, entered) {
		return false
	}
	g.cache.mu.Lock()
	defer g.cache.mu.Unlock()
	g.countHitLocked()
	return true
}

func (g *Grant) reuseLocked(ref *session.Reference) bool {
	if !g.grant.Reuse(ref) {
		return false
	}
	g.countHitLocked()
	return true
}

func (g *Grant) countHitLocked() {
	if !g.reused {
		g.reused = true
		g.cache.cooling.reset(g.entry.key)
	}
}

func (g *Grant) clearIdleLocked() {
	if !g.idle {
		return
	}
	e := g.entry
	i := len(e.idle) - 1
	if e.idle[i] != g {
		i = slices.Index(e.idle, g)
	}
	g.idle, e.idle = false, slices.Delete(e.idle, i, i+1)
	g.cache.idle--
}

// end is called when the grant is lost or has been released at the server.
func (g *Grant) end(recalled bool) {
	c := g.cache
	c.mu.Lock()
	defer c.mu.Unlock()
	g.ended = true
	g.clearIdleLocked()
	if g.element != nil {
		c.order.Remove(g.element)
	}
	if recalled {
		c.cooling.start(g.entry.key)
	}
	c.passOnLocked(g.entry)
}
