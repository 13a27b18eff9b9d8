package view

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// maxExplainScan limits the holds and waiters that an explanation or a list of waits examines.
const maxExplainScan = 1 << 20

// WaitStep is a direct or indirect blocker of a request. Distance is 1 for a direct blocker.
type WaitStep struct {
	Distance        int
	Blocker         lockcmd.Blocker
	Since           lockcmd.Millis // time of the grant or arrival; for a tombstone, its expiry
	SessionMetadata string
	SessionTTL      lockcmd.Millis
	SessionDeadline lockcmd.Millis
	SessionEnded    bool
	Principal       string
	Metadata        string          // of the grant or request
	Claims          []lockcmd.Claim // named by the grant or request
	LockDelay       lockcmd.Millis  // of the grant
	Blocks          int             // one-based index of the step that led to this one; 0 for a direct blocker
	Waiting         bool            // the owner, or a request nested in the grant, is waiting
}

// Explanation describes why a request waits (HF-9.2). It is zero if the request is not queued.
type Explanation struct {
	Waiting bool
	Waiter  WaiterView
	Steps   []WaitStep // in breadth-first order
}

// ExplainRequest returns up to limit direct and indirect blockers of a request.
func ExplainRequest(t locktable.Table, session lockcmd.SessionID, request uint64, limit int) Explanation {
	st := locktable.StateOf(t)
	s := st.Sessions[session]
	if s == nil {
		return Explanation{}
	}
	r := s.WaitsByID[request]
	if r == nil || !r.IsQueued() {
		return Explanation{}
	}
	return explain(st, r, limit)
}

// ExplainLock is ExplainRequest for the last waiter on a lock.
func ExplainLock(t locktable.Table, namespace, name string, limit int) Explanation {
	st := locktable.StateOf(t)
	l := findLock(st, namespace, name)
	if l == nil || l.Last == nil {
		return Explanation{}
	}
	e := explain(st, l.Last.Request, limit)
	e.Waiter.Mode = l.Last.Wanted
	return e
}

func explain(st *state.State, r *state.Request, limit int) Explanation {
	e := Explanation{Waiting: true, Waiter: waiterView(r)}
	position, _, _ := conflict.Blockers(r)
	e.Waiter.Position = position
	type reached struct {
		owner    *state.Owner
		distance int
		step     int
	}
	scanned := 0
	seen := map[*state.Owner]bool{r.Owner: true}
	queue := []reached{{r.Owner, 1, 0}}
	follow := func(o *state.Owner, distance int) {
		if o != nil && !seen[o] {
			seen[o] = true
			queue = append(queue, reached{o, distance, len(e.Steps)})
		}
	}
	for len(queue) > 0 && len(e.Steps) < limit {
		at := queue[0]
		queue = queue[1:]
		requests := at.owner.Requests
		if at.owner == r.Owner {
			requests = []*state.Request{r}
		}
		for _, q := range requests {
			if len(e.Steps) == limit || scanned > maxExplainScan {
				return e
			}
			scanned += conflict.BlockerScanBound(q)
			_, blockers, _ := conflict.Blockers(q)
			for _, b := range blockers {
				if len(e.Steps) == limit {
					break
				}
				step, next := explainBlocker(st, b, at.distance)
				step.Blocks = at.step
				e.Steps = append(e.Steps, step)
				follow(next, at.distance+1)
				for child := range r.NS.ChildrenOf(b.Grant) {
					if b.Kind != lockcmd.Holder && b.Kind != lockcmd.CompetingJob || len(queue) > limit {
						break
					}
					scanned++
					follow(child.Owner, at.distance+1)
				}
			}
		}
	}
	return e
}

// explainBlocker describes a blocker and returns its owner, which is nil for a tombstone.
func explainBlocker(st *state.State, b lockcmd.Blocker, distance int) (WaitStep, *state.Owner) {
	step := WaitStep{Distance: distance, Blocker: b}
	s := st.Sessions[b.Session]
	if s == nil {
		if ts := st.Tombstones[b.Grant]; ts != nil {
			step.Since = ts.Deadline
		}
		return step, nil
	}
	step.Principal, step.SessionMetadata, step.SessionTTL = s.Principal, s.Metadata, s.TTL
	step.SessionDeadline, step.SessionEnded = s.Deadline, !s.Alive()
	if g := st.Grant(b.Grant); g != nil {
		step.Since, step.Metadata, step.Claims, step.LockDelay = g.GrantedAt, g.Metadata, g.NamedClaims(nil), g.BlockedAfter(lockcmd.RevokedByOperator)
	}
	o := s.FindOwner(b.Owner)
	step.Waiting = o != nil && len(o.Requests) > 0 || s.NS.Children[b.Grant] != nil
	if o != nil && b.Arrival != (lockcmd.Index{}) {
		r := o.Requests[state.ArrivalIndex(o.Requests, b.Arrival)]
		step.Since, step.Metadata, step.Claims = r.ArrivedAt, r.Metadata, r.Named
	}
	return step, o
}
