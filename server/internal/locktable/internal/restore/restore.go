// Package restore rebuilds a state from the records of a snapshot.
package restore

import (
	"cmp"
	"fmt"
	"io"
	"iter"
	"maps"
	"slices"
	"sort"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/catalog"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/codec"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/encoding"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/slab"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Read decodes a snapshot and rebuilds the derived state. If mayBeV0 is true, it recognizes a snapshot of semantics version 0.
func Read(tuning lockcmd.Tuning, from io.Reader, mayBeV0 bool) (*state.State, error) {
	l := loader{st: state.New(tuning), mayBeV0: mayBeV0, dedup: map[lockcmd.SessionID][]state.DedupRef{}, sessionOf: map[*state.Request]lockcmd.SessionID{}}
	l.st.Restoring = true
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
	return l.st, nil
}

// loader restores a table in two phases. load collects the records in any order, and build links
// them.
type loader struct {
	st         *state.State
	hasGlobals bool
	sessions   []*state.Session
	dedup      map[lockcmd.SessionID][]state.DedupRef
	grants     slab.Slab[uint32, string] // raw records, decoded later in ID order
	requests   []*state.Request
	tombstones []*state.Tombstone
	nonces     []*state.Nonce
	backlog    []*state.BacklogItem
	reports    []*state.DeadlockReport
	sessionOf  map[*state.Request]lockcmd.SessionID

	mayBeV0       bool     // until the globals have told
	beforeGlobals []string // records whose encoding depends on that
}

func (l *loader) load(record string) error {
	if l.mayBeV0 && differsInV0(encoding.RecordKind(record[0])) {
		l.beforeGlobals = append(l.beforeGlobals, record)
		return nil
	}
	d := l.newDecoder(record)
	//exhaustive:enforce
	switch encoding.RecordKind(record[0]) {
	case encoding.RecordGlobals:
		l.hasGlobals = true
		l.st.Globals.Decode(d)
		l.detectV0(d)
		if version := l.st.Globals.Version; version > lockcmd.MaxSemanticsVersion {
			return fmt.Errorf("%w: semantics version %d, but this build supports up to %d",
				lockcmd.ErrUnsupportedVersion, version, lockcmd.MaxSemanticsVersion)
		}
		l.st.Store.Add(&l.st.Globals)
		l.st.PublishSharding()
	case encoding.RecordSession:
		s := &state.Session{}
		s.Decode(d)
		l.sessions = append(l.sessions, s)
	case encoding.RecordDedup:
		entry := l.st.Store.NewDedupEntry()
		sessionID := entry.Decode(d)
		l.dedup[sessionID] = append(l.dedup[sessionID], state.DedupRef(entry.Slot))
		l.st.Store.Restore(entry.Header(), record)
	case encoding.RecordGrant:
		_, slot := l.grants.Alloc()
		*slot = record
		return nil
	case encoding.RecordRequest:
		r := &state.Request{}
		l.sessionOf[r] = r.Decode(d)
		l.requests = append(l.requests, r)
	case encoding.RecordTombstone:
		ts := &state.Tombstone{}
		ts.Decode(d)
		l.tombstones = append(l.tombstones, ts)
	case encoding.RecordNonce:
		n := &state.Nonce{}
		n.Decode(d)
		l.nonces = append(l.nonces, n)
	case encoding.RecordBacklog:
		item := &state.BacklogItem{}
		item.Decode(d)
		l.backlog = append(l.backlog, item)
	case encoding.RecordReport:
		r := &state.DeadlockReport{}
		r.Decode(d)
		l.reports = append(l.reports, r)
	case encoding.RecordPolicy:
		return l.loadPolicy(record)
	case encoding.RecordFreeze:
		l.st.AddFreeze(state.DecodeFreeze(d))
	case encoding.RecordPlacement:
		l.st.AddPlacement(state.DecodePlacement(d))
	case encoding.RecordDirectory:
		l.st.Catalog.PutRecord(d.DirectoryRecord())
	case encoding.RecordToken:
		token := &state.StoredToken{}
		token.Decode(d)
		l.st.CatalogStore.Tokens[token.ID] = token
	case encoding.FirstUnknownRecord:
		fallthrough
	default:
		return fmt.Errorf("%w: unknown record kind %d", lockcmd.ErrUnsupportedVersion, record[0])
	}
	return d.End(record)
}

// grantsByID yields the grant records in ID order. It frees the records as it goes, so that a
// table that nearly fills memory can still be restored.
func (l *loader) grantsByID() iter.Seq[string] {
	byID := make([]state.Keyed[uint32], l.grants.Len())
	for i := range byID {
		n := uint32(i + 1)
		d := encoding.NewDecoder((*l.grants.At(n))[1:])
		byID[i] = state.Keyed[uint32]{Key: uint64(d.Int()), Value: n}
	}
	state.SortByKey(byID)
	return func(yield func(string) bool) {
		for _, k := range byID {
			record := *l.grants.At(k.Value)
			l.grants.Free(k.Value)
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
	st := l.st
	sort.Slice(l.sessions, func(i, j int) bool { return l.sessions[i].ID < l.sessions[j].ID })
	for _, s := range l.sessions {
		st.AttachSession(s)
		st.Store.Add(s)
		if s.Alive() {
			st.Deadlines.Set(&s.Timer, s.Deadline)
		}
	}
	ended := append([]*state.Session(nil), l.sessions...)
	sort.SliceStable(ended, func(i, j int) bool { return ended[i].EndedSeq < ended[j].EndedSeq })
	for _, s := range ended {
		if !s.Alive() {
			st.EndedSessions.Push(s)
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
		st.AttachTombstone(ts)
		st.Store.Add(ts)
	}
	buildNameIndexes(st) // all locks exist now
	if err := l.buildDedup(endedGrants); err != nil {
		return err
	}
	for _, s := range st.EndedSessions.All() {
		if !s.Implicit && s.Dedup.Len > 0 {
			st.PurgeQueue.Push(s)
		}
	}
	l.buildNonces()
	l.buildTokens()
	sort.Slice(l.reports, func(i, j int) bool { return l.reports[i].Seq < l.reports[j].Seq })
	for _, r := range l.reports {
		st.Reports.Push(r)
		st.ReportBytes += r.Bytes()
		st.Store.Add(r)
	}
	if err := l.buildBacklog(); err != nil {
		return err
	}
	for _, ns := range st.Namespaces { // leave the caches as they are at the end of a batch
		ns.ResetWakeups()
		ns.Declarations.Changed, ns.Declarations.Due = false, false
	}
	st.AdmissionDue, st.Listeners.Changed, st.Backlog.Changed = nil, map[state.ListenerKey]bool{}, map[string]bool{}
	st.Store.FlushDirty(0)
	st.ClaimBuf = nil // it borrows from the snapshot's buffers
	return nil
}

// buildNameIndexes bulk-loads the name index of every namespace.
func buildNameIndexes(st *state.State) {
	st.Restoring = false
	all := make([]state.Keyed[state.LockRef], st.Locks.Len())
	for i := range all {
		n := state.LockRef(i + 1) // references are dense because no lock was freed
		all[i] = state.Keyed[state.LockRef]{Key: st.Locks.At(n).NS.ID, Value: n}
	}
	for group := range state.GroupByKey(all) {
		st.Locks.At(group[0].Value).NS.Names.BulkLoad(group)
	}
}

func (l *loader) missing(what string, id any) error {
	return fmt.Errorf("%w: %s %v is missing", lockcmd.ErrCorrupt, what, id)
}

// buildGrants restores all grants. It returns the ended ones, which only deduplication entries
// refer to.
func (l *loader) buildGrants() (endedGrants map[lockcmd.GrantID]*state.Grant, err error) {
	st := l.st
	endedGrants = map[lockcmd.GrantID]*state.Grant{}
	st.GrantIndex.Reserve(l.grants.Len())
	st.LockIndex.Reserve(l.grants.Len()) // roughly one lock per grant
	var g state.LoadedGrant
	for record := range l.grantsByID() {
		if err := l.decodeGrant(&g, record); err != nil {
			return nil, err
		}
		l.linkGrant(&g, endedGrants)
	}
	return endedGrants, nil
}

// decodeGrant allocates the grant for a record and resolves its session.
func (l *loader) decodeGrant(g *state.LoadedGrant, record string) error {
	d := l.newDecoder(record)
	g.Grant = l.st.Store.NewGrant()
	sessionID := g.Decode(d)
	if err := d.End(record); err != nil {
		return err
	}
	l.st.Store.Restore(g.Header(), record)
	s := l.st.Session(sessionID)
	if s == nil {
		return l.missing("session", sessionID)
	}
	g.Holder, g.GrantExtras = s, &state.NoExtras
	if !g.Extras.IsDefault() {
		*g.MutableExtras() = g.Extras
	}
	return nil
}

// linkGrant attaches a grant to its owner and locks, or adds it to endedGrants.
func (l *loader) linkGrant(g *state.LoadedGrant, endedGrants map[lockcmd.GrantID]*state.Grant) {
	st, s := l.st, g.Holder
	if g.Ended != lockcmd.NotEnded {
		g.Owner = s.NewOwner(g.OwnerKey)
		endedGrants[g.ID] = g.Grant
		s.Tenant.ChargeBytes(g.Bytes())
		return
	}
	g.Owner = s.EnsureOwner(g.OwnerKey)
	claims := st.ExpandClaims(g.Named)
	st.AttachGrant(g.Grant, g.Named, claims, s.NS.FindAll(claims))
	if g.Ending != lockcmd.NotEnded {
		for h := range g.EachHold() {
			st.SetHold(h, h.Mode, true)
		}
	}
}

// buildRequests attaches the requests and rebuilds each wait order from their predecessor fields.
func (l *loader) buildRequests() error {
	st := l.st
	sort.Slice(l.requests, func(i, j int) bool { return l.requests[i].Arrival.Before(l.requests[j].Arrival) })
	behind := map[*state.Namespace]map[lockcmd.Index]*state.Request{}
	for _, r := range l.requests {
		s := st.Sessions[l.sessionOf[r]]
		if s == nil {
			return l.missing("session", l.sessionOf[r])
		}
		r.Session, r.NS = s, s.NS
		claims := st.ExpandClaims(r.Named)
		r.Grant = st.Grant(r.Converts)
		if r.Grant != nil && len(r.Named) == 1 {
			// A cancelled conversion is finished together with its grant. Conversions that were aborted for
			// other reasons do not need PendingConvert.
			if r.IsQueued() || r.AbortOutcome == lockcmd.Cancelled {
				r.Grant.MutableExtras().PendingConvert = r
			}
			claims = r.Grant.UpgradeClaims(r.Named[0])
		} else if r.Converts != 0 && r.IsQueued() {
			return l.missing("grant", r.Converts)
		}
		if r.IsQueued() {
			if len(claims) == 0 {
				return fmt.Errorf("%w: waiter %s has no claims", lockcmd.ErrCorrupt, r.Arrival)
			}
			r.Owner = s.EnsureOwner(r.OwnerKey)
			r.InitEntries(claims, r.NS.FindAll(claims))
			if behind[r.NS] == nil {
				behind[r.NS] = map[lockcmd.Index]*state.Request{}
			}
			behind[r.NS][r.Predecessor] = r
		}
		st.AttachWait(r)
		st.Store.Add(r)
	}
	for _, ns := range st.NamespacesByName() {
		var at *state.Request
		for pos := (lockcmd.Index{}); len(behind[ns]) > 0; pos = at.Arrival {
			r := behind[ns][pos]
			if r == nil {
				return l.missing("successor of waiter", pos)
			}
			delete(behind[ns], pos)
			st.InsertAfter(r, at)
			if r.ReviewNext {
				ns.Review = r
			}
			at = r
		}
	}
	return nil
}

// buildDedup attaches the deduplication entries. It works session by session for memory locality.
func (l *loader) buildDedup(endedGrants map[lockcmd.GrantID]*state.Grant) error {
	st := l.st
	for _, id := range slices.Sorted(maps.Keys(l.dedup)) {
		s, entries := st.Sessions[id], l.dedup[id]
		if s == nil {
			return l.missing("session", id)
		}
		slices.SortFunc(entries, func(entry, other state.DedupRef) int {
			return cmp.Compare(st.Store.Dedup.At(entry).Seq, st.Store.Dedup.At(other).Seq)
		})
		for _, n := range entries {
			entry := st.Store.Dedup.At(n)
			entry.Session = s
			st.AttachDedupEntry(s, entry)
			if !entry.TracksGrant() {
				continue
			}
			if g := st.Grant(entry.GrantID); g != nil {
				st.RetainGrant(entry, g)
			} else if g := endedGrants[entry.GrantID]; g != nil {
				st.RetainGrant(entry, g)
			}
		}
	}
	return nil
}

func (l *loader) buildNonces() {
	// Sort the cancelled nonces by log position. The order of the other nonces does not matter.
	slices.SortFunc(l.nonces, func(a, b *state.Nonce) int {
		return cmp.Or(cmp.Compare(a.CancelIndex, b.CancelIndex), cmp.Compare(a.Digest, b.Digest))
	})
	for _, n := range l.nonces {
		l.st.Nonces[n.NonceKey] = n
		l.st.Store.Add(n)
		if n.Session == 0 {
			l.st.CancelledNonces.Push(n)
			l.st.ChargeByName(n.Namespace, n.Principal, l.st.NonceBytes(n))
		}
	}
}

func (l *loader) buildBacklog() error {
	st := l.st
	waits := map[lockcmd.Index]*state.Request{}
	for _, r := range l.requests {
		waits[r.Arrival] = r
	}
	sort.Slice(l.backlog, func(i, j int) bool { return l.backlog[i].Seq < l.backlog[j].Seq })
	for _, item := range l.backlog {
		item.Session, item.Request, item.Tombstone = st.Sessions[item.SessionID], waits[item.Arrival], st.Tombstones[item.Grant]
		if st.IsV0() {
			item.Namespace = namespaceOfV0(st, item)
		}
		switch {
		case item.Kind == state.ItemEndSession && item.Session == nil && item.Announced:
			item.Session = &state.Session{}
		case item.Kind == state.ItemEndSession && item.Session == nil:
			return l.missing("session", item.SessionID)
		case item.Kind == state.ItemEndSession:
			item.Session.EndItem = item
		case item.Kind == state.ItemPendingGrants && !item.Done:
			st.EnsureNamespace(item.Namespace).PendingGrants = item
		case (item.Kind == state.ItemAdmit || item.Kind == state.ItemNotify) && !item.Done:
			st.Backlog.Resumable[item.ResumeKey()] = item
		case item.Kind == state.ItemEndWait && item.Request == nil:
			item.Request = &state.Request{EntityHeader: state.EntityHeader{Dropped: true}}
		case item.Kind == state.ItemEndTombstone && item.Tombstone == nil:
			item.Tombstone = &state.Tombstone{EntityHeader: state.EntityHeader{Dropped: true}}
		}
		st.AttachItem(item)
	}
	return nil
}

func (l *loader) buildTokens() {
	st := l.st
	var valid, revoked []*catalog.APIToken
	stored := st.CatalogStore.Tokens
	for _, id := range slices.Sorted(maps.Keys(stored)) {
		token := stored[id]
		st.Store.Add(token)
		if token.IsRevoked() {
			revoked = append(revoked, &token.APIToken)
		} else {
			valid = append(valid, &token.APIToken)
		}
	}
	slices.SortFunc(revoked, func(a, b *catalog.APIToken) int { return stored[a.ID].RevokedAt.Compare(stored[b.ID].RevokedAt) })
	st.Catalog.RestoreTokens(valid, revoked)
	st.PublishTokens()
}

func (l *loader) loadPolicy(record string) error {
	var stored state.StoredPolicy
	d := encoding.NewDecoder(record[1:])
	stored.Decode(d)
	if err := d.End(record); err != nil {
		return err
	}
	compiled, err := policy.Compile(stored.Document)
	if err != nil {
		return fmt.Errorf("%w: invalid policy: %w", lockcmd.ErrCorrupt, err)
	}
	l.st.InstallPolicy(compiled, &stored)
	return nil
}
