package fakecluster

import (
	"context"
	"fmt"
	"slices"

	"connectrpc.com/connect/v2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// This file implements the lock table of Cluster.

func (f *Cluster) Execute(_ context.Context, r *v1.ExecuteRequest) (*v1.ExecuteResponse, error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	stamp := f.Advance()
	f.executed = append(f.executed, proto.CloneOf(r))
	s, err := f.touchSession(r.GetSessionId())
	if err != nil {
		return nil, err
	}
	for i, o := range r.GetOperations() {
		a := o.GetAcquire()
		if a != nil && a.GetName() == "" && len(a.GetClaims()) == 0 {
			return nil, WireError(connect.CodeInvalidArgument, &v1.Error{
				Reason:  v1.ErrorReason_ERROR_REASON_INVALID_NAME,
				Field:   fmt.Sprintf("operations[%d].acquire.name", i),
				Message: fmt.Sprintf("operations[%d].acquire.name: missing; give name or claims", i)})
		}
	}
	out := &v1.ExecuteResponse{Cluster: f.ref(), Deadlines: &v1.Deadlines{SessionMs: s.deadline}}
	for _, o := range r.GetOperations() {
		out.Results = append(out.Results, f.apply(r.GetSessionId(), s, o, stamp))
	}
	return out, nil
}

func (f *Cluster) apply(session uint64, s *fakeSession, o *v1.Operation, stamp *v1.Stamp) *v1.OperationResult {
	if c := o.GetCancel(); c != nil {
		return f.cancel(s, c.GetRequestId(), stamp)
	}
	id := max(o.GetAcquire().GetRequestId(), o.GetRelease().GetRequestId(),
		o.GetConvert().GetRequestId(), o.GetRenew().GetRequestId())
	if cached := s.results[id]; cached != nil {
		return f.replay(cached)
	}
	if w := s.waits[id]; w != nil {
		return queued(o, f.position(w), stamp)
	}
	if id <= s.evictedUpTo {
		return staleRequest()
	}
	resp := f.applyNew(session, s, id, o, stamp)
	if a := resp.GetAcquire(); a.GetOutcome() != v1.Outcome_OUTCOME_QUEUED &&
		resp.GetConvert().GetOutcome() != v1.Outcome_OUTCOME_QUEUED {
		s.results[id] = resp
	}
	return resp
}

// replay returns a cached result. Like the real server, it reports only the ID and token of an
// ended grant.
func (f *Cluster) replay(cached *v1.OperationResult) *v1.OperationResult {
	again := proto.CloneOf(cached)
	if g := again.GetAcquire().GetGrant(); g != nil && f.Grants[g.GetId()] == nil {
		again.GetAcquire().Grant = &v1.Grant{Id: g.GetId(), Token: g.GetToken()}
		again.GetAcquire().Ended = v1.EndReason_END_REASON_REVOKED
	}
	if g := again.GetConvert().GetGrant(); g != nil && f.Grants[g.GetId()] == nil {
		again.GetConvert().Grant = &v1.Grant{Id: g.GetId(), Token: g.GetToken()}
		again.GetConvert().Ended = v1.EndReason_END_REASON_REVOKED
	}
	return again
}

// applyNew executes an operation that is not a retry.
func (f *Cluster) applyNew(session uint64, s *fakeSession, id uint64, o *v1.Operation, stamp *v1.Stamp) *v1.OperationResult {
	w := &fakeWait{session: session, request: id, acquire: o.GetAcquire(), convert: o.GetConvert()}
	switch {
	case o.GetAcquire() != nil:
		for gid, g := range f.Grants {
			if g.session == session && g.owner == o.GetAcquire().GetOwner() && f.covered(g, o.GetAcquire()) {
				g.Depth++
				if lease := o.GetAcquire().GetLease().AsDuration(); g.lease > 0 && lease > 0 {
					g.leaseDeadline = max(g.leaseDeadline, f.now()+lease.Milliseconds())
				}
				return f.granted(w, gid, stamp)
			}
		}
		return f.queueOrGrant(s, w, o, o.GetAcquire().GetWait(), stamp)
	case o.GetConvert() != nil:
		if g := f.Grants[o.GetConvert().GetGrantId()]; g == nil || g.session != session {
			return notHolder()
		}
		return f.queueOrGrant(s, w, o, o.GetConvert().GetWait(), stamp)
	case o.GetRelease() != nil:
		g := f.Grants[o.GetRelease().GetGrantId()]
		if g == nil || g.session != session {
			return notHolder()
		}
		g.Depth--
		if g.Depth == 0 {
			delete(f.Grants, o.GetRelease().GetGrantId())
			f.grantNext()
		}
		return &v1.OperationResult{Result: &v1.OperationResult_Release{
			Release: &v1.ReleaseResponse{Depth: g.Depth, Stamp: stamp}}}
	}
	g := f.Grants[o.GetRenew().GetGrantId()]
	if g == nil || g.session != session {
		return notHolder()
	}
	g.cached = false
	if g.lease > 0 {
		g.leaseDeadline = f.now() + g.lease.Milliseconds()
	}
	return &v1.OperationResult{Result: &v1.OperationResult_Renew{
		Renew: &v1.RenewResponse{Grant: f.grantProto(o.GetRenew().GetGrantId()), Stamp: stamp}}}
}

func notHolder() *v1.OperationResult {
	return &v1.OperationResult{Result: &v1.OperationResult_Error{Error: &v1.Error{
		Reason: v1.ErrorReason_ERROR_REASON_NOT_HOLDER, Message: "not held"}}} // without an end reason
}

func staleRequest() *v1.OperationResult {
	return &v1.OperationResult{Result: &v1.OperationResult_Error{Error: &v1.Error{
		Reason: v1.ErrorReason_ERROR_REASON_STALE_REQUEST, Message: "result evicted"}}}
}

// claimsOf returns the claims of either form of an AcquireRequest.
func claimsOf(r *v1.AcquireRequest) []*v1.Claim {
	if r.GetName() == "" {
		return r.GetClaims()
	}
	return []*v1.Claim{{Name: r.GetName(), Mode: r.GetMode()}}
}

func (f *Cluster) covered(g *fakeGrant, r *v1.AcquireRequest) bool {
	for _, want := range claimsOf(r) {
		ok := false
		for _, have := range g.claims {
			ok = ok || have.GetName() == want.GetName() &&
				(have.GetMode() == v1.Mode_MODE_EXCLUSIVE || have.GetMode() == want.GetMode())
		}
		if !ok {
			return false
		}
	}
	return true
}

// grantable reports whether w conflicts with no grant of another owner, apart from its parents.
func (f *Cluster) grantable(w *fakeWait) bool {
	return (w.convert == nil || f.Grants[w.convert.GetGrantId()] != nil) && len(f.blockers(w)) == 0
}

func (f *Cluster) blockers(w *fakeWait) (ids []int64) {
	claims := claimsOf(w.acquire)
	owner := w.acquire.GetOwner()
	if w.convert != nil {
		g := f.Grants[w.convert.GetGrantId()]
		if g == nil || w.convert.GetDrop() {
			return nil
		}
		owner = g.owner
		claims = []*v1.Claim{{Name: w.convert.GetName(), Mode: w.convert.GetMode()}}
	}
	for id, g := range f.Grants {
		parent := slices.ContainsFunc(w.acquire.GetParents(), func(p *v1.GrantRef) bool { return p.GetGrantId() == id })
		if !parent && (g.session != w.session || g.owner != owner) && claimsConflict(g.claims, claims) {
			ids = append(ids, id)
		}
	}
	return ids
}

func claimsConflict(held, wanted []*v1.Claim) bool {
	for _, have := range held {
		for _, want := range wanted {
			if have.GetName() == want.GetName() && (have.GetMode() != v1.Mode_MODE_SHARED || want.GetMode() != v1.Mode_MODE_SHARED) {
				return true
			}
		}
	}
	return false
}

func (f *Cluster) queueOrGrant(s *fakeSession, w *fakeWait, o *v1.Operation, wait *durationpb.Duration, stamp *v1.Stamp) *v1.OperationResult {
	if f.grantable(w) && f.unrelated(w) {
		return f.grant(w, stamp)
	}
	if onlyCached := f.recall(w); onlyCached && wait.AsDuration() == 0 {
		return f.recalling(w, stamp)
	}
	if wait.AsDuration() == 0 {
		return f.result(w, v1.Outcome_OUTCOME_HELD, stamp)
	}
	for _, ref := range w.acquire.GetEnclosing() {
		if g := f.Grants[ref.GetGrantId()]; g != nil && claimsConflict(g.claims, claimsOf(w.acquire)) {
			return &v1.OperationResult{Result: &v1.OperationResult_Error{Error: &v1.Error{
				Reason: v1.ErrorReason_ERROR_REASON_SELF_DEADLOCK, Message: "it would wait for an enclosing lock"}}}
		}
	}
	w.deadline = f.now() + wait.AsDuration().Milliseconds()
	f.queue = append(f.queue, w)
	s.waits[w.request] = w
	return queued(o, f.position(w), stamp)
}

// unrelated reports whether w can skip the queue: it is a conversion, has parents, or shares no
// name with a waiter.
func (f *Cluster) unrelated(w *fakeWait) bool {
	if w.convert != nil || len(w.acquire.GetParents()) > 0 {
		return true
	}
	for _, other := range f.queue {
		for _, a := range claimsOf(other.acquire) {
			for _, b := range claimsOf(w.acquire) {
				if a.GetName() == b.GetName() {
					return false
				}
			}
		}
	}
	return true
}

func (f *Cluster) position(w *fakeWait) uint32 {
	for i, other := range f.queue {
		if other == w {
			return uint32(i + 1)
		}
	}
	return 0
}

func queued(o *v1.Operation, position uint32, stamp *v1.Stamp) *v1.OperationResult {
	blockers := []*v1.Blocker{{Name: "orders/42", Mode: v1.Mode_MODE_EXCLUSIVE, SessionId: 7,
		Kind: v1.BlockerKind_BLOCKER_KIND_HOLDER}}
	if o.GetConvert() != nil {
		return &v1.OperationResult{Result: &v1.OperationResult_Convert{Convert: &v1.ConvertResponse{
			Outcome: v1.Outcome_OUTCOME_QUEUED, Position: position, Stamp: stamp,
			Blockers: blockers, BlockersTotal: 1}}}
	}
	return &v1.OperationResult{Result: &v1.OperationResult_Acquire{Acquire: &v1.AcquireResponse{
		Outcome: v1.Outcome_OUTCOME_QUEUED, Position: position, Stamp: stamp,
		Blockers: blockers, BlockersTotal: 1}}}
}

// grant creates or converts the grant that w requests.
func (f *Cluster) grant(w *fakeWait, stamp *v1.Stamp) *v1.OperationResult {
	f.LastGrant++
	if w.convert != nil {
		g := f.Grants[w.convert.GetGrantId()]
		if w.convert.GetDrop() {
			g.claims = slices.DeleteFunc(g.claims,
				func(c *v1.Claim) bool { return c.GetName() == w.convert.GetName() })
		}
		for _, c := range g.claims {
			if c.GetName() == w.convert.GetName() {
				if c.GetMode() != v1.Mode_MODE_EXCLUSIVE {
					g.token = f.LastGrant
				}
				c.Mode = w.convert.GetMode()
			}
		}
		return f.granted(w, w.convert.GetGrantId(), stamp)
	}
	g := &fakeGrant{session: w.session, owner: w.acquire.GetOwner(), token: f.LastGrant, Depth: 1,
		lease: w.acquire.GetLease().AsDuration(), metadata: w.acquire.GetMetadata(),
		cached: w.acquire.GetCached() && w.deadline == 0 && !f.NeverMarks}
	for _, c := range claimsOf(w.acquire) {
		g.claims = append(g.claims, proto.CloneOf(c))
	}
	if g.lease > 0 {
		g.leaseDeadline = f.now() + g.lease.Milliseconds()
	}
	if maxHold := w.acquire.GetMaxHold().AsDuration(); maxHold > 0 {
		g.maxHoldDeadline = f.now() + maxHold.Milliseconds()
	}
	for _, p := range w.acquire.GetParents() {
		if parent := f.Grants[p.GetGrantId()]; parent != nil && f.covered(parent, w.acquire) {
			g.token = parent.token
		}
	}
	f.Grants[f.LastGrant] = g
	return f.granted(w, f.LastGrant, stamp)
}

func (f *Cluster) grantProto(id int64) *v1.Grant {
	g := f.Grants[id]
	out := &v1.Grant{Id: id, Token: g.token, Depth: g.Depth, Cached: g.cached, ReleaseRequested: g.notice, Deadlines: &v1.Deadlines{
		SessionMs: f.Sessions[g.session].deadline, LeaseMs: g.leaseDeadline, MaxHoldMs: g.maxHoldDeadline}}
	for _, c := range g.claims {
		out.Claims = append(out.Claims, proto.CloneOf(c))
	}
	return out
}

func (f *Cluster) granted(w *fakeWait, id int64, stamp *v1.Stamp) *v1.OperationResult {
	if w.convert != nil {
		return &v1.OperationResult{Result: &v1.OperationResult_Convert{Convert: &v1.ConvertResponse{
			Outcome: v1.Outcome_OUTCOME_GRANTED, Grant: f.grantProto(id), Stamp: stamp}}}
	}
	return &v1.OperationResult{Result: &v1.OperationResult_Acquire{Acquire: &v1.AcquireResponse{
		Outcome: v1.Outcome_OUTCOME_GRANTED, Grant: f.grantProto(id), Stamp: stamp}}}
}

func (f *Cluster) result(w *fakeWait, out v1.Outcome, stamp *v1.Stamp) *v1.OperationResult {
	if w.convert != nil {
		return &v1.OperationResult{Result: &v1.OperationResult_Convert{
			Convert: &v1.ConvertResponse{Outcome: out, Stamp: stamp}}}
	}
	return &v1.OperationResult{Result: &v1.OperationResult_Acquire{
		Acquire: &v1.AcquireResponse{Outcome: out, Stamp: stamp}}}
}

// grantNext grants all grantable waiters in queue order.
func (f *Cluster) grantNext() {
	for i := 0; i < len(f.queue); i++ {
		w := f.queue[i]
		if !f.grantable(w) {
			continue
		}
		f.finish(w, f.grant(w, f.stamp()))
		i = -1
	}
}

// finish dequeues w and emits its outcome.
func (f *Cluster) finish(w *fakeWait, r *v1.OperationResult) {
	var rest []*fakeWait
	for _, other := range f.queue {
		if other != w {
			rest = append(rest, other)
		}
	}
	f.queue = rest
	s := f.Sessions[w.session]
	delete(s.waits, w.request)
	s.results[w.request] = r
	e := &v1.EventsResponse{Kind: v1.SessionEventKind_SESSION_EVENT_KIND_OUTCOME, RequestId: w.request}
	if c := r.GetConvert(); c != nil {
		e.Outcome, e.Grant, e.Cycle = c.GetOutcome(), c.GetGrant(), c.GetCycle()
		e.Ended, e.Detail = c.GetEnded(), c.GetDetail()
	} else {
		a := r.GetAcquire()
		e.Outcome, e.Grant, e.Cycle = a.GetOutcome(), a.GetGrant(), a.GetCycle()
	}
	f.emit(w.session, e)
}

// EndWaits finishes all waits with the given outcome.
func (f *Cluster) EndWaits(out v1.Outcome) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	stamp := f.Advance()
	for _, w := range append([]*fakeWait(nil), f.queue...) {
		f.finish(w, f.result(w, out, stamp))
	}
}

func (f *Cluster) cancel(s *fakeSession, id uint64, stamp *v1.Stamp) *v1.OperationResult {
	out := &v1.CancelResponse{Outcome: v1.Outcome_OUTCOME_CANCELLED, Stamp: stamp}
	if w := s.waits[id]; w != nil {
		f.finish(w, f.result(w, v1.Outcome_OUTCOME_CANCELLED, stamp))
	} else if cached := s.results[id]; cached != nil {
		out.Outcome = max(cached.GetAcquire().GetOutcome(), cached.GetConvert().GetOutcome())
		out.Grant = cached.GetAcquire().GetGrant()
		if cached.GetConvert() != nil {
			out.Grant = cached.GetConvert().GetGrant()
		}
	} else if id <= s.evictedUpTo {
		return staleRequest()
	} else {
		s.results[id] = f.result(&fakeWait{}, v1.Outcome_OUTCOME_CANCELLED, stamp)
	}
	return &v1.OperationResult{Result: &v1.OperationResult_Cancel{Cancel: out}}
}

// Held returns the number of grants.
func (f *Cluster) Held() int {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	return len(f.Grants)
}
