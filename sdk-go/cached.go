package holdfast

import (
	"context"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/cache"
	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
)

// WithCached keeps the grant for up to 1s after it was requested, and gives it to the client's next acquire of the same
// names, modes and metadata without an RPC (HF-32.8). The server recalls it as soon as anyone else wants the lock.
// Use it for a lock that one process takes many times a second. It has three costs:
//
//   - Successive handles can have the same fencing token. It fences other processes, but not earlier local holders.
//   - If the process crashes, pauses or exits without [Client.Close], the lock stays blocked for up to the TTL, even
//     though it was released.
//   - [Handle.Ref] names the grant and not one use of it. Do not pass it to [Client.Under], whose function could overlap
//     later uses. An acquire that lists the reference is refused.
//
// The option has no effect on an acquire in the block of another lock, or with an owner, a parent, a priority, a lease, a
// maximum or minimum hold, a lock delay, permits, a declaration or [WithNotifyContention]. An exclusive
// [Client.ReentrantLock] also re-enters itself without an RPC. In [Client.Run], use [Lock.Do].
func WithCached() AcquireOption { return cachedOption{} }

// cachedOption is a type of its own so that request.config can recognize it, and need not allocate for a hit.
type cachedOption struct{}

func (cachedOption) applyToAcquire(c *acquireConfig) { c.cached = true }

// uncached undoes WithCached, because each term of an election needs a token of its own.
func uncached() AcquireOption { return lockOption(func(c *acquireConfig) { c.cached = false }) }

// onlyCached is shared by all acquires whose only option is WithCached, and must not be modified.
var onlyCached = acquireConfig{cached: true}

// sessionCache pairs a session with its cache.
type sessionCache struct {
	session *session.Session
	*cache.Cache
}

// cacheKey returns false unless the acquire asks for caching, has an owner of its own, and has no option that rules it out.
func (r *request) cacheKey(cfg *acquireConfig, h *Handle) (cache.Key, bool) {
	if !cfg.cached || cfg.owner != nil || h.group != nil {
		return cache.Key{}, false
	}
	return cache.KeyOf(r.claims, &cfg.Options)
}

// acquireThroughCache binds h to a cached grant if the acquire is eligible and there is one, and otherwise asks the server.
func (r *request) acquireThroughCache(ctx context.Context, p acquirePlan, start time.Time, h *Handle) error {
	key, eligible := r.cacheKey(p.cfg, h)
	c := r.c.cache.Load()
	if !eligible || h.outer != nil || c == nil || c.session != p.session {
		return r.acquireFromServer(ctx, p, start, h)
	}
	grant, hit, err := c.Acquire(ctx, &h.ref, key, &p.cfg.Options, func(wish, waited bool) error {
		cfg := *p.cfg
		cfg.Cached, p.cfg = wish, &cfg
		if waited && cfg.WaitLimit > 0 {
			cfg.WaitLimit, start = max(cfg.WaitLimit-time.Since(start), time.Millisecond), time.Now()
		}
		return r.acquireFromServer(ctx, p, start, h)
	})
	h.cached, h.hit = grant, hit
	return sessionError(ctx, err)
}

// reenterCached makes h an inner use of a cached grant, if it enters that grant's uses and lists nothing else (HF-32.14).
func (r *request) reenterCached(p acquirePlan, earlier []*Handle, h *Handle) bool {
	key, eligible := r.cacheKey(p.cfg, h)
	if !eligible || !r.reentrant || len(p.parents) == 0 {
		return false
	}
	around, external := h.nesting.walk(p.session, true)
	if len(external) > 0 || len(h.nesting.borrowedAround(around)) > 0 {
		return false
	}
	var grant *cache.Grant
	for _, other := range append(around, earlier...) {
		if other.ref.State().Released {
			continue
		}
		if !slices.Contains(p.parents, other) {
			return false
		}
		grant = other.cached
	}
	if !grant.Reenter(&h.ref, key, mapSlice(p.parents, (*Handle).reference)) {
		return false
	}
	h.cached, h.hit = grant, true
	return true
}
