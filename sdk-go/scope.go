package holdfast

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/holdfast-dev/holdfast/sdk-go/internal/session"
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
// The links of a handle never change once it is returned. A grant may end at any time after it is listed, and the
// server then ignores it, unless it is a parent in another session (HF-5.6).

// scope is the context value that records which handle and Run enclose the code.
type scope struct {
	c        *Client
	handle   *Handle          // the innermost handle; nil if there is none
	borrowed []*BorrowedGrant // of all enclosing calls of Under
	run      *runScope
	outer    *scope // the next scope in the context, which may belong to another client
}

// under returns the scope of the function that runs under g.
func (sc scope) under(g *BorrowedGrant) scope {
	sc.c, sc.borrowed = g.c, slices.Concat(sc.borrowed, []*BorrowedGrant{g})
	return sc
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
	blocks   []*Handle          // handles that enclose it
	parents  []*Handle          // handles that it enters
	external []session.GrantRef // grants of other clients that it enters
	borrowed []*BorrowedGrant   // grants of other clients that enclose it
}

// acquirePlan is the owner and the surrounding grants chosen for an acquire.
type acquirePlan struct {
	session   *session.Session
	owner     *session.Owner // nil stands for a new one, which a hit does not need
	cfg       *acquireConfig // lists the grants to send
	parents   []*Handle      // all handles that it enters, directly or not
	reentered bool           // the acquire re-entered a grant locally and needs no RPC
}

// plan chooses the owner of an acquire and the grants that it lists, and links the future handle to them.
func (r *request) plan(ctx context.Context, sc scope, cfg *acquireConfig, isDo bool, h *Handle) (acquirePlan, error) {
	block := sc.handle.innermostUnreleased()
	h.run, h.outer = sc.run, cmp.Or(block, cfg.parent.innermostUnreleased())
	h.ref.Nest(h.outer.reference())
	h.nesting.external, h.nesting.borrowed = cfg.Parents, sc.borrowed
	if cfg.parent != nil { // first, because its session may have ended
		if err := cfg.parent.loss(); err != nil {
			return acquirePlan{}, err
		}
	}
	waitLimit := maxTimeout
	if cfg.HasLimit {
		waitLimit = cfg.WaitLimit
	}
	s, err := r.c.sessionUnder(ctx, h.outer, waitLimit)
	if err != nil {
		return acquirePlan{}, err
	}
	p := acquirePlan{session: s, cfg: cfg}
	if sc.c == nil && cfg.owner == nil && cfg.parent == nil {
		return p, nil
	}
	if cfg.owner == nil {
		p.owner = s.NewOwner()
	}
	var earlier []*Handle
	if sc.run != nil {
		p.owner, earlier = sc.run.join(h, p.owner, r.claims, isDo, cfg.owner == nil)
	}
	if block != nil {
		h.nesting.blocks = []*Handle{block}
	}
	if cfg.parent != nil {
		h.nesting.parents = []*Handle{cfg.parent}
	}
	if o := cfg.owner; o != nil {
		h.nesting = nesting{slices.Concat(h.nesting.blocks, o.nesting.blocks),
			slices.Concat(h.nesting.parents, o.nesting.parents), slices.Concat(cfg.Parents, o.nesting.external),
			slices.Concat(sc.borrowed, o.nesting.borrowed)}
	}
	if r.reentrant {
		h.nesting, err = h.nesting.entering(s, r.claims)
		if err != nil {
			return acquirePlan{}, err
		}
	}
	if len(h.nesting.parents) > 0 {
		p.parents, _ = h.nesting.walk(s, false)
	}
	if err := cmp.Or(firstLoss(p.parents), publicError(s.Err())); err != nil {
		return acquirePlan{}, err
	}
	if cfg.owner != nil {
		p.owner, err = cfg.owner.in(s)
		if err != nil {
			return acquirePlan{}, err
		}
	}
	if p.owner.Reenter(&h.ref, r.claims, &cfg.Options) || r.reenterCached(p, earlier, h) {
		p.reentered = true
		return p, nil
	}
	grants, err := h.nesting.grants(ctx, p.owner, r.claims, earlier)
	if err != nil {
		return acquirePlan{}, err
	}
	nested := *cfg
	p.cfg = &nested
	return p, nested.setGrants(grants)
}

// sessionUnder returns the session of the enclosing handle, if there is one. Work under a lock must fail with its
// session instead of continuing in a new one.
func (c *Client) sessionUnder(ctx context.Context, outer *Handle, waitLimit time.Duration) (*session.Session, error) {
	if outer != nil {
		return outer.session(), c.checkCluster(ctx)
	}
	return c.session(ctx, waitLimit)
}

// innermostUnreleased returns h, or the nearest enclosing handle if h was released. Both h and the result may be nil.
func (h *Handle) innermostUnreleased() *Handle {
	for h != nil && h.ref.State().Released {
		h = h.outer
	}
	return h
}

// heldClaims returns nil if ref is released or lost.
func heldClaims(ref *session.Reference) []session.Claim {
	if state := ref.State(); !state.Released && ref.Check() == nil {
		return state.Claims
	}
	return nil
}

// walk returns the handles of s that n leads to, innermost first, and the external grants on the way.
// It follows links to parents, and with blocks also those to enclosing handles.
func (n nesting) walk(s *session.Session, blocks bool) (handles []*Handle, external []session.GrantRef) {
	visited := map[*Handle]bool{}
	for i := 0; ; i++ {
		external = append(external, n.external...)
		next := n.parents
		if blocks {
			next = slices.Concat(n.blocks, n.parents)
		}
		for _, h := range next {
			if h.session() == s && !visited[h] {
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

// entering returns n for a reentrant lock, which enters the surrounding grants that overlap its
// claims. The names of external grants are unknown, so it enters them all. It fails if a borrowed grant
// among them is lost.
func (n nesting) entering(s *session.Session, claims []session.Claim) (nesting, error) {
	handles, external := n.walk(s, true)
	for _, g := range n.borrowedAround(handles) {
		if !session.Overlap(g.heldClaims(), claims) {
			continue
		}
		if lost := asLoss(g.Check()); lost != nil {
			return n, lost
		}
		external = append(external, session.GrantRef(g.ref))
	}
	handles = slices.DeleteFunc(handles, func(h *Handle) bool {
		state := h.ref.State()
		return state.Released || !session.Overlap(state.Claims, claims)
	})
	slices.SortFunc(external, func(a, b session.GrantRef) int {
		return cmp.Or(cmp.Compare(a.GrantID, b.GrantID), cmp.Compare(a.SessionID, b.SessionID))
	})
	return nesting{n.blocks, slices.Concat(n.parents, handles), slices.Compact(external), n.borrowed}, nil
}

// borrowedAround returns the borrowed grants of n and of the handles that it leads to, unless their Under has returned.
func (n nesting) borrowedAround(handles []*Handle) (grants []*BorrowedGrant) {
	add := func(more []*BorrowedGrant) {
		for _, g := range more {
			if g.isActive() && !slices.Contains(grants, g) {
				grants = append(grants, g)
			}
		}
	}
	add(n.borrowed)
	for _, h := range handles {
		add(h.nesting.borrowed)
	}
	return grants
}

// listedGrant is a parent or an enclosing grant of a request.
type listedGrant struct {
	ref      session.GrantRef
	local    *session.Reference // nil for an external grant
	entered  bool
	overlaps bool
}

// grants lists the held grants around an acquire, except those of its owner. Those that overlap
// the claims come first, then external ones, and then the rest, innermost first.
func (n nesting) grants(ctx context.Context, own *session.Owner, claims []session.Claim, earlier []*Handle) ([]listedGrant, error) {
	around, aroundRefs := n.walk(own.Session(), true)
	// An earlier handle of the Run may belong to another goroutine by now, so the request must be able to wait for it.
	earlier = slices.DeleteFunc(earlier, func(h *Handle) bool {
		return h.session() != own.Session() || session.MayConflict(h.ref.State().Claims, claims)
	})
	for _, h := range slices.Concat(around, earlier) {
		if err := h.ref.PrepareListing(ctx); err != nil {
			return nil, sessionError(ctx, err)
		}
	}
	var overlapping, external, others []listedGrant
	listed := map[session.GrantRef]bool{}
	add := func(handles []*Handle, refs []session.GrantRef, entered bool) {
		for _, ref := range refs {
			if !listed[ref] {
				listed[ref] = true
				external = append(external, listedGrant{ref: ref, entered: entered})
			}
		}
		for local := range referencesOf(handles) {
			g := listedGrant{ref: session.GrantRef{GrantID: local.GrantID()}, local: local, entered: entered}
			if local.Owner() == own || listed[g.ref] {
				continue
			}
			held := heldClaims(local)
			if held == nil {
				continue
			}
			g.overlaps = session.Overlap(held, claims)
			listed[g.ref] = true
			if g.overlaps {
				overlapping = append(overlapping, g)
			} else {
				others = append(others, g)
			}
		}
	}
	handles, refs := n.walk(own.Session(), false)
	add(handles, refs, true)
	for _, g := range n.borrowedAround(around) {
		aroundRefs = append(aroundRefs, session.GrantRef(g.ref))
	}
	add(around, aroundRefs, false)
	add(earlier, nil, false)
	return slices.Concat(overlapping, external, others), nil
}

// referencesOf yields the reference of each handle, followed by its registration if it is an inner use (HF-32.14).
func referencesOf(handles []*Handle) iter.Seq[*session.Reference] {
	return func(yield func(*session.Reference) bool) {
		for _, h := range handles {
			registration := h.ref.Registration()
			if !yield(&h.ref) || registration != nil && !yield(registration) {
				return
			}
		}
	}
}

// setGrants stores as many grants as the server accepts. It never omits one that overlaps the request,
// which would then wait for it forever.
func (c *acquireConfig) setGrants(grants []listedGrant) error {
	if len(grants) > maxParents && grants[maxParents].overlaps {
		return &Error{Reason: ErrInvalidArgument, Field: "parents", Limit: "at most 256",
			Message: fmt.Sprintf("parents: more than %d enclosing locks overlap the request", maxParents)}
	}
	grants = grants[:min(len(grants), maxParents)]
	c.Parents, c.Around = nil, make([]*session.Reference, 0, len(grants))
	for _, g := range grants {
		if g.local != nil {
			c.Around = append(c.Around, g.local)
		}
		if g.entered {
			c.Parents = append(c.Parents, g.ref)
		} else {
			c.Enclosing = append(c.Enclosing, g.ref)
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
