package locktable

import (
	"encoding/binary"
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

// encoder appends fields to a record. Integers are varints, with zigzag encoding if they are
// signed.
type encoder []byte

func (e *encoder) kind(k recordKind) { *e = append(*e, byte(k)) }
func (e *encoder) int(v int64)       { e.uint(uint64(v)<<1 ^ uint64(v>>63)) }
func (e *encoder) string(s string)   { e.uint(uint64(len(s))); *e = append(*e, s...) }
func (e *encoder) index(i Index)     { e.uint(i.Entry); e.uint(uint64(i.Offset)) }

func (e *encoder) uint(v uint64) {
	if v < 0x80 {
		*e = append(*e, byte(v))
	} else {
		*e = binary.AppendUvarint(*e, v)
	}
}

func (e *encoder) bool(b bool) {
	if b {
		*e = append(*e, 1)
	} else {
		*e = append(*e, 0)
	}
}

func (e *encoder) claims(claims []Claim) {
	e.uint(uint64(len(claims)))
	for _, c := range claims {
		e.claim(c)
	}
}

// encodedPermits takes the place of the mode in a claim for permits, whose mode is always IX.
const encodedPermits = 0x40

func (e *encoder) claim(c Claim) {
	e.string(c.Name)
	if c.Permits == 0 && c.Take == 0 {
		e.uint(uint64(c.Mode))
		return
	}
	e.uint(encodedPermits)
	e.uint(uint64(c.Permits))
	e.uint(uint64(c.Take))
}

func (e *encoder) parents(ids []GrantID) {
	if !e.extension(extParents, len(ids) > 0) {
		return
	}
	e.uint(uint64(len(ids)))
	for _, id := range ids {
		e.int(int64(id))
	}
}

// namedClaims writes a grant's named claims in the same format as claims. An ended grant has none.
func (e *encoder) namedClaims(g *grant) {
	if g.holds == 0 {
		e.uint(0)
		return
	}
	t, count := g.table(), 0
	for n := g.holds; n != 0; {
		h := t.holds.At(n)
		if n = h.next; h.named != None {
			count++
		}
	}
	e.uint(uint64(count))
	for n := g.holds; n != 0; {
		h := t.holds.At(n)
		if n = h.next; h.named != None {
			e.claim(t.lockOf(h).claimOf(g, h.named))
		}
	}
}

func (e *encoder) steps(steps []CycleStep) {
	e.uint(uint64(len(steps)))
	for _, s := range steps {
		e.uint(uint64(s.Session))
		e.string(s.Owner)
		e.uint(s.Request)
		e.index(s.Arrival)
		e.string(s.Name)
		e.uint(uint64(s.Mode))
	}
}

func (g *globals) encode(to []byte) []byte {
	e := encoder(to)
	e.kind(recordGlobals)
	e.string(g.clusterID)
	e.uint(g.index)
	e.int(g.time)
	e.uint(uint64(g.epoch))
	e.uint(g.tokenCounter)
	e.uint(g.sessionsOpened)
	e.uint(uint64(g.limits.WaitersPerName))
	e.uint(uint64(g.limits.GrantsPerSession))
	e.uint(uint64(g.limits.SessionsPerPrincipal))
	e.uint(uint64(g.version))
	e.int(g.frontSeq)
	e.int(g.backSeq)
	e.uint(g.sessionKey)
	e.extension(extMemoryFull, g.memoryFull)
	if e.extension(extGraceEnd, g.graceEnd != 0) {
		e.int(g.graceEnd)
	}
	g.encodeSharding(&e)
	if e.extension(extCapacity, g.capacity != Capacity{}) {
		e.uint(g.capacity.Bytes)
		e.uint(g.capacity.MinShare)
	}
	return e
}

func (s *session) encode(to []byte) []byte {
	e := encoder(to)
	e.kind(recordSession)
	e.uint(uint64(s.id))
	e.string(s.principal)
	e.string(s.namespace)
	e.string(s.metadata)
	e.string(s.nonce)
	e.int(s.ttl)
	e.int(s.deadline)
	e.int(s.openedAt)
	e.bool(s.implicit)
	e.uint(s.floor)
	e.uint(uint64(s.ended))
	e.string(s.detail)
	e.int(s.endedAt)
	e.uint(s.endedSeq)
	return e
}

func (entry *dedupEntry) encode(to []byte) []byte {
	e := encoder(to)
	e.kind(recordDedup)
	e.uint(uint64(entry.session.id))
	e.uint(entry.request)
	e.uint(entry.seq)
	e.uint(entry.digest)
	e.uint(uint64(entry.kind))
	e.uint(uint64(entry.outcome))
	e.uint(uint64(entry.rejection))
	e.int(int64(entry.grantID))
	e.int(int64(entry.token()))
	e.uint(entry.firstIndex)
	e.uint(uint64(entry.ended))
	e.string(entry.detail())
	if quota := entry.quota(); e.extension(extQuota, quota != QuotaLimit{}) {
		e.uint(uint64(quota.Scope))
		e.uint(uint64(quota.Resource))
		e.uint(quota.Max)
	}
	e.cause(entry.cause())
	return e
}

func (g *grant) encode(to []byte) []byte {
	e := encoder(to)
	e.kind(recordGrant)
	e.int(int64(g.id))
	e.int(int64(g.token()))
	e.uint(uint64(g.session().id))
	e.string(g.owner.key)
	e.namedClaims(g)
	e.uint(uint64(g.depth))
	e.int(g.leaseEnd)
	e.int(g.grantedAt)
	e.uint(uint64(g.ending))
	e.uint(uint64(g.ended))
	e.string(g.detail)
	e.grantOptions(&g.GrantOptions)
	e.parents(g.parents)
	e.operatorDeadline(g.operatorDeadline)
	if e.extension(extReserved, g.reserved != 0) {
		e.int(g.reserved)
	}
	return e
}

func (r *request) encode(to []byte) []byte {
	e := encoder(to)
	e.kind(recordRequest)
	e.index(r.arrival)
	e.int(r.arrivedAt)
	e.uint(uint64(r.session.id))
	e.uint(r.id)
	e.uint(r.digest)
	e.string(r.ownerKey)
	e.claims(r.named)
	e.int(int64(r.converts))
	e.int(r.deadline)
	e.int(int64(r.priority))
	e.bool(r.pureConversion)
	e.uint(uint64(r.onDeadlock))
	e.bool(r.noReentry)
	e.index(r.predecessor)
	e.bool(r.starved)
	e.uint(uint64(len(r.overtakers)))
	for _, i := range r.overtakers {
		e.index(i)
	}
	e.uint(uint64(r.abortOutcome))
	e.uint(uint64(r.ended))
	e.string(r.detail)
	e.grantOptions(&r.GrantOptions)
	e.parents(r.parents)
	if e.extension(extSuspension, r.isSuspended()) {
		e.uint(uint64(r.suspension))
	}
	e.extension(extReviewNext, r.reviewNext)
	if e.extension(extGroups, len(r.groups) > 0) {
		e.strings(r.groups)
	}
	e.operatorDeadline(r.inherited)
	return e
}

func (ts *tombstone) encode(to []byte) []byte {
	e := encoder(to)
	e.kind(recordTombstone)
	e.int(int64(ts.grant))
	e.string(ts.namespace)
	e.claims(ts.claims)
	e.int(ts.deadline)
	e.bool(ts.expired)
	if e.extension(extPrincipal, ts.principal != "") {
		e.string(ts.principal)
	}
	e.extension(extMinHold, ts.minHold)
	return e
}

func (n *nonce) encode(to []byte) []byte {
	e := encoder(to)
	e.kind(recordNonce)
	e.bool(n.acquire)
	e.string(n.principal)
	e.string(n.namespace)
	e.string(n.nonce)
	e.uint(uint64(n.session))
	e.uint(n.digest)
	e.uint(n.cancelIndex)
	e.int(n.expiresAt)
	return e
}

func (item *backlogItem) encode(to []byte) []byte {
	e := encoder(to)
	e.kind(recordBacklog)
	e.int(item.seq)
	e.uint(uint64(item.kind))
	e.uint(uint64(item.sessionID))
	e.index(item.arrival)
	e.int(int64(item.grant))
	e.string(item.namespace)
	e.bool(item.announced)
	e.bool(item.done)
	e.int(item.turn)
	e.string(item.name)
	e.uint(uint64(item.mode))
	return e
}

func (r *deadlockReport) encode(to []byte) []byte {
	e := encoder(to)
	e.kind(recordReport)
	e.uint(r.seq)
	e.string(r.namespace)
	e.index(r.at)
	e.int(r.time)
	e.steps(r.cycle)
	e.index(r.victim)
	return e
}
