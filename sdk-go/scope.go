package holdfast

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"
)

// This file decides the owner of an acquire, the grants that it enters (its parents), and those that
// merely enclose it (HF-11.5). If job holds "orders" and ctx is job.Context():
//
//	Lock("stock").Acquire(ctx)                          job encloses it, which adds a wait-for edge
//	Lock("orders").Acquire(ctx)                         job encloses it, so it fails with ErrSelfDeadlock
//	ReentrantLock("orders").Acquire(ctx)                enters job, and inherits its token
//	Lock("orders/1").Acquire(other, WithParent(job))    enters job, and gets a new token
//	Lock("orders").Acquire(ctx, InBackground())         waits for job
//
// Handles are linked only within one session, so that session's mutex guards all the links.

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

// nesting links an acquire to the grants directly around it. Its slices are shared, and therefore
// never modified.
type nesting struct {
	blocks   []*Handle  // handles that enclose it
	parents  []*Handle  // handles that it enters
	external []GrantRef // grants of other clients that it enters
}

// acquirePlan is the owner and the surrounding grants chosen for an acquire.
type acquirePlan struct {
	owner     *owner
	cfg       *acquireConfig // lists the grants to send
	reentered *hold          // set if the acquire re-entered a grant locally and needs no RPC
}

// plan chooses the owner of an acquire and the grants that it lists, and links the future handle to them.
func (r *request) plan(ctx context.Context, sc scope, cfg *acquireConfig, isDo bool,
	h *Handle, alloc *acquireAlloc) (acquirePlan, error) {
	block := sc.handle.innermostUnreleased()
	h.run, h.outer = sc.run, cmp.Or(block, cfg.parent.innermostUnreleased())
	h.nesting.external = cfg.parents
	waitLimit := maxTimeout
	if cfg.hasLimit {
		waitLimit = cfg.waitLimit
	}
	s, err := r.c.sessionUnder(ctx, h.outer, waitLimit)
	if err != nil {
		return acquirePlan{}, err
	}
	p := acquirePlan{owner: &alloc.owner, cfg: cfg}
	s.initOwner(p.owner)
	if sc.c == nil && cfg.owner == nil && cfg.parent == nil {
		return p, nil
	}
	var earlier []*Handle
	if sc.run != nil {
		p.owner, earlier = sc.run.join(h, p.owner, r.claims, isDo, cfg.owner == nil)
	}

	s.lock()
	defer s.unlock()
	if s.ended != nil {
		return acquirePlan{}, s.ended
	}
	if block != nil {
		h.nesting.blocks = []*Handle{block}
	}
	if cfg.parent != nil {
		h.nesting.parents = []*Handle{cfg.parent}
	}
	if o := cfg.owner; o != nil {
		p.owner = o.ownerLocked(s)
		h.nesting = nesting{slices.Concat(h.nesting.blocks, o.nesting.blocks),
			slices.Concat(h.nesting.parents, o.nesting.parents), slices.Concat(cfg.parents, o.nesting.external)}
	}
	if r.reentrant {
		h.nesting = h.nesting.enteringLocked(s, r.claims)
	}
	if covering := p.owner.coveringLocked(r.claims); covering != nil && cfg.lease == 0 {
		covering.refs++
		p.reentered = covering
		return p, nil
	}
	nested := *cfg
	p.cfg = &nested
	return p, nested.setGrants(h.nesting.grantsLocked(p.owner, r.claims, earlier))
}

// sessionUnder returns the session of the enclosing handle, if there is one. Work under a lock must fail with its
// session instead of continuing in a new one.
func (c *Client) sessionUnder(ctx context.Context, outer *Handle, waitLimit time.Duration) (*session, error) {
	if outer != nil {
		return outer.hold.s, c.checkCluster(ctx)
	}
	return c.session(ctx, waitLimit)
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
		h = h.outer
	}
	return h
}

func (h *Handle) heldLocked() bool { return !h.released && h.hold.checkLocked() == nil }

// walk returns the handles of s that n leads to, innermost first, and the external grants on the way.
// It follows links to parents, and with blocks also those to enclosing handles.
func (n nesting) walk(s *session, blocks bool) (handles []*Handle, external []GrantRef) {
	visited := map[*Handle]bool{}
	for i := 0; ; i++ {
		external = append(external, n.external...)
		next := n.parents
		if blocks {
			next = slices.Concat(n.blocks, n.parents)
		}
		for _, h := range next {
			if h.hold.s == s && !visited[h] {
				visited[h] = true
				handles = append(handles, h)
			}
		}
		if i == len(handles) {
			return handles, external
		}
		n = handles[i].nesting
	}
}

// enteringLocked returns n for a reentrant lock, which enters the surrounding grants that overlap its
// claims. The names of external grants are unknown, so it enters them all.
func (n nesting) enteringLocked(s *session, claims []Claim) nesting {
	handles, external := n.walk(s, true)
	handles = slices.DeleteFunc(handles, func(h *Handle) bool { return !h.heldLocked() || !claimsOverlap(h.hold.claims, claims) })
	slices.SortFunc(external, GrantRef.compare)
	return nesting{n.blocks, slices.Concat(n.parents, handles), slices.Compact(external)}
}

// listedGrant is a parent or an enclosing grant of a request.
type listedGrant struct {
	ref      GrantRef
	hold     *hold // nil for an external grant
	entered  bool
	overlaps bool
}

// grantsLocked lists the held grants around an acquire, except those of its owner. Those that overlap
// the claims come first, then external ones, and then the rest, innermost first.
func (n nesting) grantsLocked(own *owner, claims []Claim, earlier []*Handle) []listedGrant {
	var overlapping, external, others []listedGrant
	listed := map[GrantRef]bool{}
	add := func(handles []*Handle, refs []GrantRef, entered bool) {
		for _, ref := range refs {
			if !listed[ref] {
				listed[ref] = true
				external = append(external, listedGrant{ref: ref, entered: entered})
			}
		}
		for _, h := range handles {
			g := listedGrant{GrantRef{GrantID: h.hold.id}, h.hold, entered, claimsOverlap(h.hold.claims, claims)}
			if h.hold.owner == own || listed[g.ref] || !h.heldLocked() {
				continue
			}
			listed[g.ref] = true
			if g.overlaps {
				overlapping = append(overlapping, g)
			} else {
				others = append(others, g)
			}
		}
	}
	handles, refs := n.walk(own.s, false)
	add(handles, refs, true)
	handles, refs = n.walk(own.s, true)
	add(handles, refs, false)
	// An earlier handle of the Run may belong to another goroutine by now, so the request must be able to wait for it.
	add(slices.DeleteFunc(earlier, func(h *Handle) bool { return h.hold.s != own.s || mayConflict(h.hold.claims, claims) }), nil, false)
	return slices.Concat(overlapping, external, others)
}

// setGrants stores as many grants as the server accepts. It never omits one that overlaps the request,
// which would then wait for it forever.
func (c *acquireConfig) setGrants(grants []listedGrant) error {
	if len(grants) > maxParents && grants[maxParents].overlaps {
		return &Error{Reason: ErrInvalidArgument, Field: "parents", Limit: "at most 256",
			Message: fmt.Sprintf("parents: more than %d enclosing locks overlap the request", maxParents)}
	}
	c.listed, c.parents = grants[:min(len(grants), maxParents)], nil
	for _, g := range c.listed {
		if g.entered {
			c.parents = append(c.parents, g.ref)
		} else {
			c.enclosing = append(c.enclosing, g.ref)
		}
	}
	return nil
}

// explainSelfDeadlock replaces the server's hint, which refers to fields of the request.
func explainSelfDeadlock(err error, label string) error {
	e := asError(err)
	if e == nil || e.Reason != ErrSelfDeadlock {
		return err
	}
	explained := *e
	explained.Message = label + ": " + e.Message
	explained.Hint = "to enter the enclosing lock, use Client.ReentrantLock or WithParent; " +
		"to wait for it in another goroutine, use InBackground and context.WithoutCancel"
	return &explained
}

// inherit ties the hold to the parents whose token it shares, so that it is lost with them.
func (h *hold) inherit(grants []listedGrant) {
	if len(grants) == 0 {
		return
	}
	h.s.lock()
	defer h.s.unlock()
	for _, g := range grants {
		parent := g.hold
		if parent == nil || parent.token != h.token || h.lost != nil || parent.inheritors[h] {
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
