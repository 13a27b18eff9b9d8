package locktable

import (
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/codec"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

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

func (d *decoder) index() lockcmd.Index {
	return lockcmd.Index{Entry: d.Uint(), Offset: uint32(d.Uint())}
}

func (d *decoder) mode() lockcmd.Mode {
	m := d.Uint()
	if m >= uint64(lockcmd.ModeCount) {
		d.FailIf(true)
		return lockcmd.None
	}
	return lockcmd.Mode(m)
}

// claim reads the fields that follow the name of a claim.
func (d *decoder) claim(name string) lockcmd.Claim {
	if d.extension(encodedPermits) {
		return lockcmd.Claim{Name: name, Mode: lockcmd.IX, Permits: uint32(d.Uint()), Take: uint32(d.Uint())}
	}
	return lockcmd.Claim{Name: name, Mode: d.mode()}
}

func (d *decoder) claims() []lockcmd.Claim {
	claims := make([]lockcmd.Claim, d.Size())
	for i := range claims {
		claims[i] = d.claim(d.Text())
	}
	return claims
}

func (d *decoder) nesting() nesting {
	entered := d.grantIDs(extParents)
	return nesting{parents: union(entered, d.grantIDs(extEnclosing)), entered: entered}
}

func (d *decoder) grantIDs(tag extensionTag) (ids []lockcmd.GrantID) {
	if !d.extension(tag) {
		return nil
	}
	for range d.Size() {
		ids = append(ids, lockcmd.GrantID(d.Int()))
	}
	return ids
}

func (d *decoder) quotaLimit() (q lockcmd.QuotaLimit) {
	if d.extension(extQuota) {
		q = lockcmd.QuotaLimit{Scope: lockcmd.QuotaScope(d.Uint()), Resource: lockcmd.Resource(d.Uint()), Max: d.Uint()}
		d.FailIf(q.Scope >= lockcmd.ScopeCount || q.Resource == lockcmd.NoResource || q.Resource > lockcmd.ResourceMemory)
	}
	return q
}

func (d *decoder) steps() []lockcmd.CycleStep {
	steps := make([]lockcmd.CycleStep, d.Size())
	for i := range steps {
		steps[i] = lockcmd.CycleStep{Session: lockcmd.SessionID(d.Uint()), Owner: d.Text(), Request: d.Uint(), Arrival: d.index(), Name: d.Text(), Mode: d.mode()}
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
	g.limits = lockcmd.Limits{WaitersPerName: uint32(d.Uint()), GrantsPerSession: uint32(d.Uint()), SessionsPerPrincipal: uint32(d.Uint())}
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
		g.capacity = lockcmd.Capacity{Bytes: d.Uint(), MinShare: d.Uint()}
	}
	if d.extension(extGraceCause) {
		g.graceCause = lockcmd.GraceCause(d.Uint())
	}
	g.term.decode(d)
}

func (s *session) decode(d *decoder) {
	s.id = lockcmd.SessionID(d.Uint())
	s.principal = d.Text()
	s.namespace = d.Text()
	s.metadata = d.Text()
	s.nonce = d.Text()
	s.ttl = d.Int()
	s.deadline = d.Int()
	s.openedAt = d.Int()
	s.implicit = d.Bool()
	s.floor = d.Uint()
	s.ended = lockcmd.EndReason(d.Uint())
	s.detail = d.Text()
	s.endedAt = d.Int()
	s.endedSeq = d.Uint()
}

// decode returns the session ID, which the loader resolves after it has read all records.
func (entry *dedupEntry) decode(d *decoder) lockcmd.SessionID {
	sessionID := lockcmd.SessionID(d.Uint())
	entry.request = d.Uint()
	entry.seq = d.Uint()
	entry.digest = d.Uint()
	entry.kind = dedupKind(d.Uint())
	entry.outcome = lockcmd.Outcome(d.Uint())
	entry.rejection = lockcmd.Rejection(d.Uint())
	entry.grantID = lockcmd.GrantID(d.Int())
	token := lockcmd.Token(d.Int())
	entry.firstIndex = d.Uint()
	entry.ended = lockcmd.EndReason(d.Uint())
	entry.setDetails(token, d.Text(), d.quotaLimit(), d.cause())
	return sessionID
}

// loadedGrant is a decoded grant that is not linked yet. ownerKey and named borrow from the record.
type loadedGrant struct {
	*grant
	extras   grantExtras
	holder   *session
	ownerKey string
	named    []lockcmd.Claim
}

func (g *loadedGrant) decode(d *decoder) lockcmd.SessionID {
	g.id = lockcmd.GrantID(d.Int())
	extras := &g.extras
	*extras = grantExtras{}
	if token := lockcmd.Token(d.Int()); token != lockcmd.Token(g.id) {
		d.FailIf(token == 0)
		extras.newToken = token
	}
	sessionID := lockcmd.SessionID(d.Uint())
	g.ownerKey = d.BorrowText()
	g.named = g.named[:0]
	for range d.Size() {
		g.named = append(g.named, d.claim(d.BorrowText()))
	}
	g.depth = uint32(d.Uint())
	extras.leaseEnd = d.Int()
	g.grantedAt = d.Int()
	g.ending = lockcmd.EndReason(d.Uint())
	g.ended = lockcmd.EndReason(d.Uint())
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

func (r *request) decode(d *decoder) lockcmd.SessionID {
	r.arrival = d.index()
	r.arrivedAt = d.Int()
	sessionID := lockcmd.SessionID(d.Uint())
	r.id = d.Uint()
	r.digest = d.Uint()
	r.ownerKey = d.Text()
	r.named = d.claims()
	r.converts = lockcmd.GrantID(d.Int())
	r.deadline = d.Int()
	r.priority = int32(d.Int())
	r.pureConversion = d.Bool()
	r.onDeadlock = lockcmd.DeadlockAction(d.Uint())
	r.noReentry = d.Bool()
	r.predecessor = d.index()
	r.starved = d.Bool()
	if n := d.Size(); n > 0 {
		r.overtakers = make([]lockcmd.Index, n)
		for i := range r.overtakers {
			r.overtakers[i] = d.index()
		}
	}
	r.abortOutcome = lockcmd.Outcome(d.Uint())
	r.ended = lockcmd.EndReason(d.Uint())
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
	ts.grant = lockcmd.GrantID(d.Int())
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
	n.session = lockcmd.SessionID(d.Uint())
	n.digest = d.Uint()
	n.cancelIndex = d.Uint()
	n.expiresAt = d.Int()
}

func (item *backlogItem) decode(d *decoder) {
	item.seq = d.Int()
	item.kind = backlogKind(d.Uint())
	d.FailIf(item.kind < itemEndSession || item.kind > itemDropTombstones)
	item.sessionID = lockcmd.SessionID(d.Uint())
	item.arrival = d.index()
	item.grant = lockcmd.GrantID(d.Int())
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
