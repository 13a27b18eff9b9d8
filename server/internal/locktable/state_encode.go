package locktable

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/codec"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// The canonical encoding of entities, used for both the state hash and snapshots. A record starts
// with its kind. The fixed fields written here must never change; add new fields as described in
// state_extension.go.

type recordKind byte

const (
	recordGlobals recordKind = iota + 1
	recordSession
	recordDedup
	recordGrant
	recordRequest
	recordTombstone
	recordNonce
	recordBacklog
	recordReport
	recordPolicy
	recordToken
	recordFreeze
	recordPlacement
	recordDirectory

	firstUnknownRecord
)

// encoder appends the table's types to a record.
type encoder struct{ codec.Encoder }

func (e *encoder) kind(k recordKind)     { e.Byte(byte(k)) }
func (e *encoder) index(i lockcmd.Index) { e.Uint(i.Entry); e.Uint(uint64(i.Offset)) }

func encodeList[T any](e *encoder, list []T, encode func(*encoder, T)) {
	e.Uint(uint64(len(list)))
	for _, element := range list {
		encode(e, element)
	}
}

func (e *encoder) strings(list []string) {
	e.Uint(uint64(len(list)))
	for _, s := range list {
		e.Text(s)
	}
}

func (e *encoder) claims(claims []lockcmd.Claim) {
	e.Uint(uint64(len(claims)))
	for _, c := range claims {
		e.claim(c)
	}
}

// encodedPermits takes the place of the mode in a claim for permits, whose mode is always IX.
const encodedPermits = 0x40

func (e *encoder) claim(c lockcmd.Claim) {
	e.Text(c.Name)
	if c.Permits == 0 && c.Take == 0 {
		e.Uint(uint64(c.Mode))
		return
	}
	e.Uint(encodedPermits)
	e.Uint(uint64(c.Permits))
	e.Uint(uint64(c.Take))
}

func (e *encoder) nesting(n nesting) {
	e.grantIDs(extParents, n.entered)
	if !slices.Equal(n.parents, n.entered) {
		e.grantIDs(extEnclosing, n.parents)
	}
}

func (e *encoder) grantIDs(tag extensionTag, ids []lockcmd.GrantID) {
	if !e.extension(tag, len(ids) > 0) {
		return
	}
	e.Uint(uint64(len(ids)))
	for _, id := range ids {
		e.Int(int64(id))
	}
}

// namedClaims writes a grant's named claims in the same format as claims. An ended grant has none.
func (e *encoder) namedClaims(g *grant) {
	if g.holds == 0 {
		e.Uint(0)
		return
	}
	t, count := g.table(), 0
	for n := g.holds; n != 0; {
		h := t.holds.At(n)
		n = h.next
		if h.named != lockcmd.None {
			count++
		}
	}
	e.Uint(uint64(count))
	for n := g.holds; n != 0; {
		h := t.holds.At(n)
		n = h.next
		if h.named != lockcmd.None {
			e.claim(t.lockOf(h).claimOf(g, h.named))
		}
	}
}

func (e *encoder) steps(steps []lockcmd.CycleStep) {
	e.Uint(uint64(len(steps)))
	for _, s := range steps {
		e.Uint(uint64(s.Session))
		e.Text(s.Owner)
		e.Uint(s.Request)
		e.index(s.Arrival)
		e.Text(s.Name)
		e.Uint(uint64(s.Mode))
	}
}

func (g *globals) encode(to []byte) []byte {
	e := encoder{to}
	e.kind(recordGlobals)
	e.Text(g.clusterID)
	e.Uint(g.index)
	e.Int(g.time)
	e.Uint(uint64(g.epoch))
	e.Uint(g.tokenCounter)
	e.Uint(g.sessionsOpened)
	e.Uint(uint64(g.limits.WaitersPerName))
	e.Uint(uint64(g.limits.GrantsPerSession))
	e.Uint(uint64(g.limits.SessionsPerPrincipal))
	e.Uint(uint64(g.version))
	e.Int(g.frontSeq)
	e.Int(g.backSeq)
	e.Uint(g.sessionKey)
	e.extension(extMemoryFull, g.memoryFull)
	if e.extension(extGraceEnd, g.graceEnd != 0) {
		e.Int(g.graceEnd)
	}
	g.encodeSharding(&e)
	if e.extension(extCapacity, g.capacity != lockcmd.Capacity{}) {
		e.Uint(g.capacity.Bytes)
		e.Uint(g.capacity.MinShare)
	}
	if e.extension(extGraceCause, g.graceCause != lockcmd.NoGrace) {
		e.Uint(uint64(g.graceCause))
	}
	g.term.encode(&e)
	return e.Encoder
}

func (s *session) encode(to []byte) []byte {
	e := encoder{to}
	e.kind(recordSession)
	e.Uint(uint64(s.id))
	e.Text(s.principal)
	e.Text(s.namespace)
	e.Text(s.metadata)
	e.Text(s.nonce)
	e.Int(s.ttl)
	e.Int(s.deadline)
	e.Int(s.openedAt)
	e.Bool(s.implicit)
	e.Uint(s.floor)
	e.Uint(uint64(s.ended))
	e.Text(s.detail)
	e.Int(s.endedAt)
	e.Uint(s.endedSeq)
	return e.Encoder
}

func (entry *dedupEntry) encode(to []byte) []byte {
	e := encoder{to}
	e.kind(recordDedup)
	e.Uint(uint64(entry.session.id))
	e.Uint(entry.request)
	e.Uint(entry.seq)
	e.Uint(entry.digest)
	e.Uint(uint64(entry.kind))
	e.Uint(uint64(entry.outcome))
	e.Uint(uint64(entry.rejection))
	e.Int(int64(entry.grantID))
	e.Int(int64(entry.token()))
	e.Uint(entry.firstIndex)
	e.Uint(uint64(entry.ended))
	e.Text(entry.detail())
	if quota := entry.quota(); e.extension(extQuota, quota != lockcmd.QuotaLimit{}) {
		e.Uint(uint64(quota.Scope))
		e.Uint(uint64(quota.Resource))
		e.Uint(quota.Max)
	}
	e.cause(entry.cause())
	return e.Encoder
}

func (g *grant) encode(to []byte) []byte {
	e := encoder{to}
	e.kind(recordGrant)
	e.Int(int64(g.id))
	e.Int(int64(g.token()))
	e.Uint(uint64(g.session().id))
	e.Text(g.owner.key)
	e.namedClaims(g)
	e.Uint(uint64(g.depth))
	e.Int(g.leaseEnd)
	e.Int(g.grantedAt)
	e.Uint(uint64(g.ending))
	e.Uint(uint64(g.ended))
	e.Text(g.detail)
	e.grantOptions(&g.GrantOptions)
	e.nesting(g.nesting)
	e.operatorDeadline(g.operatorDeadline)
	if e.extension(extReserved, g.reserved != 0) {
		e.Int(g.reserved)
	}
	if e.extension(extRenewedIn, g.renewedIn != 0) {
		e.Uint(g.renewedIn)
	}
	return e.Encoder
}

func (r *request) encode(to []byte) []byte {
	e := encoder{to}
	e.kind(recordRequest)
	e.index(r.arrival)
	e.Int(r.arrivedAt)
	e.Uint(uint64(r.session.id))
	e.Uint(r.id)
	e.Uint(r.digest)
	e.Text(r.ownerKey)
	e.claims(r.named)
	e.Int(int64(r.converts))
	e.Int(r.deadline)
	e.Int(int64(r.priority))
	e.Bool(r.pureConversion)
	e.Uint(uint64(r.onDeadlock))
	e.Bool(r.noReentry)
	e.index(r.predecessor)
	e.Bool(r.starved)
	e.Uint(uint64(len(r.overtakers)))
	for _, i := range r.overtakers {
		e.index(i)
	}
	e.Uint(uint64(r.abortOutcome))
	e.Uint(uint64(r.ended))
	e.Text(r.detail)
	e.grantOptions(&r.GrantOptions)
	e.nesting(r.nesting)
	if e.extension(extSuspension, r.isSuspended()) {
		e.Uint(uint64(r.suspension))
	}
	e.extension(extReviewNext, r.reviewNext)
	if e.extension(extGroups, len(r.groups) > 0) {
		e.strings(r.groups)
	}
	e.operatorDeadline(r.inherited)
	e.cause(r.cause)
	return e.Encoder
}

func (ts *tombstone) encode(to []byte) []byte {
	e := encoder{to}
	e.kind(recordTombstone)
	e.Int(int64(ts.grant))
	e.Text(ts.namespace)
	e.claims(ts.claims)
	e.Int(ts.deadline)
	e.Bool(ts.expired)
	if e.extension(extPrincipal, ts.principal != "") {
		e.Text(ts.principal)
	}
	e.extension(extMinHold, ts.minHold)
	e.extension(extMinHoldOnly, ts.minHoldOnly)
	e.extension(extImposed, ts.imposed)
	return e.Encoder
}

func (n *nonce) encode(to []byte) []byte {
	e := encoder{to}
	e.kind(recordNonce)
	e.Bool(n.acquire)
	e.Text(n.principal)
	e.Text(n.namespace)
	e.Text(n.nonce)
	e.Uint(uint64(n.session))
	e.Uint(n.digest)
	e.Uint(n.cancelIndex)
	e.Int(n.expiresAt)
	return e.Encoder
}

func (item *backlogItem) encode(to []byte) []byte {
	e := encoder{to}
	e.kind(recordBacklog)
	e.Int(item.seq)
	e.Uint(uint64(item.kind))
	e.Uint(uint64(item.sessionID))
	e.index(item.arrival)
	e.Int(int64(item.grant))
	e.Text(item.namespace)
	e.Bool(item.announced)
	e.Bool(item.done)
	e.Int(item.turn)
	e.Text(item.name)
	e.Uint(uint64(item.mode))
	return e.Encoder
}

func (r *deadlockReport) encode(to []byte) []byte {
	e := encoder{to}
	e.kind(recordReport)
	e.Uint(r.seq)
	e.Text(r.namespace)
	e.index(r.at)
	e.Int(r.time)
	e.steps(r.cycle)
	e.index(r.victim)
	return e.Encoder
}
