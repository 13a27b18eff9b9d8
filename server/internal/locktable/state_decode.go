package locktable

import "strings"

// decoder takes fields off the front of a record; after the first fault all it gives is zero.
type decoder struct {
	rest string
	bad  bool
}

func (d *decoder) fail() uint64 {
	d.bad, d.rest = true, ""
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

func (d *decoder) text() string { return strings.Clone(d.part()) }

// part is a text that is still part of the record, and keeps its memory.
func (d *decoder) part() string {
	size := d.size()
	s := d.rest[:size]
	d.rest = d.rest[size:]
	return s
}

// size reads the number of elements of a list, or of the bytes of a text; each takes a byte at least.
func (d *decoder) size() int {
	n := d.uint()
	if n > uint64(len(d.rest)) {
		n = d.fail()
	}
	return int(n)
}

func (d *decoder) flag() bool   { return d.uint() != 0 }
func (d *decoder) index() Index { return Index{d.uint(), uint32(d.uint())} }

func (d *decoder) mode() Mode {
	m := d.uint()
	if m >= uint64(modeCount) {
		d.bad = true
		return None
	}
	return Mode(m)
}

func (d *decoder) claims() []Claim {
	claims := make([]Claim, d.size())
	for i := range claims {
		claims[i] = Claim{d.text(), d.mode()}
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

func (d *decoder) steps() []CycleStep {
	steps := make([]CycleStep, d.size())
	for i := range steps {
		steps[i] = CycleStep{SessionID(d.uint()), d.text(), d.uint(), d.index(), d.text(), d.mode()}
	}
	return steps
}

func (g *globals) decode(d *decoder) {
	g.clusterID = d.text()
	g.index = d.uint()
	g.time = d.int()
	g.epoch = uint32(d.uint())
	g.counter = d.uint()
	g.lastSession = d.uint()
	g.limits = Limits{uint32(d.uint()), uint32(d.uint()), uint32(d.uint())}
	g.version = uint32(d.uint())
	g.frontSeq = d.int()
	g.backSeq = d.int()
	g.sessionKey = d.uint()
	g.memoryFull = d.extension(extMemoryFull)
}

func (s *session) decode(d *decoder) {
	s.id = SessionID(d.uint())
	s.principal = d.text()
	s.namespace = d.text()
	s.metadata = d.text()
	s.nonce = d.text()
	s.ttl = d.int()
	s.deadline = d.int()
	s.openedAt = d.int()
	s.implicit = d.flag()
	s.floor = d.uint()
	s.ended = EndReason(d.uint())
	s.detail = d.text()
	s.endedAt = d.int()
	s.endedSeq = d.uint()
}

// decode gives the session too, which is still to be found.
func (a *answer) decode(d *decoder) SessionID {
	of := SessionID(d.uint())
	a.request = d.uint()
	a.completed = d.uint()
	a.digest = d.uint()
	a.kind = answerKind(d.uint())
	a.outcome = Outcome(d.uint())
	a.refusal = Rejection(d.uint())
	a.grantID = GrantID(d.int())
	token := Token(d.int())
	a.first = d.uint()
	a.ended = EndReason(d.uint())
	a.tell(token, d.text())
	return of
}

// loadedGrant is a grant with what is still to be found, and to be made of its claims. Their texts are parts of
// its record.
type loadedGrant struct {
	*grant
	terms    grantTerms
	holder   *session
	ownerKey string
	named    []Claim
}

func (g *loadedGrant) decode(d *decoder) SessionID {
	g.id = GrantID(d.int())
	terms := &g.terms
	*terms = grantTerms{}
	if token := Token(d.int()); token != Token(g.id) {
		d.bad = d.bad || token == 0
		terms.newToken = token
	}
	of := SessionID(d.uint())
	g.ownerKey = d.part()
	g.named = g.named[:0]
	for range d.size() {
		g.named = append(g.named, Claim{d.part(), d.mode()})
	}
	g.depth = uint32(d.uint())
	terms.leaseEnd = d.int()
	g.grantedAt = d.int()
	g.ending = EndReason(d.uint())
	g.ended = EndReason(d.uint())
	terms.detail = d.text()
	terms.GrantOptions = d.grantOptions()
	terms.parents = d.parents()
	return of
}

func (r *request) decode(d *decoder) SessionID {
	r.arrival = d.index()
	r.arrivedAt = d.int()
	of := SessionID(d.uint())
	r.id = d.uint()
	r.digest = d.uint()
	r.ownerKey = d.text()
	r.named = d.claims()
	r.converts = GrantID(d.int())
	r.until = d.int()
	r.priority = int32(d.int())
	r.conversion = d.flag()
	r.onDeadlock = DeadlockAction(d.uint())
	r.noReentry = d.flag()
	r.ahead = d.index()
	r.atLimit = d.flag()
	if n := d.size(); n > 0 {
		r.passers = make([]Index, n)
		for i := range r.passers {
			r.passers[i] = d.index()
		}
	}
	r.decided = Outcome(d.uint())
	r.ended = EndReason(d.uint())
	r.detail = d.text()
	r.GrantOptions = d.grantOptions()
	r.parents = d.parents()
	return of
}

func (h *tombstone) decode(d *decoder) {
	h.grant = GrantID(d.int())
	h.namespace = d.text()
	h.claims = d.claims()
	h.until = d.int()
	h.passed = d.flag()
}

func (n *nonce) decode(d *decoder) {
	n.acquire = d.flag()
	n.principal = d.text()
	n.namespace = d.text()
	n.nonce = d.text()
	n.session = SessionID(d.uint())
	n.digest = d.uint()
	n.cancelled = d.uint()
	n.until = d.int()
}

func (it *backlogItem) decode(d *decoder) {
	it.seq = d.int()
	it.kind = backlogKind(d.uint())
	d.bad = d.bad || it.kind < endSession || it.kind > owedGrants
	it.session = SessionID(d.uint())
	it.wait = d.index()
	it.grant = GrantID(d.int())
	it.namespace = d.text()
	it.announced = d.flag()
	it.done = d.flag()
}

func (r *report) decode(d *decoder) {
	r.seq = d.uint()
	r.namespace = d.text()
	r.at = d.index()
	r.time = d.int()
	r.cycle = d.steps()
	r.victim = d.index()
}
