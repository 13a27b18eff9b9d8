package locktable

import (
	"iter"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/lockname"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/list"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Nested grants (HF-5.4, HF-5.5).
//
// A request lists the grants that its caller keeps while it waits. This package calls all of them
// parents, because they differ in one respect only: the request does not conflict with those that it
// "enters". The others are the enclosing grants of HF-5.5. For example, a job holds a (grant 1), an
// unrelated owner W waits for a, and two tasks of the job enter grant 1 and request a/x:
//
//	lock   holders               queue
//	a      job X, task1 IX       task2 IX, W X
//	a/x    task1 X               task2 X
//
// Both tasks ignore the job's hold on a, and task2 waits for task1 on a/x. They are queued ahead of
// W, which cannot be granted until the job ends.
//
// Invariant: two grants of different owners conflict only if one has entered the other. A lock
// with such a pair, like a above, is "overlapped". On any other lock a satisfied claim is compatible
// with all other holders, so only overlapped locks need to check satisfied claims.
//
// Invariant: no parent blocks its child between commands. checkEnclosing rejects such a request on
// arrival, and planForEnclosing aborts a waiter if its parent is upgraded later.

// nesting has the parents of a request or grant, which may have ended. The slices are in ascending
// order and are never modified.
type nesting struct {
	parents []lockcmd.GrantID
	entered []lockcmd.GrantID // a subset of parents
}

func (n *nesting) enters(id lockcmd.GrantID) bool {
	_, found := slices.BinarySearch(n.entered, id)
	return found
}

// union returns the IDs that are in either of two ascending lists. It may return one of them.
func union(a, b []lockcmd.GrantID) []lockcmd.GrantID {
	switch {
	case len(b) == 0:
		return a
	case len(a) == 0:
		return b
	}
	ids := slices.Concat(a, b)
	slices.Sort(ids)
	return slices.Compact(ids)
}

// resolveNesting returns the valid parents of an acquire.
func (t *Table) resolveNesting(s *session, c *lockcmd.Acquire) nesting {
	entered := t.resolveParents(s, c.Owner, c.Parents)
	return nesting{parents: union(entered, t.resolveParents(s, c.Owner, c.Enclosing)), entered: entered}
}

// resolveParents returns the listed grants that can be parents of a request, in ascending order.
func (t *Table) resolveParents(s *session, ownerKey string, refs []lockcmd.GrantRef) []lockcmd.GrantID {
	var parents []lockcmd.GrantID
	for _, ref := range refs {
		if ref.Session == 0 {
			ref.Session = s.id
		}
		t.meter.add(lookupSteps)
		g := t.grant(ref.Grant)
		switch {
		case g == nil || g.isEnding() || g.session().id != ref.Session:
		case g.session().principal != s.principal || g.session().ns != s.ns:
		case g.session() == s && g.owner.key == ownerKey:
		default:
			parents = append(parents, g.id)
		}
	}
	slices.Sort(parents)
	return slices.Compact(parents)
}

// conversionNesting returns the parents of g and the listed grants. Of the latter, an upgrade enters
// only those that have entered g.
func (t *Table) conversionNesting(g *grant, refs []lockcmd.GrantRef) nesting {
	listed := t.resolveParents(g.session(), g.owner.key, refs)
	children := slices.DeleteFunc(slices.Clone(listed), func(id lockcmd.GrantID) bool { return !t.grant(id).enters(g.id) })
	if t.isV0() {
		listed = children
	}
	return nesting{parents: union(g.parents, listed), entered: union(g.entered, children)}
}

// conflictingEnclosing returns the oldest live parent that is not entered and conflicts with one of the
// expanded claims, and the last such claim. It returns nil if there is none.
func (t *Table) conflictingEnclosing(n nesting, claims []lockcmd.Claim) (*grant, lockcmd.Claim) {
	if len(n.entered) == len(n.parents) {
		return nil, lockcmd.Claim{}
	}
	for g := range t.liveGrants(n.parents) {
		if n.enters(g.id) {
			continue
		}
		for _, c := range slices.Backward(claims) {
			if !c.Mode.Compatible(g.modeOn(c.Name)) {
				return g, c
			}
		}
	}
	return nil, lockcmd.Claim{}
}

// checkEnclosing rejects the command and returns false if the expanded claims would wait for an enclosing
// grant (HF-5.5).
func (t *Table) checkEnclosing(n nesting, claims []lockcmd.Claim) bool {
	g, conflict := t.conflictingEnclosing(n, claims)
	if g == nil {
		return true
	}
	named := g.namedClaims(nil)
	at := slices.IndexFunc(named, func(c lockcmd.Claim) bool { return lockname.InSubtree(c.Name, conflict.Name) })
	t.rejectBecause(lockcmd.SelfDeadlock, lockcmd.NewCause(lockcmd.WaitsForEnclosing, named[at].Name, int64(g.id)))
	return false
}

// liveGrants yields the listed grants that are held and not ending.
func (t *Table) liveGrants(ids []lockcmd.GrantID) iter.Seq[*grant] {
	return func(yield func(*grant) bool) {
		for _, id := range ids {
			t.meter.visit(lookupSteps)
			if g := t.grant(id); g != nil && !g.isEnding() && !yield(g) {
				return
			}
		}
	}
}

// nest records the parents of a new grant. It inherits the token of an entered one that covers the claims.
func (t *Table) nest(g *grant, n nesting, claims []lockcmd.Claim) {
	g.mutableExtras().nesting = n
	for parent := range t.liveGrants(n.entered) {
		if parent.covers(claims) {
			g.newToken = max(g.newToken, parent.token())
			g.MinHold = 0 // a re-entry ignores it (HF-28.1)
		}
	}
}

// ignores reports whether g is a grant of the request's own owner or a live parent that it enters.
func (r *request) ignores(g *grant) bool {
	if g.owner == r.owner {
		return true
	}
	return r.enters(g.id) && !g.isEnding()
}

// conflictingParents yields the live, entered parents whose hold on the entry's lock is incompatible with it.
func (qe *queueEntry) conflictingParents(yield func(*grant) bool) {
	for g := range qe.lock.ns.t.liveGrants(qe.request.entered) {
		if !qe.mode.Compatible(g.modeOn(qe.lock.name)) && !yield(g) {
			return
		}
	}
}

// blockingHolds counts the holds that the entry has to wait for, including those that are ending.
func (qe *queueEntry) blockingHolds() int32 {
	n := qe.lock.conflictingHolds(qe.mode)
	if n == 0 {
		return 0
	}
	for range qe.conflictingParents {
		n--
	}
	return n - qe.lock.ownConflicts(qe.request.owner, qe.mode)
}

// parentBlocks reports whether waiter w has to wait for one of r's parents.
func (r *request) parentBlocks(w *request) bool {
	t := r.ns.t
	t.meter.visit(1 + len(r.parents)/16)
	if slices.Equal(r.parents, w.entered) { // the common case of siblings
		return false
	}
	for i := range w.entries {
		other := &w.entries[i]
		t.meter.visit(1)
		if other.lock.conflictingHolds(other.mode) == 0 {
			continue
		}
		for g := range t.liveGrants(r.parents) {
			if other.isBlockedBy(g) {
				return true
			}
		}
	}
	return false
}

// parentHasWaiters reports whether any request may be waiting for one of r's parents.
func (r *request) parentHasWaiters() bool {
	for g := range r.ns.t.liveGrants(r.parents) {
		if g.mayBlockWaiters() {
			return true
		}
	}
	return false
}

// mayBlockWaiters returns false only if no request waits for the grant.
func (g *grant) mayBlockWaiters() bool {
	for h := range g.eachHold() {
		if g.table().lockOf(h).hasPermitWaiters() {
			return true
		}
		for m, first := range g.table().lockOf(h).firstOf {
			if first != nil && !h.mode.Compatible(lockcmd.Mode(m)) {
				return true
			}
		}
	}
	return false
}

// adjustForNesting moves a request that was just queued by rank, so that nested requests stay ahead
// of the conflicting waiters that their parents block. The opposite order would be a deadlock, so if
// a search is interrupted, it is left to deadlock detection.
func (t *Table) adjustForNesting(r *request) {
	last, first := r, r
	if r.order.Next != nil {
		t.trySearch(func() { last = r.lastChildOfBlockers() })
	}
	if last != r {
		t.dequeue(r)
		t.insertAfter(r, last)
	}
	if r.parents != nil {
		t.trySearch(func() { first = r.firstBlockedByParents() })
	}
	if first != r {
		t.dequeue(r)
		t.insertAfter(r, first.order.Prev)
	}
}

// testedRequests avoids testing a waiter again in each queue that it shares with a request.
type testedRequests map[*request]bool

// add reports whether w has not been tested against r yet.
func (tested testedRequests) add(r, w *request) bool {
	if len(r.named) == 1 || len(w.named) == 1 { // they share only one path
		return true
	}
	r.ns.t.meter.visit(lookupSteps)
	isNew := !tested[w]
	tested[w] = true
	return isNew
}

// lastChildOfBlockers returns the last conflicting waiter behind r whose parent blocks r, or else r.
func (r *request) lastChildOfBlockers() *request {
	last, tested := r, testedRequests{}
	for i := range r.entries {
		if qe := &r.entries[i]; qe.lock.nested > 0 {
			for other := range qe.conflictsBehind(nil) {
				if other.request.label > last.label && other.request.parents != nil && tested.add(r, other.request) && other.request.parentBlocks(r) {
					last = other.request
				}
			}
		}
	}
	return last
}

// firstBlockedByParents returns the first conflicting waiter ahead of r that r's parents block, or else r.
// It scans the queues of r or those of its parents, whichever are shorter.
func (r *request) firstBlockedByParents() *request {
	own := 0
	for i := range r.entries {
		own += r.entries[i].lock.queued
	}
	r.ns.t.meter.visit(len(r.entries))
	if r.parentQueuesAreShorter(own) {
		return r.firstInParentQueues()
	}
	first := r
	tested := testedRequests{}
	for i := range r.entries {
		for other := range r.entries[i].conflictsAhead() {
			if other.request.label >= first.label {
				break
			}
			if tested.add(r, other.request) && r.parentBlocks(other.request) {
				first = other.request
			}
		}
	}
	return first
}

// parentQueuesAreShorter reports whether fewer than n unsatisfied entries conflict with r's parents.
func (r *request) parentQueuesAreShorter(n int) bool {
	t := r.ns.t
	for g := range t.liveGrants(r.parents) {
		for h := range g.eachHold() {
			n -= int(t.lockOf(h).waiting.conflicting(h.mode))
		}
	}
	return n > 0
}

// firstInParentQueues is firstBlockedByParents by a scan of the parents' queues.
func (r *request) firstInParentQueues() *request {
	t, first := r.ns.t, r
	for g := range t.liveGrants(r.parents) {
		for h := range g.eachHold() {
			for m, qe := range t.lockOf(h).firstOf {
				for ; qe != nil && !h.mode.Compatible(lockcmd.Mode(m)) && qe.request.label < first.label; qe = qe.nextInMode {
					t.meter.visit(lookupSteps)
					if w := qe.request; !w.ignores(g) && r.conflictsWith(w) {
						first = w
					}
				}
			}
		}
	}
	return first
}

// conflictsWith reports whether two requests conflict in any queue.
func (r *request) conflictsWith(w *request) bool {
	for i := range r.entries {
		if w.conflictsAt(&r.entries[i]) {
			return true
		}
	}
	return false
}

// releaseParents ends a deadlock victim's parents in its own session (HF-8.4). Their waiting conversions
// are cancelled immediately, because one of them may be the command that is being applied.
func (t *Table) releaseParents(victim *request) {
	for g := range t.liveGrants(victim.parents) {
		if g.session() != victim.session {
			continue
		}
		if r := g.pendingConvert; r != nil && r.isQueued() {
			t.abortWait(r, lockcmd.Cancelled, lockcmd.VictimReleased, "")
			t.finishAborted(r)
		}
		if t.hasSearchSteps() {
			t.scheduleEnd(g, lockcmd.VictimReleased, "")
		} else {
			t.enqueueBacklog(victim.ns, &backlogItem{kind: itemEndGrant, grant: g.id})
		}
	}
}

// childLink is a waiter's place among the children of one of its parents.
type childLink struct {
	request *request
	links   list.Links[*childLink]
}

func linksOfChild(c *childLink) *list.Links[*childLink] { return &c.links }

// addChild indexes a waiter under each of its parents.
func (ns *namespace) addChild(r *request) {
	if r.parents == nil {
		return
	}
	if ns.children == nil {
		ns.children = map[lockcmd.GrantID]*list.List[*childLink]{}
	}
	ns.t.meter.add(lookupSteps * len(r.parents))
	r.childLinks = make([]childLink, len(r.parents))
	for i, id := range r.parents {
		children := ns.children[id]
		if children == nil {
			children = &list.List[*childLink]{LinksOf: linksOfChild}
			ns.children[id] = children
		}
		r.childLinks[i].request = r
		children.PushBack(&r.childLinks[i])
	}
}

// removeChild undoes addChild.
func (ns *namespace) removeChild(r *request) {
	ns.t.meter.add(lookupSteps * len(r.parents))
	for i, id := range r.parents {
		children := ns.children[id]
		children.Remove(&r.childLinks[i])
		if children.Len == 0 {
			delete(ns.children, id)
		}
	}
	r.childLinks = nil
}

// childrenOf yields the waiters that have a grant as a parent, in order of arrival.
func (ns *namespace) childrenOf(id lockcmd.GrantID) iter.Seq[*request] {
	return func(yield func(*request) bool) {
		children := ns.children[id]
		if children == nil {
			return
		}
		for c := children.First; c != nil; c = c.links.Next {
			ns.t.meter.visit(1)
			if !yield(c.request) {
				return
			}
		}
	}
}

// updateOverlap recomputes l.overlapped after l.owners has changed.
func (l *lock) updateOverlap() {
	n := &l.owners
	overlapped := n[lockcmd.X] > 0 && n.conflicting(lockcmd.X) > 1 || n[lockcmd.SIX] > 0 && n.conflicting(lockcmd.SIX) > 1 || n[lockcmd.S] > 0 && n[lockcmd.IX] > 0
	switch {
	case overlapped && !l.overlapped:
		l.ns.overlaps++
	case !overlapped && l.overlapped:
		l.ns.overlaps--
	}
	l.overlapped = overlapped
}

// wakeNested is called before a hold in the given mode is dropped or converted. It wakes the waiters
// that ownerModeChanged would miss: nested ones, which depend on individual grants and not on an owner's
// combined mode, and those that wait on a satisfied claim. It must not look up the holds of the hold's owner:
// the grant may have unlinked this one, and the answer would then depend on owner.soleGrant, which a restore resets.
func (l *lock) wakeNested(mode lockcmd.Mode, holder *owner) {
	if l.nested > 0 {
		l.wake(mode)
	}
	if !l.overlapped || l.queued == 0 {
		return
	}
	// An entry is satisfied only if its owner holds the lock. Scan the holders unless the queue is shorter.
	ns, budget := l.ns, l.queued-min(l.holders(), setOf(l.ns.branching).Len())
	if budget > 0 {
		l.visitWaitingHolders(mode, holder, func(o *owner) {
			budget -= len(o.requests)
			if budget > 0 {
				ns.t.meter.add(len(o.requests))
				ns.wokenRequests = append(ns.wokenRequests, o.requests...)
			}
		})
	}
	for qe := l.first; qe != nil && budget <= 0; qe = qe.next {
		ns.t.meter.add(1)
		if qe.satisfied && !mode.Compatible(qe.mode) {
			ns.wokenRequests = append(ns.wokenRequests, qe.request)
		}
	}
}
