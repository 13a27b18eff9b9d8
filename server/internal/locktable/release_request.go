package locktable

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/admit"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// Release requests (HF-28.9, HF-28.10).
//
// A grant that asked to hear of contention, or is marked as cached, is a "listener" until it has a notice. Listeners
// are indexed by lock and mode, so a new waiter does not scan the other holders. Changes only mark the index keys that
// they affect, and notifyListeners examines those keys once, at the end of the batch.

var contentionNotice = &lockcmd.ReleaseNotice{}

// requestRelease records an operator's request. An earlier deadline stays in effect.
func (t *engine) requestRelease(c *lockcmd.RequestRelease) {
	g := t.grantToRevoke(c, c.Session)
	if g == nil {
		return
	}
	if s := g.Session(); admit.ActsOnItself(t.state, c, s) && !t.require(admit.Quotas(t.state, &s.Tenant, lockcmd.Usage{Bytes: state.GrantSize + int64(len(c.Reason))})) {
		return
	}
	notice := &lockcmd.ReleaseNotice{ByOperator: true, Reason: strings.Clone(c.Reason)}
	if c.RevokeAfter > 0 {
		notice.Deadline, notice.Principal = t.state.Globals.Time+c.RevokeAfter, strings.Clone(c.Principal)
	}
	if g.Notice != nil && lockcmd.EarlierDeadline(notice.Deadline, g.Notice.Deadline) == g.Notice.Deadline {
		notice.Deadline, notice.Principal = g.Notice.Deadline, g.Notice.Principal
	}
	if t.state.IsV0() {
		notice.Principal = ""
	}
	if g.Notice == nil || *g.Notice != *notice {
		t.setNotice(g, notice)
	}
	t.succeed()
	t.result.Grant = t.grantInfo(g)
	t.setResultSession(g.Session())
}

func (t *engine) setNotice(g *state.Grant, notice *lockcmd.ReleaseNotice) {
	t.state.UnindexGrant(g)
	t.state.Store.Touch(g.Header())
	s := g.Session()
	s.Tenant.ChargeBytes(state.NoticeBytes(notice) - state.NoticeBytes(g.Notice))
	g.MutableExtras().Notice = notice
	t.state.IndexGrant(g)
	t.state.SetTimers(g)
	info := t.grantInfo(g)
	t.emit(lockcmd.Event{
		Kind: lockcmd.EventReleaseRequested, Namespace: s.Namespace, Principal: s.Principal, Session: s.ID, Owner: g.Owner.Key,
		Claims: info.Claims, Grant: info, Detail: notice.Reason, SessionMetadata: s.Metadata, Metadata: g.Metadata,
	})
}

// notifyListeners gives a notice to every listener that blocks a waiter, in grant ID order (HF-28.9). The
// keys for which it has no steps left continue from the backlog.
func (t *engine) notifyListeners() {
	x := &t.state.Listeners
	if len(x.Changed) == 0 {
		return
	}
	var keys []state.ListenerKey
	for key := range x.Changed {
		if l := t.state.Locks.At(key.Lock); l.Queued > 0 || len(l.NS.Declarations.Deferred) > 0 {
			keys = append(keys, key)
		}
	}
	x.Changed = map[state.ListenerKey]bool{}
	t.state.Meter.Add(state.HoldSteps * len(keys))
	slices.SortFunc(keys, func(a, b state.ListenerKey) int {
		la, lb := t.state.Locks.At(a.Lock), t.state.Locks.At(b.Lock)
		return cmp.Or(strings.Compare(la.NS.Name, lb.NS.Name), strings.Compare(la.Name, lb.Name), cmp.Compare(a.Mode, b.Mode))
	})
	contended := map[lockcmd.GrantID]*state.Grant{}
	for _, key := range keys {
		l := t.state.Locks.At(key.Lock)
		if t.restartScan(state.ResumeKey{Kind: state.ItemNotify, Namespace: l.NS.Name, Name: l.Name, Mode: key.Mode}) {
			continue
		}
		if next, done := t.findContended(l, key.Mode, 0, contended); !done {
			t.resumeLater(l.NS, &state.BacklogItem{Kind: state.ItemNotify, Name: l.Name, Mode: key.Mode, Grant: next})
		}
	}
	t.notify(contended)
}

// resumeNotices continues notifyListeners for one key. l is nil if the lock no longer exists.
func (t *engine) resumeNotices(l *state.Lock, mode lockcmd.Mode, from lockcmd.GrantID) (next lockcmd.GrantID, done bool) {
	if l == nil {
		return 0, true
	}
	contended := map[lockcmd.GrantID]*state.Grant{}
	next, done = t.findContended(l, mode, from, contended)
	t.notify(contended)
	return next, done
}

func (t *engine) notify(contended map[lockcmd.GrantID]*state.Grant) {
	for _, id := range slices.Sorted(maps.Keys(contended)) {
		t.setNotice(contended[id], contentionNotice)
	}
}

// findContended adds the listeners of one key that block a waiter, starting at a grant ID. If it runs out
// of steps, it returns the ID of the next listener.
func (t *engine) findContended(l *state.Lock, mode lockcmd.Mode, from lockcmd.GrantID, contended map[lockcmd.GrantID]*state.Grant) (next lockcmd.GrantID, done bool) {
	listeners := t.state.Listeners.Grants[state.ListenerKey{Lock: l.Self, Mode: mode}]
	if listeners == nil {
		return 0, true
	}
	if !t.hasBacklogSteps() {
		return from, false
	}
	var waiters []*state.Request
	var competitors []*state.Job
	t.backlogWork(func() { waiters, competitors = conflict.SampleWaiters(l, mode), conflict.DeferredCompetitors(l, mode) })
	if waiters == nil && competitors == nil {
		return 0, true
	}
	done = true
	examined := false // every call makes progress
	listeners.Ascend(from, func(id lockcmd.GrantID, g *state.Grant) bool {
		if examined && !t.hasBacklogSteps() {
			next, done = id, false
			return false
		}
		examined = true
		t.backlogWork(func() {
			t.state.Meter.Add(state.LookupSteps)
			if contended[id] != nil || g.IsEnding() || !conflict.HasWaiterFor(l, mode, g, waiters) && !conflict.DefersAny(g, competitors) {
				return
			}
			contended[id] = g
			t.state.Meter.Add(2 * state.EntitySteps) // pays for the notice in advance, so that it is within the allowance
			for range g.EachHold() {
				t.state.Meter.Add(state.HoldSteps)
			}
		})
		return true
	})
	return next, done
}
