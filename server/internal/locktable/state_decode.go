package locktable

import "strings"

// decoder reads the fields of one record. Errors are sticky, and are reported by end.
type decoder struct {
	rest   string
	failed bool
}

func (d *decoder) fail() uint64 {
	d.failed, d.rest = true, ""
	return 0
}

func (d *decoder) uint() uint64 {
	v := uint64(0)
	for i := range min(len(d.rest), 10) {
		b := d.rest[i]
		v |= uint64(b&0x7f) << (7 * i)
		if b < 0x80 && (i < 9 || b < 2) {
			d.rest = d.rest[i+1:]
			return v
		}
	}
	return d.fail()
}

func (d *decoder) int() int64 {
	v := d.uint()
	return int64(v>>1) ^ -int64(v&1)
}

func (d *decoder) string() string { return strings.Clone(d.borrowString()) }

// borrowString reads a string without copying it. The result keeps the snapshot's buffer alive.
func (d *decoder) borrowString() string {
	size := d.size()
	s := d.rest[:size]
	d.rest = d.rest[size:]
	return s
}

// size reads the length of a list or string. It fails if the length exceeds the remaining bytes,
// which bounds allocations.
func (d *decoder) size() int {
	n := d.uint()
	if n > uint64(len(d.rest)) {
		n = d.fail()
	}
	return int(n)
}

func (d *decoder) bool() bool   { return d.uint() != 0 }
func (d *decoder) index() Index { return Index{d.uint(), uint32(d.uint())} }

func (d *decoder) mode() Mode {
	m := d.uint()
	if m >= uint64(modeCount) {
		d.failed = true
		return None
	}
	return Mode(m)
}

// claim reads the fields that follow the name of a claim.
func (d *decoder) claim(name string) Claim {
	if d.extension(encodedPermits) {
		return Claim{Name: name, Mode: IX, Permits: uint32(d.uint()), Take: uint32(d.uint())}
	}
	return Claim{Name: name, Mode: d.mode()}
}

func (d *decoder) claims() []Claim {
	claims := make([]Claim, d.size())
	for i := range claims {
		claims[i] = d.claim(d.string())
	}
	return claims
}

func (d *decoder) parents() (ids []GrantID) {
	if !d.extension(extParents) {
		return nil
	}
	for range d.size() {
		ids = append(ids, GrantID(d.int()))
	}
	return ids
}

func (d *decoder) quotaLimit() (q QuotaLimit) {
	if d.extension(extQuota) {
		q = QuotaLimit{QuotaScope(d.uint()), Resource(d.uint()), d.uint()}
		d.failed = d.failed || q.Scope >= scopeCount || q.Resource == NoResource || q.Resource > ResourceMemory
	}
	return q
}

func (d *decoder) steps() []CycleStep {
	steps := make([]CycleStep, d.size())
	for i := range steps {
		steps[i] = CycleStep{SessionID(d.uint()), d.string(), d.uint(), d.index(), d.string(), d.mode()}
	}
	return steps
}

func (g *globals) decode(d *decoder) {
	g.clusterID = d.string()
	g.index = d.uint()
	g.time = d.int()
	g.epoch = uint32(d.uint())
	g.tokenCounter = d.uint()
	g.sessionsOpened = d.uint()
	g.limits = Limits{uint32(d.uint()), uint32(d.uint()), uint32(d.uint())}
	g.version = uint32(d.uint())
	g.frontSeq = d.int()
	g.backSeq = d.int()
	g.sessionKey = d.uint()
	g.memoryFull = d.extension(extMemoryFull)
	if d.extension(extGraceEnd) {
		g.graceEnd = d.int()
	}
	g.decodeSharding(d)
	if d.extension(extCapacity) {
		g.capacity = Capacity{d.uint(), d.uint()}
	}
}

func (s *session) decode(d *decoder) {
	s.id = SessionID(d.uint())
	s.principal = d.string()
	s.namespace = d.string()
	s.metadata = d.string()
	s.nonce = d.string()
	s.ttl = d.int()
	s.deadline = d.int()
	s.openedAt = d.int()
	s.implicit = d.bool()
	s.floor = d.uint()
	s.ended = EndReason(d.uint())
	s.detail = d.string()
	s.endedAt = d.int()
	s.endedSeq = d.uint()
}

// decode returns the session ID, which the loader resolves after it has read all records.
func (entry *dedupEntry) decode(d *decoder) SessionID {
	sessionID := SessionID(d.uint())
	entry.request = d.uint()
	entry.seq = d.uint()
	entry.digest = d.uint()
	entry.kind = dedupKind(d.uint())
	entry.outcome = Outcome(d.uint())
	entry.rejection = Rejection(d.uint())
	entry.grantID = GrantID(d.int())
	token := Token(d.int())
	entry.firstIndex = d.uint()
	entry.ended = EndReason(d.uint())
	entry.setDetails(token, d.string(), d.quotaLimit(), d.cause())
	return sessionID
}

// loadedGrant is a decoded grant that is not linked yet. ownerKey and named borrow from the record.
type loadedGrant struct {
	*grant
	extras   grantExtras
	holder   *session
	ownerKey string
	named    []Claim
}

func (g *loadedGrant) decode(d *decoder) SessionID {
	g.id = GrantID(d.int())
	extras := &g.extras
	*extras = grantExtras{}
	if token := Token(d.int()); token != Token(g.id) {
		d.failed = d.failed || token == 0
		extras.newToken = token
	}
	sessionID := SessionID(d.uint())
	g.ownerKey = d.borrowString()
	g.named = g.named[:0]
	for range d.size() {
		g.named = append(g.named, d.claim(d.borrowString()))
	}
	g.depth = uint32(d.uint())
	extras.leaseEnd = d.int()
	g.grantedAt = d.int()
	g.ending = EndReason(d.uint())
	g.ended = EndReason(d.uint())
	extras.detail = d.string()
	extras.GrantOptions = d.grantOptions()
	extras.parents = d.parents()
	extras.operatorDeadline = d.operatorDeadline()
	if d.extension(extReserved) {
		extras.reserved = d.int()
	}
	return sessionID
}

func (r *request) decode(d *decoder) SessionID {
	r.arrival = d.index()
	r.arrivedAt = d.int()
	sessionID := SessionID(d.uint())
	r.id = d.uint()
	r.digest = d.uint()
	r.ownerKey = d.string()
	r.named = d.claims()
	r.converts = GrantID(d.int())
	r.deadline = d.int()
	r.priority = int32(d.int())
	r.pureConversion = d.bool()
	r.onDeadlock = DeadlockAction(d.uint())
	r.noReentry = d.bool()
	r.predecessor = d.index()
	r.starved = d.bool()
	if n := d.size(); n > 0 {
		r.overtakers = make([]Index, n)
		for i := range r.overtakers {
			r.overtakers[i] = d.index()
		}
	}
	r.abortOutcome = Outcome(d.uint())
	r.ended = EndReason(d.uint())
	r.detail = d.string()
	r.GrantOptions = d.grantOptions()
	r.parents = d.parents()
	if d.extension(extSuspension) {
		r.suspension = suspension(d.uint())
		d.failed = d.failed || r.suspension > byDeclaration
	}
	r.reviewNext = d.extension(extReviewNext)
	if d.extension(extGroups) {
		r.groups = d.strings()
	}
	r.inherited = d.operatorDeadline()
	return sessionID
}

func (ts *tombstone) decode(d *decoder) {
	ts.grant = GrantID(d.int())
	ts.namespace = d.string()
	ts.claims = d.claims()
	ts.deadline = d.int()
	ts.expired = d.bool()
	if d.extension(extPrincipal) {
		ts.principal = d.string()
	}
	ts.minHold = d.extension(extMinHold)
}

func (n *nonce) decode(d *decoder) {
	n.acquire = d.bool()
	n.principal = d.string()
	n.namespace = d.string()
	n.nonce = d.string()
	n.session = SessionID(d.uint())
	n.digest = d.uint()
	n.cancelIndex = d.uint()
	n.expiresAt = d.int()
}

func (item *backlogItem) decode(d *decoder) {
	item.seq = d.int()
	item.kind = backlogKind(d.uint())
	d.failed = d.failed || item.kind < itemEndSession || item.kind > itemNotify
	item.sessionID = SessionID(d.uint())
	item.arrival = d.index()
	item.grant = GrantID(d.int())
	item.namespace = d.string()
	item.announced = d.bool()
	item.done = d.bool()
	item.turn = d.int()
	item.name = d.string()
	item.mode = d.mode()
}

func (r *deadlockReport) decode(d *decoder) {
	r.seq = d.uint()
	r.namespace = d.string()
	r.at = d.index()
	r.time = d.int()
	r.cycle = d.steps()
	r.victim = d.index()
}
