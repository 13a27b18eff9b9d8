package locktable

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Release requests (HF-28.9, HF-28.10).
//
// A grant that asked to hear of contention is a "listener" until it has a notice. Listeners are indexed by
// lock and mode, so a new waiter does not scan the other holders. Changes only mark the index keys that they
// affect, and notifyListeners examines those keys once, at the end of the batch.

var contentionNotice = &lockcmd.ReleaseNotice{}

func noticeBytes(n *lockcmd.ReleaseNotice) int64 {
	if n == nil {
		return 0
	}
	return int64(len(n.Reason) + len(n.Principal))
}

// requestRelease records an operator's request. An earlier deadline stays in effect.
func (t *Table) requestRelease(c *lockcmd.RequestRelease) {
	g := t.grantToRevoke(c, c.Session)
	if g == nil {
		return
	}
	if s := g.session(); t.actsOnItself(c, s) && !t.checkQuotas(&s.tenant, lockcmd.Usage{Bytes: grantSize + int64(len(c.Reason))}) {
		return
	}
	notice := &lockcmd.ReleaseNotice{ByOperator: true, Reason: strings.Clone(c.Reason)}
	if c.RevokeAfter > 0 {
		notice.Deadline, notice.Principal = t.globals.time+c.RevokeAfter, strings.Clone(c.Principal)
	}
	if g.notice != nil && lockcmd.EarlierDeadline(notice.Deadline, g.notice.Deadline) == g.notice.Deadline {
		notice.Deadline, notice.Principal = g.notice.Deadline, g.notice.Principal
	}
	if t.isV0() {
		notice.Principal = ""
	}
	if g.notice == nil || *g.notice != *notice {
		t.setNotice(g, notice)
	}
	t.succeed()
	t.result.Grant = t.grantInfo(g)
	t.setResultSession(g.session())
}

// finalDeadline returns when the grant ends regardless of renewals, or 0. Its maximum hold time and the
// deadline of its release request share a timer.
func (g *grant) finalDeadline() lockcmd.Millis {
	return lockcmd.EarlierDeadline(g.maxHoldEnd(), g.due())
}

func (t *Table) setNotice(g *grant, notice *lockcmd.ReleaseNotice) {
	t.unindexGrant(g)
	t.store.touch(g.header())
	s := g.session()
	s.tenant.chargeBytes(noticeBytes(notice) - noticeBytes(g.notice))
	g.mutableExtras().notice = notice
	t.indexGrant(g)
	t.setTimers(g)
	info := t.grantInfo(g)
	t.emit(lockcmd.Event{
		Kind: lockcmd.EventReleaseRequested, Namespace: s.namespace, Principal: s.principal, Session: s.id, Owner: g.owner.key,
		Claims: info.Claims, Grant: info, Detail: notice.Reason, SessionMetadata: s.metadata, Metadata: g.Metadata,
	})
}

// listenerKey identifies the listeners that hold a lock in one mode. The mode None stands for permits.
type listenerKey struct {
	lock lockRef
	mode lockcmd.Mode
}

type listenersByID = sortedMap[*grant]

// listenerIndex is derived state.
type listenerIndex struct {
	grants  map[listenerKey]*listenersByID
	changed map[listenerKey]bool // keys with a new listener or waiter in this batch
}

func (g *grant) isListener() bool { return g.NotifyContention && g.notice == nil }

// listenerKeys yields the keys under which a listener is indexed.
func (g *grant) listenerKeys(yield func(listenerKey) bool) {
	for h := range g.eachHold() {
		l := g.table().lockOf(h)
		if !yield(listenerKey{l.self, h.mode}) || l.claimOf(g, h.mode).TakesPermits() && !yield(listenerKey{l.self, lockcmd.None}) {
			return
		}
	}
}

// addListener indexes a grant if it is a listener. Call it after the grant's holds have changed.
func (t *Table) addListener(g *grant) {
	if !g.isListener() {
		return
	}
	x := &t.listeners
	for key := range g.listenerKeys {
		if x.grants[key] == nil {
			x.grants[key] = new(listenersByID)
		}
		t.meter.add(2 * holdSteps)
		mapOf(x.grants[key]).Set(g.id, g)
		x.changed[key] = true
	}
}

// removeListener undoes addListener. Call it before the grant's holds change.
func (t *Table) removeListener(g *grant) {
	if !g.isListener() {
		return
	}
	x := &t.listeners
	for key := range g.listenerKeys {
		t.meter.add(entrySteps)
		mapOf(x.grants[key]).Delete(g.id)
		if mapOf(x.grants[key]).Len() == 0 {
			delete(x.grants, key)
			delete(x.changed, key)
		}
	}
}

// noteWaiter marks the listeners and jobs for which a request may have started to wait.
func (t *Table) noteWaiter(r *request) {
	r.ns.markChanged(false)
	switch x := &t.listeners; {
	case len(x.grants) == 0:
	case r.isDeferred():
		for _, n := range r.session.job(r.Declaration).needs {
			if l := r.ns.find(n.Name); l != nil {
				x.markChanged(l)
			}
		}
	default:
		for i := range r.entries {
			x.markChanged(r.entries[i].lock)
		}
	}
}

func (x *listenerIndex) markChanged(l *lock) {
	l.ns.t.meter.add(holdSteps)
	for m := range lockcmd.ModeCount {
		if key := (listenerKey{l.self, m}); x.grants[key] != nil {
			x.changed[key] = true
		}
	}
}

// notifyListeners gives a notice to every listener that blocks a waiter, in grant ID order (HF-28.9). The
// keys for which it has no steps left continue from the backlog.
func (t *Table) notifyListeners() {
	x := &t.listeners
	if len(x.changed) == 0 {
		return
	}
	var keys []listenerKey
	for key := range x.changed {
		if l := t.locks.At(key.lock); l.queued > 0 || len(l.ns.declarations.deferred) > 0 {
			keys = append(keys, key)
		}
	}
	x.changed = map[listenerKey]bool{}
	t.meter.add(holdSteps * len(keys))
	slices.SortFunc(keys, func(a, b listenerKey) int {
		la, lb := t.locks.At(a.lock), t.locks.At(b.lock)
		return cmp.Or(strings.Compare(la.ns.name, lb.ns.name), strings.Compare(la.name, lb.name), cmp.Compare(a.mode, b.mode))
	})
	contended := map[lockcmd.GrantID]*grant{}
	for _, key := range keys {
		l := t.locks.At(key.lock)
		if t.restartScan(resumeKey{itemNotify, l.ns.name, l.name, key.mode}) {
			continue
		}
		if next, done := t.findContended(l, key.mode, 0, contended); !done {
			t.resumeLater(l.ns, &backlogItem{kind: itemNotify, name: l.name, mode: key.mode, grant: next})
		}
	}
	t.notify(contended)
}

// resumeNotices continues notifyListeners for one key. l is nil if the lock no longer exists.
func (t *Table) resumeNotices(l *lock, mode lockcmd.Mode, from lockcmd.GrantID) (next lockcmd.GrantID, done bool) {
	if l == nil {
		return 0, true
	}
	contended := map[lockcmd.GrantID]*grant{}
	next, done = t.findContended(l, mode, from, contended)
	t.notify(contended)
	return next, done
}

func (t *Table) notify(contended map[lockcmd.GrantID]*grant) {
	for _, id := range slices.Sorted(maps.Keys(contended)) {
		t.setNotice(contended[id], contentionNotice)
	}
}

// findContended adds the listeners of one key that block a waiter, starting at a grant ID. If it runs out
// of steps, it returns the ID of the next listener.
func (t *Table) findContended(l *lock, mode lockcmd.Mode, from lockcmd.GrantID, contended map[lockcmd.GrantID]*grant) (next lockcmd.GrantID, done bool) {
	listeners := t.listeners.grants[listenerKey{l.self, mode}]
	if listeners == nil {
		return 0, true
	}
	if !t.hasBacklogSteps() {
		return from, false
	}
	var waiters []*request
	var competitors []*job
	t.backlogWork(func() { waiters, competitors = l.sampleWaiters(mode), l.deferredCompetitors(mode) })
	if waiters == nil && competitors == nil {
		return 0, true
	}
	done = true
	examined := false // every call makes progress
	mapOf(listeners).Ascend(from, func(id lockcmd.GrantID, g *grant) bool {
		if examined && !t.hasBacklogSteps() {
			next, done = id, false
			return false
		}
		examined = true
		t.backlogWork(func() {
			t.meter.add(lookupSteps)
			if contended[id] != nil || g.isEnding() || !l.hasWaiterFor(mode, g, waiters) && !g.defersAny(competitors) {
				return
			}
			contended[id] = g
			t.meter.add(2 * entitySteps) // pays for the notice in advance, so that it is within the allowance
			for range g.eachHold() {
				t.meter.add(holdSteps)
			}
		})
		return true
	})
	return next, done
}

// findWaiter returns a matching request that conflicts with the held mode, or nil.
func (l *lock) findWaiter(held lockcmd.Mode, matches func(*request) bool) *request {
	for m, qe := range l.firstOf {
		for ; qe != nil && !held.Compatible(lockcmd.Mode(m)); qe = qe.nextInMode {
			l.ns.t.meter.visit(1)
			if matches(qe.request) {
				return qe.request
			}
		}
	}
	return nil
}

// sampleWaiters returns the first waiter for permits if held is None. Otherwise, it returns a conflicting
// waiter for each of up to two owners, which spares most listeners a scan of their owner's waiters.
func (l *lock) sampleWaiters(held lockcmd.Mode) (sample []*request) {
	if held == lockcmd.None && l.hasPermitWaiters() {
		return []*request{l.semaphore.first().request}
	}
	l.findWaiter(held, func(r *request) bool {
		if sample == nil || sample[0].owner != r.owner {
			sample = append(sample, r)
		}
		return len(sample) == 2
	})
	return sample
}

// hasWaiterFor reports whether a request waits for g's hold in the given mode.
func (l *lock) hasWaiterFor(held lockcmd.Mode, g *grant, sample []*request) bool {
	waits := func(r *request) bool { return held == lockcmd.None || !r.ignores(g) }
	if slices.ContainsFunc(sample, waits) {
		return true
	}
	isParent := slices.ContainsFunc(sample, func(r *request) bool { return r.owner != g.owner })
	return isParent && l.findWaiter(held, waits) != nil
}

// deferredCompetitors returns up to two jobs that wait for admission and have declared a claim that competes with
// the held mode.
func (l *lock) deferredCompetitors(held lockcmd.Mode) (competitors []*job) {
	ds := &l.ns.declarations
	res := ds.resources[l.name]
	for i := 0; res != nil && i < len(ds.deferred) && len(competitors) < 2; i++ {
		d := ds.deferred[i]
		l.ns.t.meter.visit(lookupSteps)
		n := res.needs[d.job]
		if n == nil || d.suspension == frozenDeferredV0 || slices.Contains(competitors, d.job) {
			continue
		}
		if !held.Compatible(n.Mode) || held == lockcmd.None && n.TakesPermits() {
			competitors = append(competitors, d.job)
		}
	}
	return competitors
}

// defersAny reports whether the grant is allocated to a job other than one of the competitors.
func (g *grant) defersAny(competitors []*job) bool {
	return g.Declaration != nil && slices.ContainsFunc(competitors, func(j *job) bool { return j != g.session().job(g.Declaration) })
}

// maxReleaseRequestHolds ends a page of release requests. It is small because every Events stream keeps a
// page in memory for as long as its client does not read.
const maxReleaseRequestHolds = 256

// ReleaseRequests returns a page of a session's live grants that have a release request and an ID greater
// than after, in ID order. The page is empty if there are no more.
func (t *Table) ReleaseRequests(id lockcmd.SessionID, after lockcmd.GrantID) (grants []lockcmd.GrantInfo) {
	s := t.sessions[id]
	if s == nil {
		return nil
	}
	next := s.grants.First
	if g := t.liveGrant(s, after); g != nil {
		next = g.links.Next
	}
	for holds := 0; next != 0 && holds < maxReleaseRequestHolds; {
		g := t.store.grants.At(next)
		next = g.links.Next
		if g.id <= after || g.notice == nil || g.isEnding() {
			continue
		}
		grants = append(grants, g.info(g.namedClaims(nil)))
		for range g.eachHold() {
			holds++
		}
	}
	return grants
}

func (e *encoder) releaseNotice(n *lockcmd.ReleaseNotice) {
	if e.extension(extReleaseNotice, n != nil) {
		e.Bool(n.ByOperator)
		e.Bool(n.ForMove)
		e.Text(n.Reason)
		e.Int(n.Deadline)
		e.Text(n.Principal)
	}
}

func (d *decoder) releaseNotice() *lockcmd.ReleaseNotice {
	if !d.extension(extReleaseNotice) {
		return nil
	}
	if d.v0 {
		return &lockcmd.ReleaseNotice{ByOperator: d.Bool(), Reason: d.Text(), Deadline: d.Int()}
	}
	return &lockcmd.ReleaseNotice{ByOperator: d.Bool(), ForMove: d.Bool(), Reason: d.Text(), Deadline: d.Int(), Principal: d.Text()}
}
