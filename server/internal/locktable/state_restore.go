package locktable

import (
	"cmp"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"sort"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/codec"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/slab"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Restore builds a table from the output of a Snapshot. Its errors wrap lockcmd.ErrCorrupt or
// lockcmd.ErrUnsupportedVersion. It checks only the structure, so the caller should also compare the
// table's Hash with that of the snapshot.
func Restore(from io.Reader) (*Table, error) { return RestoreWithTuning(lockcmd.DefaultTuning, from) }

// RestoreWithTuning is like Restore with custom tuning. It is intended for tests.
func RestoreWithTuning(tuning lockcmd.Tuning, from io.Reader) (*Table, error) {
	return restore(tuning, from, false)
}

// RestoreStored is like RestoreWithTuning, and also recognizes a snapshot of semantics version 0.
func RestoreStored(tuning lockcmd.Tuning, from io.Reader) (*Table, error) {
	return restore(tuning, from, true)
}

func restore(tuning lockcmd.Tuning, from io.Reader, mayBeV0 bool) (*Table, error) {
	l := loader{t: newTable(tuning), mayBeV0: mayBeV0, dedup: map[lockcmd.SessionID][]dedupRef{}, sessionOf: map[*request]lockcmd.SessionID{}}
	l.t.restoring = true
	for record, err := range codec.ReadRecords(from) {
		if err != nil {
			return nil, fmt.Errorf("%w: %w", lockcmd.ErrCorrupt, err)
		}
		if err := l.load(record); err != nil {
			return nil, err
		}
	}
	l.mayBeV0 = false
	for _, record := range l.beforeGlobals {
		if err := l.load(record); err != nil {
			return nil, err
		}
	}
	if err := l.build(); err != nil {
		return nil, err
	}
	return l.t, nil
}

// loader restores a table in two phases. load collects the records in any order, and build links
// them.
type loader struct {
	t          *Table
	hasGlobals bool
	sessions   []*session
	dedup      map[lockcmd.SessionID][]dedupRef
	grants     slab.Slab[uint32, string] // raw records, decoded later in ID order
	requests   []*request
	tombstones []*tombstone
	nonces     []*nonce
	backlog    []*backlogItem
	reports    []*deadlockReport
	sessionOf  map[*request]lockcmd.SessionID

	mayBeV0       bool     // until the globals have told
	beforeGlobals []string // records whose encoding depends on that
}

func (l *loader) load(record string) error {
	if l.mayBeV0 && differsInV0(recordKind(record[0])) {
		l.beforeGlobals = append(l.beforeGlobals, record)
		return nil
	}
	d := l.newDecoder(record)
	//exhaustive:enforce
	switch recordKind(record[0]) {
	case recordGlobals:
		l.hasGlobals = true
		l.t.globals.decode(d)
		l.detectV0(d)
		if version := l.t.globals.version; version > lockcmd.MaxSemanticsVersion {
			return fmt.Errorf("%w: semantics version %d, but this build supports up to %d",
				lockcmd.ErrUnsupportedVersion, version, lockcmd.MaxSemanticsVersion)
		}
		l.t.store.add(&l.t.globals)
		l.t.publishSharding()
	case recordSession:
		s := &session{}
		s.decode(d)
		l.sessions = append(l.sessions, s)
	case recordDedup:
		entry := l.t.store.newDedupEntry()
		sessionID := entry.decode(d)
		l.dedup[sessionID] = append(l.dedup[sessionID], dedupRef(entry.slot))
		l.t.store.restore(entry.header(), record)
	case recordGrant:
		_, slot := l.grants.Alloc()
		*slot = record
		return nil
	case recordRequest:
		r := &request{}
		l.sessionOf[r] = r.decode(d)
		l.requests = append(l.requests, r)
	case recordTombstone:
		ts := &tombstone{}
		ts.decode(d)
		l.tombstones = append(l.tombstones, ts)
	case recordNonce:
		n := &nonce{}
		n.decode(d)
		l.nonces = append(l.nonces, n)
	case recordBacklog:
		item := &backlogItem{}
		item.decode(d)
		l.backlog = append(l.backlog, item)
	case recordReport:
		r := &deadlockReport{}
		r.decode(d)
		l.reports = append(l.reports, r)
	case recordPolicy:
		return l.loadPolicy(record)
	case recordFreeze:
		l.t.addFreeze(d.frozenPrefix())
	case recordPlacement:
		l.t.addPlacement(d.placement())
	case recordDirectory:
		l.t.catalog.PutRecord(d.directoryRecord())
	case recordToken:
		token := &storedToken{}
		token.decode(d)
		l.t.catalogStore.tokens[token.ID] = token
	case firstUnknownRecord:
		fallthrough
	default:
		return fmt.Errorf("%w: unknown record kind %d", lockcmd.ErrUnsupportedVersion, record[0])
	}
	return d.end(record)
}

// grantsByID yields the grant records in ID order. It frees the records as it goes, so that a
// table that nearly fills memory can still be restored.
func (l *loader) grantsByID() iter.Seq[string] {
	byID := make([]keyed[uint32], l.grants.Len())
	for i := range byID {
		n := uint32(i + 1)
		d := newDecoder((*l.grants.At(n))[1:])
		byID[i] = keyed[uint32]{uint64(d.Int()), n}
	}
	sortByKey(byID)
	return func(yield func(string) bool) {
		for _, k := range byID {
			record := *l.grants.At(k.value)
			l.grants.Free(k.value)
			if !yield(record) {
				return
			}
		}
	}
}

// build links the entities in their original order and rebuilds the derived state. It returns
// lockcmd.ErrCorrupt for a dangling reference.
func (l *loader) build() error {
	if !l.hasGlobals {
		return fmt.Errorf("%w: globals record is missing", lockcmd.ErrCorrupt)
	}
	t := l.t
	sort.Slice(l.sessions, func(i, j int) bool { return l.sessions[i].id < l.sessions[j].id })
	for _, s := range l.sessions {
		t.attachSession(s)
		t.store.add(s)
		if s.alive() {
			t.deadlines.set(&s.timer, s.deadline)
		}
	}
	ended := append([]*session(nil), l.sessions...)
	sort.SliceStable(ended, func(i, j int) bool { return ended[i].endedSeq < ended[j].endedSeq })
	for _, s := range ended {
		if !s.alive() {
			t.endedSessions.push(s)
		}
	}
	endedGrants, err := l.buildGrants()
	if err != nil {
		return err
	}
	if err := l.buildRequests(); err != nil {
		return err
	}
	for _, ts := range l.tombstones {
		t.attachTombstone(ts)
		t.store.add(ts)
	}
	t.buildNameIndexes() // all locks exist now
	if err := l.buildDedup(endedGrants); err != nil {
		return err
	}
	for _, s := range t.endedSessions.all() {
		if !s.implicit && s.dedup.Len > 0 {
			t.purgeQueue.push(s)
		}
	}
	l.buildNonces()
	l.buildTokens()
	sort.Slice(l.reports, func(i, j int) bool { return l.reports[i].seq < l.reports[j].seq })
	for _, r := range l.reports {
		t.reports.push(r)
		t.reportBytes += r.bytes()
		t.store.add(r)
	}
	if err := l.buildBacklog(); err != nil {
		return err
	}
	for _, ns := range t.namespaces { // leave the caches as they are at the end of a batch
		ns.resetWakeups()
		ns.declarations.changed, ns.declarations.due = false, false
	}
	t.admissionDue, t.listeners.changed, t.backlog.changed = nil, map[listenerKey]bool{}, map[string]bool{}
	t.store.flushDirty(0)
	t.claimBuf = nil // it borrows from the snapshot's buffers
	return nil
}

// buildNameIndexes bulk-loads the name index of every namespace.
func (t *Table) buildNameIndexes() {
	t.restoring = false
	all := make([]keyed[lockRef], t.locks.Len())
	for i := range all {
		n := lockRef(i + 1) // references are dense because no lock was freed
		all[i] = keyed[lockRef]{t.locks.At(n).ns.id, n}
	}
	for group := range groupByKey(all) {
		t.locks.At(group[0].value).ns.names.bulkLoad(group)
	}
}

func (l *loader) missing(what string, id any) error {
	return fmt.Errorf("%w: %s %v is missing", lockcmd.ErrCorrupt, what, id)
}

// buildGrants restores all grants. It returns the ended ones, which only deduplication entries
// refer to.
func (l *loader) buildGrants() (endedGrants map[lockcmd.GrantID]*grant, err error) {
	t := l.t
	endedGrants = map[lockcmd.GrantID]*grant{}
	t.grantIndex.Reserve(l.grants.Len())
	t.lockIndex.Reserve(l.grants.Len()) // roughly one lock per grant
	var g loadedGrant
	for record := range l.grantsByID() {
		if err := l.decodeGrant(&g, record); err != nil {
			return nil, err
		}
		l.linkGrant(&g, endedGrants)
	}
	return endedGrants, nil
}

// decodeGrant allocates the grant for a record and resolves its session.
func (l *loader) decodeGrant(g *loadedGrant, record string) error {
	d := l.newDecoder(record)
	g.grant = l.t.store.newGrant()
	sessionID := g.decode(d)
	if err := d.end(record); err != nil {
		return err
	}
	l.t.store.restore(g.header(), record)
	s := l.t.session(sessionID)
	if s == nil {
		return l.missing("session", sessionID)
	}
	g.holder, g.grantExtras = s, &noExtras
	if !g.extras.isDefault() {
		*g.mutableExtras() = g.extras
	}
	return nil
}

// linkGrant attaches a grant to its owner and locks, or adds it to endedGrants.
func (l *loader) linkGrant(g *loadedGrant, endedGrants map[lockcmd.GrantID]*grant) {
	t, s := l.t, g.holder
	if g.ended != lockcmd.NotEnded {
		g.owner = s.newOwner(g.ownerKey)
		endedGrants[g.id] = g.grant
		s.tenant.chargeBytes(g.bytes())
		return
	}
	g.owner = s.ensureOwner(g.ownerKey)
	claims := t.expandClaims(g.named)
	t.attachGrant(g.grant, g.named, claims, s.ns.findAll(claims))
	if g.ending != lockcmd.NotEnded {
		for h := range g.eachHold() {
			t.setHold(h, h.mode, true)
		}
	}
}

// buildRequests attaches the requests and rebuilds each wait order from their predecessor fields.
func (l *loader) buildRequests() error {
	t := l.t
	sort.Slice(l.requests, func(i, j int) bool { return l.requests[i].arrival.Before(l.requests[j].arrival) })
	behind := map[*namespace]map[lockcmd.Index]*request{}
	for _, r := range l.requests {
		s := t.sessions[l.sessionOf[r]]
		if s == nil {
			return l.missing("session", l.sessionOf[r])
		}
		r.session, r.ns = s, s.ns
		claims := t.expandClaims(r.named)
		r.grant = t.grant(r.converts)
		if r.grant != nil && len(r.named) == 1 {
			// A cancelled conversion is finished together with its grant. Conversions that were aborted for
			// other reasons do not need pendingConvert.
			if r.isQueued() || r.abortOutcome == lockcmd.Cancelled {
				r.grant.mutableExtras().pendingConvert = r
			}
			claims = r.grant.upgradeClaims(r.named[0])
		} else if r.converts != 0 && r.isQueued() {
			return l.missing("grant", r.converts)
		}
		if r.isQueued() {
			if len(claims) == 0 {
				return fmt.Errorf("%w: waiter %s has no claims", lockcmd.ErrCorrupt, r.arrival)
			}
			r.owner = s.ensureOwner(r.ownerKey)
			r.initEntries(claims, r.ns.findAll(claims))
			if behind[r.ns] == nil {
				behind[r.ns] = map[lockcmd.Index]*request{}
			}
			behind[r.ns][r.predecessor] = r
		}
		t.attachWait(r)
		t.store.add(r)
	}
	for _, ns := range t.namespacesByName() {
		var at *request
		for pos := (lockcmd.Index{}); len(behind[ns]) > 0; pos = at.arrival {
			r := behind[ns][pos]
			if r == nil {
				return l.missing("successor of waiter", pos)
			}
			delete(behind[ns], pos)
			t.insertAfter(r, at)
			if r.reviewNext {
				ns.review = r
			}
			at = r
		}
	}
	return nil
}

// buildDedup attaches the deduplication entries. It works session by session for memory locality.
func (l *loader) buildDedup(endedGrants map[lockcmd.GrantID]*grant) error {
	t := l.t
	for _, id := range slices.Sorted(maps.Keys(l.dedup)) {
		s, entries := t.sessions[id], l.dedup[id]
		if s == nil {
			return l.missing("session", id)
		}
		slices.SortFunc(entries, func(entry, other dedupRef) int {
			return cmp.Compare(t.store.dedup.At(entry).seq, t.store.dedup.At(other).seq)
		})
		for _, n := range entries {
			entry := t.store.dedup.At(n)
			entry.session = s
			t.attachDedupEntry(s, entry)
			if !entry.tracksGrant() {
				continue
			}
			if g := t.grant(entry.grantID); g != nil {
				t.retainGrant(entry, g)
			} else if g := endedGrants[entry.grantID]; g != nil {
				t.retainGrant(entry, g)
			}
		}
	}
	return nil
}

func (l *loader) buildNonces() {
	// Sort the cancelled nonces by log position. The order of the other nonces does not matter.
	slices.SortFunc(l.nonces, func(a, b *nonce) int {
		return cmp.Or(cmp.Compare(a.cancelIndex, b.cancelIndex), cmp.Compare(a.digest, b.digest))
	})
	for _, n := range l.nonces {
		l.t.nonces[n.nonceKey] = n
		l.t.store.add(n)
		if n.session == 0 {
			l.t.cancelledNonces.push(n)
			l.t.chargeByName(n.namespace, n.principal, l.t.nonceBytes(n))
		}
	}
}

func (l *loader) buildBacklog() error {
	t := l.t
	waits := map[lockcmd.Index]*request{}
	for _, r := range l.requests {
		waits[r.arrival] = r
	}
	sort.Slice(l.backlog, func(i, j int) bool { return l.backlog[i].seq < l.backlog[j].seq })
	for _, item := range l.backlog {
		item.session, item.request, item.tombstone = t.sessions[item.sessionID], waits[item.arrival], t.tombstones[item.grant]
		if t.isV0() {
			item.namespace = t.namespaceOfV0(item)
		}
		switch {
		case item.kind == itemEndSession && item.session == nil && item.announced:
			item.session = &session{}
		case item.kind == itemEndSession && item.session == nil:
			return l.missing("session", item.sessionID)
		case item.kind == itemEndSession:
			item.session.endItem = item
		case item.kind == itemPendingGrants && !item.done:
			t.ensureNamespace(item.namespace).pendingGrants = item
		case (item.kind == itemAdmit || item.kind == itemNotify) && !item.done:
			t.backlog.resumable[item.resumeKey()] = item
		case item.kind == itemEndWait && item.request == nil:
			item.request = &request{entityHeader: entityHeader{dropped: true}}
		case item.kind == itemEndTombstone && item.tombstone == nil:
			item.tombstone = &tombstone{entityHeader: entityHeader{dropped: true}}
		}
		t.attachItem(item)
	}
	return nil
}
