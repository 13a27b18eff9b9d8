package holdfast

import (
	"context"
	"slices"
)

// This file decides the owner and the parents of an acquire (HF-11.5). If job holds "orders":
//
//	Lock("orders").Acquire(job.Context())    re-enters job's grant
//	Lock("orders").Do(job.Context(), ...)    new owner, parent job, inherits job's token
//	Lock("orders/1").Acquire(job.Context())  new owner, parent job, new token
//
// Handles are linked only within one session, so that session's mutex guards a whole chain of scopes.

// scope is the context value that records which handle and Run enclose the code.
type scope struct {
	c      *Client
	handle *Handle // the innermost handle; nil if there is none
	run    *runScope
	outer  *scope // the next scope in the context, which may belong to another client
}

type scopeKey struct{}

func withScope(ctx context.Context, sc scope) context.Context {
	sc.outer, _ = ctx.Value(scopeKey{}).(*scope)
	return context.WithValue(ctx, scopeKey{}, &sc)
}

// scopeOf returns the innermost scope of ctx that belongs to the client, or the zero scope.
func scopeOf(ctx context.Context, c *Client) scope {
	for sc, _ := ctx.Value(scopeKey{}).(*scope); sc != nil; sc = sc.outer {
		if sc.c == c {
			return *sc
		}
	}
	return scope{}
}

// nesting holds the sources of an acquire's parents.
type nesting struct {
	handle   *Handle    // the innermost parent; nil if there is none
	external []GrantRef // from WithParents; shared, and therefore never modified
}

// acquirePlan is the owner and the parents chosen for an acquire.
type acquirePlan struct {
	owner     *owner
	cfg       *acquireConfig // lists all parents
	parents   []*hold        // the parents that this session holds
	reentered *hold          // set if the acquire re-entered a grant locally and needs no RPC
}

// plan chooses the owner and the parents of an acquire, and links the future handle to its scope. block is true for Do.
// It reserves the names for the owner; the caller must unreserve them when the acquire ends.
func (l *Lock) plan(ctx context.Context, cfg *acquireConfig, block bool, alloc *acquireAlloc) (acquirePlan, error) {
	sc, h := scopeOf(ctx, l.c), &alloc.handle
	h.run, h.block, h.nesting.external = sc.run, block, cfg.parents
	if !cfg.noReentry {
		h.enclosing = sc.handle.innermostUnreleased()
	}
	s, err := l.c.sessionUnder(ctx, h.enclosing)
	if err != nil {
		return acquirePlan{}, err
	}
	p := acquirePlan{owner: &alloc.owner, cfg: cfg}
	s.initOwner(p.owner)
	if cfg.noReentry || sc.c == nil && cfg.owner == nil {
		return p, nil
	}

	s.lock()
	defer s.unlock()
	if s.ended != nil {
		return acquirePlan{}, s.ended
	}
	var covering *hold
	h.nesting.handle = h.enclosing
	switch {
	case cfg.owner != nil:
		p.owner = cfg.owner.binding.ownerLocked(s)
		h.nesting = nesting{cfg.owner.parentIn(s, sc), slices.Concat(cfg.parents, cfg.owner.nesting.external)}
		covering = p.owner.coveringLocked(l.claims)
	case !block && h.enclosing != nil && sc.handle.heldLocked() && sc.handle.hold.coversLocked(l.claims):
		p.owner, covering = sc.handle.hold.owner, sc.handle.hold
	case sc.run != nil:
		if own := sc.run.root.owner.ownerLocked(s); (!block || own.plainClaims > 0) && !own.reserved.overlaps(l.claims) {
			p.owner = own
		}
	}
	p.owner.reserveLocked(l.claims, block, +1)
	if covering != nil && !covering.converting && cfg.lease == 0 {
		covering.refs++
		p.reentered = covering
		return p, nil
	}
	nested := *cfg
	nested.parents, p.parents = h.nesting.parentsLocked(p.owner, l.claims)
	p.cfg = &nested
	return p, nil
}

// parentIn returns the innermost parent of an acquire that names o from sc, or nil. The owner of a Run is also nested
// in the blocks of that Run that enclose the acquire, because they may have owners of their own.
func (o *Owner) parentIn(s *session, sc scope) *Handle {
	parent := o.nesting.handle
	if sc.run != nil && o.binding == &sc.run.root.owner && sc.handle.isWithin(parent) {
		parent = sc.handle
	}
	if parent != nil && parent.hold.s != s {
		return nil
	}
	return parent
}

// isWithin reports whether outer is h, encloses h, or is nil.
func (h *Handle) isWithin(outer *Handle) bool {
	for h != nil && h != outer {
		h = h.enclosing
	}
	return h == outer
}

// sessionUnder returns the session of the enclosing handle, if there is one. Work under a lock must fail with its
// session instead of continuing in a new one.
func (c *Client) sessionUnder(ctx context.Context, enclosing *Handle) (*session, error) {
	if enclosing != nil {
		return enclosing.hold.s, c.checkCluster(ctx)
	}
	return c.session(ctx)
}

// innermostUnreleased returns h, or the nearest enclosing handle if h was released. Both h and the result may be nil.
func (h *Handle) innermostUnreleased() *Handle {
	if h == nil {
		return nil
	}
	s := h.hold.s
	s.lock()
	defer s.unlock()
	for h != nil && h.released {
		h = h.enclosing
	}
	return h
}

func (h *Handle) heldLocked() bool { return !h.released && h.hold.checkLocked() == nil }

// parentsLocked lists the held grants of the enclosing scopes, except those of own. If there are too many, refs has
// those that overlap the claims, then external ones (whose names are unknown), then the innermost. Overlapping
// grants are never omitted: the request would wait for them forever instead of being rejected.
func (n nesting) parentsLocked(own *owner, claims []Claim) (refs []GrantRef, holds []*hold) {
	var overlapping, others []GrantRef
	external := slices.Clone(n.external)
	visited, listed := map[*Handle]bool{nil: true}, map[*hold]bool{}
	for queue := []*Handle{n.handle}; len(queue) > 0; queue = queue[1:] {
		h := queue[0]
		if visited[h] {
			continue
		}
		visited[h] = true
		queue = append(queue, h.enclosing, h.nesting.handle) // these differ only with an explicit owner
		external = append(external, h.nesting.external...)
		if h.hold.owner == own || listed[h.hold] || !h.heldLocked() {
			continue
		}
		listed[h.hold] = true
		holds = append(holds, h.hold)
		if ref := (GrantRef{GrantID: h.hold.id}); claimsOverlap(h.hold.claims, claims) {
			overlapping = append(overlapping, ref)
		} else {
			others = append(others, ref)
		}
	}
	refs = slices.Concat(overlapping, external, others)
	return refs[:max(len(overlapping), min(len(refs), maxParents))], holds
}

// inherit ties the hold to the parents whose token it shares, so that it is lost with them.
func (h *hold) inherit(parents []*hold) {
	if len(parents) == 0 {
		return
	}
	h.s.lock()
	defer h.s.unlock()
	for _, parent := range parents {
		if parent.token != h.token || h.lost != nil || parent.inheritors[h] {
			continue
		}
		if parent.lost != nil {
			h.inheritLossLocked(parent)
			return
		}
		if parent.inheritors == nil {
			parent.inheritors = map[*hold]bool{}
		}
		parent.inheritors[h] = true
		h.inheritedFrom = append(h.inheritedFrom, parent)
	}
}

// inheritLossLocked marks the hold as lost with a parent, and releases its grant, which the server would otherwise keep.
func (h *hold) inheritLossLocked(parent *hold) {
	h.markLostLocked(parent.lost.Reason, parent.lost.Detail)
	if h.s.ended == nil {
		h.s.releasePendingLocked(h.owner, h.id, h.name)
	}
}
