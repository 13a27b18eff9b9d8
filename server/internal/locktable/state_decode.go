package locktable

import "github.com/holdfast-dev/holdfast/server/internal/locktable/internal/codec"

// decoder reads the table's types from one record. Errors are sticky, and are reported by end.
type decoder struct {
	codec.Decoder
	v0 bool // the record is in the encoding of semantics version 0
}

func newDecoder(data string) *decoder { return &decoder{Decoder: codec.NewDecoder(data)} }

func decodeList[T any](d *decoder, decode func(*decoder) T) (list []T) {
	for n := d.Size(); n > 0 && !d.Failed(); n-- {
		list = append(list, decode(d))
	}
	return list
}

func (d *decoder) strings() (list []string) {
	for range d.Size() {
		list = append(list, d.Text())
	}
	return list
}

func (d *decoder) index() Index { return Index{d.Uint(), uint32(d.Uint())} }

func (d *decoder) mode() Mode {
	m := d.Uint()
	if m >= uint64(modeCount) {
		d.FailIf(true)
		return None
	}
	return Mode(m)
}

// claim reads the fields that follow the name of a claim.
func (d *decoder) claim(name string) Claim {
	if d.extension(encodedPermits) {
		return Claim{Name: name, Mode: IX, Permits: uint32(d.Uint()), Take: uint32(d.Uint())}
	}
	return Claim{Name: name, Mode: d.mode()}
}

func (d *decoder) claims() []Claim {
	claims := make([]Claim, d.Size())
	for i := range claims {
		claims[i] = d.claim(d.Text())
	}
	return claims
}

func (d *decoder) nesting() nesting {
	entered := d.grantIDs(extParents)
	return nesting{parents: union(entered, d.grantIDs(extEnclosing)), entered: entered}
}

func (d *decoder) grantIDs(tag extensionTag) (ids []GrantID) {
	if !d.extension(tag) {
		return nil
	}
	for range d.Size() {
		ids = append(ids, GrantID(d.Int()))
	}
	return ids
}

func (d *decoder) quotaLimit() (q QuotaLimit) {
	if d.extension(extQuota) {
		q = QuotaLimit{QuotaScope(d.Uint()), Resource(d.Uint()), d.Uint()}
		d.FailIf(q.Scope >= scopeCount || q.Resource == NoResource || q.Resource > ResourceMemory)
	}
	return q
}

func (d *decoder) steps() []CycleStep {
	steps := make([]CycleStep, d.Size())
	for i := range steps {
		steps[i] = CycleStep{SessionID(d.Uint()), d.Text(), d.Uint(), d.index(), d.Text(), d.mode()}
	}
	return steps
}

func (g *globals) decode(d *decoder) {
	g.clusterID = d.Text()
	g.index = d.Uint()
	g.time = d.Int()
	g.epoch = uint32(d.Uint())
	g.tokenCounter = d.Uint()
	g.sessionsOpened = d.Uint()
	g.limits = Limits{uint32(d.Uint()), uint32(d.Uint()), uint32(d.Uint())}
	g.version = uint32(d.Uint())
	g.frontSeq = d.Int()
	g.backSeq = d.Int()
	g.sessionKey = d.Uint()
	g.memoryFull = d.extension(extMemoryFull)
	if d.extension(extGraceEnd) {
		g.graceEnd = d.Int()
	}
	g.decodeSharding(d)
	if d.extension(extCapacity) {
		g.capacity = Capacity{d.Uint(), d.Uint()}
	}
	if d.extension(extGraceCause) {
		g.graceCause = GraceCause(d.Uint())
	}
	g.term.decode(d)
}

func (s *session) decode(d *decoder) {
	s.id = SessionID(d.Uint())
	s.principal = d.Text()
	s.namespace = d.Text()
	s.metadata = d.Text()
	s.nonce = d.Text()
	s.ttl = d.Int()
	s.deadline = d.Int()
	s.openedAt = d.Int()
	s.implicit = d.Bool()
	s.floor = d.Uint()
	s.ended = EndReason(d.Uint())
	s.detail = d.Text()
	s.endedAt = d.Int()
	s.endedSeq = d.Uint()
}

// decode returns the session ID, which the loader resolves after it has read all records.
func (entry *dedupEntry) decode(d *decoder) SessionID {
	sessionID := SessionID(d.Uint())
	entry.request = d.Uint()
	entry.seq = d.Uint()
	entry.digest = d.Uint()
	entry.kind = dedupKind(d.Uint())
	entry.outcome = Outcome(d.Uint())
	entry.rejection = Rejection(d.Uint())
	entry.grantID = GrantID(d.Int())
	token := Token(d.Int())
	entry.firstIndex = d.Uint()
	entry.ended = EndReason(d.Uint())
	entry.setDetails(token, d.Text(), d.quotaLimit(), d.cause())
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
	g.id = GrantID(d.Int())
	extras := &g.extras
	*extras = grantExtras{}
	if token := Token(d.Int()); token != Token(g.id) {
		d.FailIf(token == 0)
		extras.newToken = token
	}
	sessionID := SessionID(d.Uint())
	g.ownerKey = d.BorrowText()
	g.named = g.named[:0]
	for range d.Size() {
		g.named = append(g.named, d.claim(d.BorrowText()))
	}
	g.depth = uint32(d.Uint())
	extras.leaseEnd = d.Int()
	g.grantedAt = d.Int()
	g.ending = EndReason(d.Uint())
	g.ended = EndReason(d.Uint())
	extras.detail = d.Text()
	extras.GrantOptions = d.grantOptions()
	extras.nesting = d.nesting()
	extras.operatorDeadline = d.operatorDeadline()
	if d.extension(extReserved) {
		extras.reserved = d.Int()
	}
	if d.extension(extRenewedIn) {
		extras.renewedIn = d.Uint()
	}
	return sessionID
}

func (r *request) decode(d *decoder) SessionID {
	r.arrival = d.index()
	r.arrivedAt = d.Int()
	sessionID := SessionID(d.Uint())
	r.id = d.Uint()
	r.digest = d.Uint()
	r.ownerKey = d.Text()
	r.named = d.claims()
	r.converts = GrantID(d.Int())
	r.deadline = d.Int()
	r.priority = int32(d.Int())
	r.pureConversion = d.Bool()
	r.onDeadlock = DeadlockAction(d.Uint())
	r.noReentry = d.Bool()
	r.predecessor = d.index()
	r.starved = d.Bool()
	if n := d.Size(); n > 0 {
		r.overtakers = make([]Index, n)
		for i := range r.overtakers {
			r.overtakers[i] = d.index()
		}
	}
	r.abortOutcome = Outcome(d.Uint())
	r.ended = EndReason(d.Uint())
	r.detail = d.Text()
	r.GrantOptions = d.grantOptions()
	r.nesting = d.nesting()
	if d.v0 {
		r.suspension = suspensionOfV0(d.extension(extFrozenV0), d.extension(extDeferredV0))
	} else if d.extension(extSuspension) {
		r.suspension = suspension(d.Uint())
		d.FailIf(r.suspension > byDeclaration)
	}
	r.reviewNext = d.extension(extReviewNext)
	if d.extension(extGroups) {
		r.groups = d.strings()
	}
	r.inherited = d.operatorDeadline()
	r.cause = d.cause()
	return sessionID
}

func (ts *tombstone) decode(d *decoder) {
	ts.grant = GrantID(d.Int())
	ts.namespace = d.Text()
	ts.claims = d.claims()
	ts.deadline = d.Int()
	ts.expired = d.Bool()
	if d.extension(extPrincipal) {
		ts.principal = d.Text()
	}
	ts.minHold = d.extension(extMinHold)
	ts.minHoldOnly = d.extension(extMinHoldOnly)
	ts.imposed = d.extension(extImposed)
}

func (n *nonce) decode(d *decoder) {
	n.acquire = d.Bool()
	n.principal = d.Text()
	n.namespace = d.Text()
	n.nonce = d.Text()
	n.session = SessionID(d.Uint())
	n.digest = d.Uint()
	n.cancelIndex = d.Uint()
	n.expiresAt = d.Int()
}

func (item *backlogItem) decode(d *decoder) {
	item.seq = d.Int()
	item.kind = backlogKind(d.Uint())
	d.FailIf(item.kind < itemEndSession || item.kind > itemDropTombstones)
	item.sessionID = SessionID(d.Uint())
	item.arrival = d.index()
	item.grant = GrantID(d.Int())
	item.namespace = d.Text()
	item.announced = d.Bool()
	item.done = d.Bool()
	if d.v0 {
		item.turn = item.seq
		return
	}
	item.turn = d.Int()
	item.name = d.Text()
	item.mode = d.mode()
}

func (r *deadlockReport) decode(d *decoder) {
	r.seq = d.Uint()
	r.namespace = d.Text()
	r.at = d.index()
	r.time = d.Int()
	r.cycle = d.steps()
	r.victim = d.index()
}
