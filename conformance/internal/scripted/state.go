package scripted

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-dev/holdfast/proto/gen/go/holdfast/v1"
)

// The cluster remembers what it has told the SDK, so that its later responses are consistent with that.

const defaultTTL = 30 * time.Second

type session struct {
	id       uint64
	nonce    string
	ttl      time.Duration
	deadline int64
	ended    v1.EndReason
	results  map[uint64]*v1.AcquireResponse // of acquires and conversions, by request ID
	releases map[uint64]*v1.ReleaseResponse // by request ID
	events   []*v1.EventsResponse           // a cursor is an index into this
}

func (s *session) deadlines() *v1.Deadlines { return &v1.Deadlines{SessionMs: s.deadline} }

type grant struct {
	state     *v1.Grant
	session   *session
	owner     string
	metadata  string
	lease     time.Duration
	wasCached bool
	ended     bool
}

// view returns a grant as a response reports it now.
func (c *Cluster) view(g *grant) *v1.Grant {
	state := proto.CloneOf(g.state)
	d := state.GetDeadlines()
	d.SessionMs = g.session.deadline
	end := min(d.GetSessionMs(), cmp.Or(d.GetLeaseMs(), d.GetSessionMs()), cmp.Or(d.GetMaxHoldMs(), d.GetSessionMs()))
	state.ExpiresIn = durationpb.New(time.Duration(end-c.clusterTime(0)) * time.Millisecond * 99 / 100)
	return state
}

func (c *Cluster) liveGrant(id int64) *grant {
	if g := c.grants[id]; g != nil && !g.ended && g.session.ended == 0 {
		return g
	}
	return nil
}

func notHolder() *v1.Error {
	return &v1.Error{Reason: v1.ErrorReason_ERROR_REASON_NOT_HOLDER, Message: "the grant is not held"}
}

// defaultResponse executes any message but an acquire or conversion.
func (c *Cluster) defaultResponse(m *Message, s *session) proto.Message {
	switch q := m.request.(type) {
	case *v1.OpenSessionRequest:
		return c.open(q)
	case *v1.RenewSessionRequest:
		return &v1.RenewSessionResponse{Deadlines: s.deadlines()}
	case *v1.CloseSessionRequest:
		s.ended = v1.EndReason_END_REASON_CLOSED
		if q.GetAbandon() {
			s.ended = v1.EndReason_END_REASON_ABANDONED
		}
	case *v1.ReleaseRequest:
		return c.release(s, q)
	case *v1.RenewRequest:
		return c.renew(q)
	case *v1.CancelRequest:
		if !isFinal(s.results[q.GetRequestId()]) {
			s.results[q.GetRequestId()] = &v1.AcquireResponse{Outcome: v1.Outcome_OUTCOME_CANCELLED, Stamp: c.nextStamp()}
			return &v1.CancelResponse{Outcome: v1.Outcome_OUTCOME_CANCELLED}
		}
		return copyFields(&v1.CancelResponse{}, c.replay(s.results[q.GetRequestId()]))
	case *v1.GetLockRequest:
		return &v1.GetLockResponse{Lock: c.lock(q.GetName())}
	case *v1.EventsRequest:
		return c.firstEvent(s, q)
	case *v1.WatchLocksRequest:
		return c.progress()
	}
	return newMessage(m.call.method.Output())
}

func (c *Cluster) open(q *v1.OpenSessionRequest) *v1.OpenSessionResponse {
	s := &session{id: uint64(len(c.sessions) + 1), nonce: q.GetNonce(), ttl: cmp.Or(q.GetTtl().AsDuration(), defaultTTL),
		results: map[uint64]*v1.AcquireResponse{}, releases: map[uint64]*v1.ReleaseResponse{}}
	for _, earlier := range c.sessions {
		if earlier.nonce == s.nonce {
			s = earlier
		}
	}
	c.sessions[s.id], s.deadline = s, c.clusterTime(s.ttl)
	return &v1.OpenSessionResponse{SessionId: s.id, Ttl: durationpb.New(s.ttl), Deadlines: s.deadlines()}
}

func (c *Cluster) release(s *session, q *v1.ReleaseRequest) proto.Message {
	if earlier := s.releases[q.GetRequestId()]; earlier != nil && q.GetRequestId() != 0 {
		return proto.Clone(earlier)
	}
	g := c.liveGrant(q.GetGrantId())
	if g == nil {
		return notHolder()
	}
	g.state.Depth--
	g.ended = g.state.GetDepth() == 0
	s.releases[q.GetRequestId()] = &v1.ReleaseResponse{Depth: g.state.GetDepth(), FirstIndex: c.index + 1}
	return &v1.ReleaseResponse{Depth: g.state.GetDepth()}
}

func (c *Cluster) renew(q *v1.RenewRequest) proto.Message {
	g := c.liveGrant(q.GetGrantId())
	if g == nil {
		return notHolder()
	}
	if g.lease > 0 {
		g.lease = cmp.Or(q.GetLease().AsDuration(), g.lease)
		g.state.Deadlines.LeaseMs = c.clusterTime(g.lease)
	}
	if q.Metadata != nil {
		g.metadata = q.GetMetadata()
	}
	g.state.Cached = false
	return &v1.RenewResponse{Grant: c.view(g), MetadataSet: q.Metadata != nil, WasCached: g.wasCached}
}

// lock lists the grants that claim a name.
func (c *Cluster) lock(name string) *v1.Lock {
	l := &v1.Lock{Name: name}
	for _, id := range slices.Sorted(maps.Keys(c.grants)) {
		g := c.grants[id]
		for _, claim := range g.state.GetClaims() {
			if claim.GetName() == name && c.liveGrant(id) != nil {
				l.HoldersTotal++
				l.Holders = append(l.Holders, &v1.Holder{SessionId: g.session.id, Owner: g.owner, Mode: claim.GetMode(),
					Grant: c.view(g), Metadata: g.metadata})
			}
		}
	}
	return l
}

func isFinal(r *v1.AcquireResponse) bool {
	return r != nil && r.GetOutcome() != v1.Outcome_OUTCOME_QUEUED
}

// resultOf returns the latest result of an acquire or conversion, or nil.
func (c *Cluster) resultOf(m *Message) *v1.AcquireResponse {
	if s := c.sessions[m.sessionID()]; s != nil {
		return s.results[m.requestID()]
	}
	return nil
}

// replay returns an earlier result, with the current state of its grant.
func (c *Cluster) replay(earlier *v1.AcquireResponse) *v1.AcquireResponse {
	r := proto.CloneOf(earlier)
	r.FirstIndex, r.Stamp = earlier.GetStamp().GetIndex(), c.nextStamp()
	if g := c.grants[r.GetGrant().GetId()]; g != nil {
		r.Grant = c.view(g)
	}
	return r
}

// decide gives an acquire or conversion an outcome, by default GRANTED. Like a real server, it never changes a
// final result, and a queued request stays queued by default (HF-7.1).
func (c *Cluster) decide(m *Message, s *session, outcome v1.Outcome, fields map[string]string) (proto.Message, error) {
	earlier := s.results[m.requestID()]
	if isFinal(earlier) || earlier != nil && outcome == 0 {
		return inKind(m, c.replay(earlier)), nil
	}
	r := &v1.AcquireResponse{Outcome: cmp.Or(outcome, v1.Outcome_OUTCOME_GRANTED), SessionId: s.id, Stamp: c.nextStamp()}
	var g *grant
	switch r.GetOutcome() {
	case v1.Outcome_OUTCOME_QUEUED:
		r.Position = 1
	case v1.Outcome_OUTCOME_GRANTED:
		switch q := m.request.(type) {
		case *v1.AcquireRequest:
			g = c.newGrant(s, q, earlier == nil)
		case *v1.ConvertRequest:
			g = c.convert(q)
		}
		if g == nil {
			return notHolder(), nil
		}
		r.Grant = c.view(g)
	}
	if err := c.setFields(r, fields); err != nil {
		return nil, err
	}
	if g != nil {
		g.state, g.wasCached = proto.CloneOf(r.GetGrant()), g.wasCached || r.GetGrant().GetCached()
		c.grants[g.state.GetId()] = g
	}
	s.results[m.requestID()] = r
	return inKind(m, r), nil
}

// inKind copies a result into the type of response that a message has.
func inKind(m *Message, r *v1.AcquireResponse) proto.Message {
	if m.Kind == "convert" {
		return copyFields(&v1.ConvertResponse{}, r)
	}
	return proto.Clone(r)
}

func (c *Cluster) newGrant(s *session, q *v1.AcquireRequest, onArrival bool) *grant {
	id := c.nextID()
	g := &grant{session: s, owner: q.GetOwner(), metadata: q.GetMetadata(), lease: q.GetLease().AsDuration(),
		state: &v1.Grant{Id: id, Token: id, Claims: claimsOf(q), Depth: 1, Deadlines: &v1.Deadlines{}, Cached: q.GetCached() && onArrival}}
	if g.lease > 0 {
		g.state.Deadlines.LeaseMs = c.clusterTime(g.lease)
	}
	if d := q.GetMaxHold().AsDuration(); d > 0 {
		g.state.Deadlines.MaxHoldMs = c.clusterTime(d)
	}
	return g
}

// claimsOf returns the claims of an acquire in either of its forms, with their defaults.
func claimsOf(q *v1.AcquireRequest) []*v1.Claim {
	claims := proto.CloneOf(q).GetClaims()
	if q.GetName() != "" {
		claims = append(claims, copyFields(&v1.Claim{}, q))
	}
	for _, claim := range claims {
		if claim.GetTake() > 0 || claim.GetPermits() > 0 {
			claim.Mode, claim.Take = v1.Mode_MODE_INTENTION_EXCLUSIVE, max(1, claim.GetTake())
		}
		claim.Mode = cmp.Or(claim.GetMode(), v1.Mode_MODE_EXCLUSIVE)
	}
	return claims
}

func (c *Cluster) convert(q *v1.ConvertRequest) *grant {
	g := c.liveGrant(q.GetGrantId())
	if g == nil {
		return nil
	}
	g.state.Cached = false
	g.state.Claims = slices.DeleteFunc(g.state.Claims, func(claim *v1.Claim) bool { return q.GetDrop() && claim.GetName() == q.GetName() })
	for _, claim := range g.state.GetClaims() {
		if claim.GetName() == q.GetName() {
			if q.GetMode() > claim.GetMode() { // an upgrade: the enum lists the modes from weak to strong
				g.state.Token = c.nextID()
			}
			claim.Mode = q.GetMode()
		}
	}
	return g
}
