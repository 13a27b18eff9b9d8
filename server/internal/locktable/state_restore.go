package locktable

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"sort"
)

// ErrCorrupt says that bytes given to Restore are not a snapshot.
var ErrCorrupt = errors.New("not a snapshot of a lock table")

// recordMax bounds one record, so that damaged lengths do not take all memory.
const recordMax = 64 << 20

// restoreChunk is the number of grants that are decoded and linked together.
const restoreChunk = 32

// Restore makes a table of what Snapshot gave.
func Restore(from io.Reader) (*Table, error) { return RestoreWithTuning(DefaultTuning, from) }

// RestoreWithTuning is Restore with other constants, for tests.
func RestoreWithTuning(tuning Tuning, from io.Reader) (table *Table, err error) {
	l := loader{t: newTable(tuning), answers: map[SessionID][]answerRef{}, of: map[*request]SessionID{}}
	l.t.restoring = true
	for record, err := range records(from) {
		if err == nil {
			err = l.load(record)
		}
		if err != nil {
			return nil, err
		}
	}
	if err := l.build(); err != nil {
		return nil, err
	}
	return l.t, nil
}

// records gives the records of a snapshot. Many share a piece of memory, as long as one of them is needed; a large one
// is the last of its piece.
func records(from io.Reader) iter.Seq2[string, error] {
	const piece, large = 64 << 10, 512
	in := bufio.NewReaderSize(from, piece)
	return func(yield func(string, error) bool) {
		var room []byte
		var ends []int
		for size := uint64(1); size > 0; {
			room, ends = room[:0], ends[:0]
			for len(ends) == 0 || size > 0 && size < large && len(room) < piece {
				var err error
				if size, err = binary.ReadUvarint(in); err == nil && size > recordMax {
					err = fmt.Errorf("record of %d bytes", size)
				}
				if err == nil {
					room = slices.Grow(room, int(size))
					room = room[:len(room)+int(size)]
					_, err = io.ReadFull(in, room[len(room)-int(size):])
				}
				if err != nil {
					yield("", fmt.Errorf("%w: %w", ErrCorrupt, err))
					return
				}
				ends = append(ends, len(room))
			}
			if size == 0 { // an empty record ends it
				ends = ends[:len(ends)-1]
			}
			all, start := string(room), 0
			for _, end := range ends {
				if !yield(all[start:end], nil) {
					return
				}
				start = end
			}
		}
	}
}

// loader collects entities, then links them.
type loader struct {
	t          *Table
	globals    bool
	sessions   []*session
	answers    map[SessionID][]answerRef
	grants     slab[uint32, string] // their records: each is made when its turn comes
	requests   []*request
	tombstones []*tombstone
	nonces     []*nonce
	backlog    []*backlogItem
	reports    []*report
	of         map[*request]SessionID
}

func (l *loader) load(record string) error {
	d := &decoder{rest: record[1:]}
	//exhaustive:enforce
	switch recordKind(record[0]) {
	case recordGlobals:
		l.globals = true
		l.t.g.decode(d)
		if version := l.t.g.version; version > MaxSemanticsVersion {
			return fmt.Errorf("%w: semantics version %d, but this build supports up to %d",
				ErrUnsupportedVersion, version, MaxSemanticsVersion)
		}
		l.t.es.add(&l.t.g)
	case recordSession:
		s := &session{}
		s.decode(d)
		l.sessions = append(l.sessions, s)
	case recordAnswer:
		a := l.t.es.newAnswer()
		of := a.decode(d)
		l.answers[of] = append(l.answers[of], answerRef(a.place))
		l.t.es.restore(a.node(), record)
	case recordGrant:
		_, kept := l.grants.take()
		*kept = record
		return nil
	case recordRequest:
		r := &request{}
		l.of[r] = r.decode(d)
		l.requests = append(l.requests, r)
	case recordTombstone:
		h := &tombstone{}
		h.decode(d)
		l.tombstones = append(l.tombstones, h)
	case recordNonce:
		n := &nonce{}
		n.decode(d)
		l.nonces = append(l.nonces, n)
	case recordBacklog:
		it := &backlogItem{}
		it.decode(d)
		l.backlog = append(l.backlog, it)
	case recordReport:
		r := &report{}
		r.decode(d)
		l.reports = append(l.reports, r)
	default:
		return fmt.Errorf("%w: unknown record kind %d", ErrUnsupportedVersion, record[0])
	}
	return d.end(record)
}

// grantsByID gives the records of the grants, a few at a time, and forgets them: a table that fills the memory must be restored in it too.
func (l *loader) grantsByID() iter.Seq[[]string] {
	byID := make([]keyed[uint32], l.grants.used)
	for i := range byID {
		n := uint32(i + 1)
		d := decoder{rest: (*l.grants.at(n))[1:]}
		byID[i] = keyed[uint32]{uint64(d.int()), n}
	}
	sortByKey(byID)
	return func(yield func([]string) bool) {
		var records [restoreChunk]string
		for few := range slices.Chunk(byID, len(records)) {
			for i, k := range few {
				records[i] = *l.grants.at(k.value)
			}
			for _, k := range few {
				l.grants.give(k.value)
			}
			if !yield(records[:len(few)]) {
				return
			}
		}
	}
}

// build links the entities and makes all that is derived. It takes them in the orders in which
// the table would have made them, and refuses what does not fit together.
func (l *loader) build() error {
	if !l.globals {
		return fmt.Errorf("%w: no globals", ErrCorrupt)
	}
	t := l.t
	sort.Slice(l.sessions, func(i, j int) bool { return l.sessions[i].id < l.sessions[j].id })
	for _, s := range l.sessions {
		t.attachSession(s)
		t.es.add(s)
		if s.alive() {
			t.deadlines.set(&s.timer, s.deadline)
		}
	}
	ended := append([]*session(nil), l.sessions...)
	sort.SliceStable(ended, func(i, j int) bool { return ended[i].endedSeq < ended[j].endedSeq })
	for _, s := range ended {
		if !s.alive() {
			t.forgetting.push(s)
		}
	}
	buried, err := l.buildGrants()
	if err != nil {
		return err
	}
	if err := l.buildRequests(); err != nil {
		return err
	}
	for _, h := range l.tombstones {
		t.attachTombstone(h)
		t.es.add(h)
	}
	t.sortLocks() // all are there
	if err := l.buildAnswers(buried); err != nil {
		return err
	}
	for _, s := range t.forgetting.all() {
		if !s.implicit && s.kept.size > 0 {
			t.emptying.push(s)
		}
	}
	l.buildNonces()
	sort.Slice(l.reports, func(i, j int) bool { return l.reports[i].seq < l.reports[j].seq })
	for _, r := range l.reports {
		t.reports.push(r)
		t.es.add(r)
	}
	if err := l.buildBacklog(); err != nil {
		return err
	}
	for _, sp := range t.spaces { // grants may be owed: all waiters are looked at
		sp.sweep = sp.order.first
	}
	t.es.settle(0)
	t.expanded = nil // its names are parts of the snapshot
	return nil
}

// sortLocks sorts the locks that came together.
func (t *Table) sortLocks() {
	t.restoring = false
	all := make([]keyed[lockRef], t.locks.used)
	for i := range all {
		n := lockRef(i + 1) // none has gone
		all[i] = keyed[lockRef]{t.locks.at(n).space.number, n}
	}
	for ofSpace := range byKey(all) {
		t.locks.at(ofSpace[0].value).space.sorted.addAll(ofSpace)
	}
}

func (l *loader) missing(what string, id any) error {
	return fmt.Errorf("%w: %s %v is missing", ErrCorrupt, what, id)
}

// buildGrants links the grants that live, and gives those that are remembered only.
func (l *loader) buildGrants() (buried map[GrantID]*grant, err error) {
	t := l.t
	buried = map[GrantID]*grant{}
	t.grantIndex.reserve(l.grants.used)
	t.lockIndex.reserve(l.grants.used) // most have a lock of their own
	var room [restoreChunk]loadedGrant
	for records := range l.grantsByID() {
		few := room[:len(records)]
		for i, record := range records {
			if err := l.makeGrant(&few[i], record); err != nil {
				return nil, err
			}
		}
		t.readAheadOfGrants(few)
		for i := range few {
			l.linkGrant(&few[i], buried)
		}
	}
	return buried, nil
}

// makeGrant makes the grant of a record, and finds its session.
func (l *loader) makeGrant(g *loadedGrant, record string) error {
	d := &decoder{rest: record[1:]}
	g.grant = l.t.es.newGrant()
	of := g.decode(d)
	if err := d.end(record); err != nil {
		return err
	}
	l.t.es.restore(g.node(), record)
	s := l.t.session(of)
	if s == nil {
		return l.missing("session", of)
	}
	g.holder, g.grantTerms = s, &noTerms
	if !g.terms.isDefault() {
		*g.own() = g.terms
	}
	return nil
}

// linkGrant gives a grant its owner and its holds, or puts it among the buried.
func (l *loader) linkGrant(g *loadedGrant, buried map[GrantID]*grant) {
	t, s := l.t, g.holder
	if g.ended != NotEnded {
		g.owner = s.newOwner(g.ownerKey)
		buried[g.id] = g.grant
		return
	}
	g.owner = s.owner(g.ownerKey)
	claims := t.expand(g.named)
	t.attachGrant(g.grant, g.named, claims, s.space.findAll(claims))
	if g.ending != NotEnded {
		for h := range g.eachHold() {
			t.setHold(h, h.mode, true)
		}
	}
}

// buildRequests links the waits, and puts those in the order that stand there.
func (l *loader) buildRequests() error {
	t := l.t
	sort.Slice(l.requests, func(i, j int) bool { return l.requests[i].arrival.before(l.requests[j].arrival) })
	behind := map[*space]map[Index]*request{}
	for _, r := range l.requests {
		s := t.sessions[l.of[r]]
		if s == nil {
			return l.missing("session", l.of[r])
		}
		r.session, r.space = s, s.space
		claims := t.expand(r.named)
		if r.grant = t.grant(r.converts); r.grant != nil && len(r.named) == 1 {
			if r.inOrder() || r.decided == Cancelled { // of others the outcome alone is left to tell
				r.grant.own().convert = r
			}
			claims = r.grant.raised(r.named[0])
		} else if r.converts != 0 && r.inOrder() {
			return l.missing("grant", r.converts)
		}
		if r.inOrder() {
			if len(claims) == 0 {
				return fmt.Errorf("%w: waiter %s waits for nothing", ErrCorrupt, r.arrival)
			}
			r.owner = s.owner(r.ownerKey)
			r.setPlaces(claims, r.space.findAll(claims))
			if behind[r.space] == nil {
				behind[r.space] = map[Index]*request{}
			}
			behind[r.space][r.ahead] = r
		}
		t.attachWait(r)
		t.es.add(r)
	}
	for _, sp := range t.spacesByName() {
		var at *request
		for place := (Index{}); len(behind[sp]) > 0; place = at.arrival {
			r := behind[sp][place]
			if r == nil {
				return l.missing("the waiter behind", place)
			}
			delete(behind[sp], place)
			t.insertAfter(r, at)
			at = r
		}
	}
	return nil
}

// buildAnswers goes session by session, since the answers of one, and their grants, mostly lie together.
func (l *loader) buildAnswers(buried map[GrantID]*grant) error {
	t := l.t
	for _, id := range slices.Sorted(maps.Keys(l.answers)) {
		s, kept := t.sessions[id], l.answers[id]
		if s == nil {
			return l.missing("session", id)
		}
		slices.SortFunc(kept, func(a, b answerRef) int {
			return cmp.Compare(t.es.answers.at(a).completed, t.es.answers.at(b).completed)
		})
		for _, n := range kept {
			a := t.es.answers.at(n)
			a.session = s
			t.attachAnswer(s, a)
			if !a.tellsOfGrant() {
				continue
			}
			if g := t.grant(a.grantID); g != nil {
				t.refer(a, g)
			} else if g := buried[a.grantID]; g != nil {
				t.refer(a, g)
			}
		}
	}
	return nil
}

func (l *loader) buildNonces() {
	slices.SortFunc(l.nonces, func(a, b *nonce) int { // those of sessions are in no order
		return cmp.Or(cmp.Compare(a.cancelled, b.cancelled), cmp.Compare(a.digest, b.digest))
	})
	for _, n := range l.nonces {
		l.t.nonces[n.nonceKey] = n
		l.t.es.add(n)
		if n.session == 0 {
			l.t.fading.push(n)
		}
	}
}

func (l *loader) buildBacklog() error {
	t := l.t
	waits := map[Index]*request{}
	for _, r := range l.requests {
		waits[r.arrival] = r
	}
	sort.Slice(l.backlog, func(i, j int) bool { return l.backlog[i].seq < l.backlog[j].seq })
	for _, it := range l.backlog {
		it.s, it.r, it.h = t.sessions[it.session], waits[it.wait], t.tombstones[it.grant]
		switch {
		case it.kind == endSession && it.s == nil && it.announced:
			it.s = &session{}
		case it.kind == endSession && it.s == nil:
			return l.missing("session", it.session)
		case it.kind == endSession:
			it.s.item = it
		case it.kind == owedGrants && !it.done:
			t.space(it.namespace).owed = it
		case it.kind == endWait && it.r == nil:
			it.r = &request{entityNode: entityNode{gone: true}}
		case it.kind == endTombstone && it.h == nil:
			it.h = &tombstone{entityNode: entityNode{gone: true}}
		}
		t.backlog.items = append(t.backlog.items, it)
		t.es.add(it)
	}
	return nil
}
