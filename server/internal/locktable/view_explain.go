package locktable

// WaitStep is one blocker of a chain.
type WaitStep struct {
	Distance        int
	Blocker         Blocker
	Since           Millis // granted, or arrived
	SessionMetadata string
	SessionTTL      Millis
	SessionDeadline Millis
	SessionEnded    bool
}

// Explanation is why a request waits (HF-9.2).
type Explanation struct {
	Waiting bool
	Waiter  WaiterView
	Steps   []WaitStep // breadth first
}

// ExplainRequest tells why a request waits: those in its way, those in their way, and so on.
func (t *Table) ExplainRequest(session SessionID, request uint64, limit int) Explanation {
	s := t.sessions[session]
	if s == nil {
		return Explanation{}
	}
	r := s.waiting[request]
	if r == nil || !r.inOrder() {
		return Explanation{}
	}
	return t.explain(r, limit)
}

// ExplainLock tells what the last waiter on a name waits for.
func (t *Table) ExplainLock(namespace, name string, limit int) Explanation {
	sp := t.spaces[namespace]
	if sp == nil {
		return Explanation{}
	}
	l := sp.find(name)
	if l == nil || l.last == nil {
		return Explanation{}
	}
	e := t.explain(l.last.request, limit)
	e.Waiter.Mode = l.last.mode
	return e
}

func (t *Table) explain(r *request, limit int) Explanation {
	e := Explanation{Waiting: true, Waiter: r.view()}
	position, _, _ := r.inTheWay()
	e.Waiter.Position = position
	e.Waiter.Mode = r.named[0].Mode
	type reached struct {
		owner    *owner
		distance int
	}
	seen := map[*owner]bool{r.owner: true}
	queue := []reached{{r.owner, 1}}
	follow := func(o *owner, distance int) {
		if o != nil && !seen[o] {
			seen[o] = true
			queue = append(queue, reached{o, distance})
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
			if len(e.Steps) == limit {
				break
			}
			_, blockers, _ := q.inTheWay()
			for _, b := range blockers {
				if len(e.Steps) == limit {
					break
				}
				step, next := t.step(b, at.distance)
				e.Steps = append(e.Steps, step)
				follow(next, at.distance+1)
				if children := r.space.children[b.Grant]; b.Kind == Holder {
					for _, child := range children[:min(len(children), limit)] {
						follow(child.owner, at.distance+1)
					}
				}
			}
		}
	}
	return e
}

// step describes a blocker, and gives its owner, unless that is lone.
func (t *Table) step(b Blocker, distance int) (WaitStep, *owner) {
	step := WaitStep{Distance: distance, Blocker: b}
	s := t.sessions[b.Session]
	if s == nil {
		if h := t.tombstones[b.Grant]; h != nil {
			step.Since = h.until
		}
		return step, nil
	}
	step.SessionMetadata, step.SessionTTL = s.metadata, s.ttl
	step.SessionDeadline, step.SessionEnded = s.deadline, !s.alive()
	if g := t.grant(b.Grant); g != nil {
		step.Since = g.grantedAt
	}
	o := s.findOwner(b.Owner)
	if o != nil && b.Kind == WaiterAhead {
		for _, r := range o.requests {
			if r.arrival == b.Arrival {
				step.Since = r.arrivedAt
			}
		}
	}
	return step, o
}
