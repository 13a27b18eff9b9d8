package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"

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
func (t *Table) ExplainRequest(session lockcmd.SessionID, request uint64, limit int) Explanation {
	s := t.sessions[session]
	if s == nil {
		return Explanation{}
	}
	r := s.waitsByID[request]
	if r == nil || !r.isQueued() {
		return Explanation{}
	}
	return t.explain(r, limit)
}

// ExplainLock is ExplainRequest for the last waiter on a lock.
func (t *Table) ExplainLock(namespace, name string, limit int) Explanation {
	ns := t.namespaces[namespace]
	if ns == nil {
		return Explanation{}
	}
	l := ns.find(name)
	if l == nil || l.last == nil {
		return Explanation{}
	}
	e := t.explain(l.last.request, limit)
	e.Waiter.Mode = l.last.wanted
	return e
}

func (t *Table) explain(r *request, limit int) Explanation {
	e := Explanation{Waiting: true, Waiter: r.view()}
	position, _, _ := r.blockers()
	e.Waiter.Position = position
	type reached struct {
		owner    *owner
		distance int
		step     int
	}
	scanned := 0
	seen := map[*owner]bool{r.owner: true}
	queue := []reached{{r.owner, 1, 0}}
	follow := func(o *owner, distance int) {
		if o != nil && !seen[o] {
			seen[o] = true
			queue = append(queue, reached{o, distance, len(e.Steps)})
		}
	}
	for len(queue) > 0 && len(e.Steps) < limit {
		at := queue[0]
		queue = queue[1:]
		requests := at.owner.requests
		if at.owner == r.owner {
			requests = []*request{r}
		}
		for _, q := range requests {
			if len(e.Steps) == limit || scanned > maxExplainScan {
				return e
			}
			scanned += q.blockerScanBound()
			_, blockers, _ := q.blockers()
			for _, b := range blockers {
				if len(e.Steps) == limit {
					break
				}
				step, next := t.explainBlocker(b, at.distance)
				step.Blocks = at.step
				e.Steps = append(e.Steps, step)
				follow(next, at.distance+1)
				for child := range r.ns.childrenOf(b.Grant) {
					if b.Kind != lockcmd.Holder && b.Kind != lockcmd.CompetingJob || len(queue) > limit {
						break
					}
					scanned++
					follow(child.owner, at.distance+1)
				}
			}
		}
	}
	return e
}

// explainBlocker describes a blocker and returns its owner, which is nil for a tombstone.
func (t *Table) explainBlocker(b lockcmd.Blocker, distance int) (WaitStep, *owner) {
	step := WaitStep{Distance: distance, Blocker: b}
	s := t.sessions[b.Session]
	if s == nil {
		if ts := t.tombstones[b.Grant]; ts != nil {
			step.Since = ts.deadline
		}
		return step, nil
	}
	step.Principal, step.SessionMetadata, step.SessionTTL = s.principal, s.metadata, s.ttl
	step.SessionDeadline, step.SessionEnded = s.deadline, !s.alive()
	if g := t.grant(b.Grant); g != nil {
		step.Since, step.Metadata, step.Claims, step.LockDelay = g.grantedAt, g.Metadata, g.namedClaims(nil), g.blockedAfter(lockcmd.RevokedByOperator)
	}
	o := s.findOwner(b.Owner)
	step.Waiting = o != nil && len(o.requests) > 0 || s.ns.children[b.Grant] != nil
	if o != nil && b.Arrival != (lockcmd.Index{}) {
		r := o.requests[arrivalIndex(o.requests, b.Arrival)]
		step.Since, step.Metadata, step.Claims = r.arrivedAt, r.Metadata, r.named
	}
	return step, o
}
