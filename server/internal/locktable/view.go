package locktable

import (
	"cmp"
	"math"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Views are read-only queries (HF-9.1, HF-9.2). They may run concurrently with each other. Apply is
// blocked while they run, so their output is bounded.

const (
	// maxViewEntries limits each list in a LockView.
	maxViewEntries = 1000
	// maxPageEntries ends a page of locks once it contains this many claims and tombstones.
	maxPageEntries = 5_000
)

// Status summarizes the table.
type Status struct {
	ClusterID        string
	Index            uint64
	Time             lockcmd.Millis
	Epoch            uint32
	SemanticsVersion uint32
	Sessions         int
	Grants           int
	Waiting          int
	Freezes          int
	Limits           lockcmd.Limits
	MemoryFull       bool
	Memory           lockcmd.MemoryUsage
	Capacity         lockcmd.Capacity
	GraceRemaining   lockcmd.Millis
	GraceCause       lockcmd.GraceCause
}

// Status returns the table's counters and settings.
func (t *Table) Status() Status {
	sessions := 0
	for _, a := range t.accounts[lockcmd.PrincipalScope] {
		sessions += int(a.Sessions)
	}
	return Status{
		ClusterID: t.globals.clusterID, Index: t.globals.index, Time: t.globals.time, Epoch: t.globals.epoch,
		SemanticsVersion: t.globals.version, Sessions: sessions, Grants: t.grantCount, Waiting: t.waiterCount,
		Limits: t.globals.limits, MemoryFull: t.globals.memoryFull, GraceRemaining: t.GraceRemaining(),
		Freezes: t.freezeCount, Memory: t.memory, Capacity: t.globals.capacity, GraceCause: t.GraceCause(),
	}
}

// MustWait is a batching hint. It returns true if the acquire has a wait limit and another owner
// currently holds a conflicting lock. It can return false for an acquire that would wait.
func (t *Table) MustWait(c *lockcmd.Acquire) bool {
	ns := t.namespaces[c.Namespace]
	if s := t.sessions[c.Session]; s != nil {
		ns = s.ns
	}
	if ns == nil || c.WaitLimit == 0 || len(c.Parents) > 0 {
		return false
	}
	for _, claim := range c.Claims {
		l := ns.find(claim.Name)
		if l == nil || l.holders() == 0 || l.overlapped {
			continue
		}
		h := t.holds.At(l.firstHold())
		g := t.grantOf(h)
		other := g.session().id != c.Session || g.owner.key != c.Owner
		if other && !claim.Mode.Compatible(h.mode) {
			return true
		}
	}
	return false
}

// LockView describes one lock.
type LockView struct {
	Name         string
	Holders      []HolderView // the first 1,000 by grant ID
	HoldersTotal int
	Semaphore    PermitUsage
	Waiters      []WaiterView // the first 1,000 in queue order
	WaitersTotal int
	Tombstones   []TombstoneView // the first 1,000 by grant ID
	Freeze       *FreezeView     // nil unless an exclusive request would be frozen

	TombstonesTotal int
	SubtreeLocks    int // all holders and tombstones in S, SIX or X
}

// entries measures the view's size as its number of claims and tombstones.
func (v *LockView) entries() int {
	n := len(v.Tombstones)
	for i := range v.Holders {
		n += len(v.Holders[i].Grant.Claims)
	}
	for i := range v.Waiters {
		n += len(v.Waiters[i].Claims)
	}
	return n
}

// HolderView describes a grant's hold on one lock.
type HolderView struct {
	Grant     lockcmd.GrantInfo
	Principal string
	Session   lockcmd.SessionID
	Owner     string
	Mode      lockcmd.Mode
	Implied   bool // held only as an ancestor of a named claim
	Ending    bool // the grant is awaiting removal (HF-2.3a)
	Metadata  string
	GrantedAt lockcmd.Millis
	LockDelay lockcmd.Millis // how long a revocation would block the claims
	MinHold   lockcmd.Millis // time remaining

	SessionMetadata string
}

// WaiterView describes a request in the queue of one lock.
type WaiterView struct {
	Arrival   lockcmd.Index
	Principal string
	Session   lockcmd.SessionID
	Owner     string
	Request   uint64
	Mode      lockcmd.Mode
	Claims    []lockcmd.Claim
	Position  int
	Priority  int32
	ArrivedAt lockcmd.Millis
	Until     lockcmd.Millis
	Metadata  string
	Converts  lockcmd.GrantID
	Frozen    bool
	Deferred  bool              // HF-29.7
	Parents   []lockcmd.GrantID // ascending; shared with the table, so read-only (HF-5.4)

	SessionMetadata string
}

// TombstoneView describes a tombstone on one lock.
type TombstoneView struct {
	Grant   lockcmd.GrantID
	Mode    lockcmd.Mode
	Take    uint32
	Until   lockcmd.Millis
	MinHold bool // Until is the end of a minimum hold, not of a lock delay

	Principal string // of the grant
}

// Lock describes one lock. The view of an unused name has only Name and Freeze set.
func (t *Table) Lock(namespace, name string) LockView {
	if ns := t.namespaces[namespace]; ns != nil {
		if l := ns.find(name); l != nil {
			return l.view()
		}
	}
	return LockView{Name: name, Freeze: t.freezeOn(namespace, name)}
}

func (l *lock) view() LockView {
	v := LockView{Name: l.name, HoldersTotal: l.holders(), Waiters: l.waiterViews(), WaitersTotal: l.queued, Semaphore: l.permitUsage()}
	v.Freeze = l.ns.t.freezeOn(l.ns.name, l.name)
	v.TombstonesTotal, v.SubtreeLocks = int(l.delayed.conflicting(lockcmd.X)), int(l.conflictingHolds(lockcmd.IX)+l.delayed.conflicting(lockcmd.IX))
	for h := range l.eachHold() {
		if len(v.Holders) == maxViewEntries {
			break
		}
		v.Holders = append(v.Holders, l.ns.t.holderView(h))
	}
	for h := range l.eachTombstone() {
		if len(v.Tombstones) == maxViewEntries {
			break
		}
		for _, c := range h.claims {
			if c.Name == l.name {
				v.Tombstones = append(v.Tombstones, TombstoneView{
					Grant: h.grant, Mode: c.Mode, Take: c.Take, Until: h.deadline, MinHold: h.minHold, Principal: h.principal,
				})
			}
		}
	}
	return v
}

func (t *Table) holderView(h *hold) HolderView {
	v := t.grantOf(h).view()
	v.Mode, v.Implied = h.mode, h.named == lockcmd.None
	return v
}

// view describes the grant as the holder of its first claim.
func (g *grant) view() HolderView {
	s, claims := g.session(), g.namedClaims(nil)
	return HolderView{
		Grant: g.info(claims), Session: s.id, Owner: g.owner.key, Mode: claims[0].Mode,
		Ending: g.isEnding(), Metadata: g.Metadata, GrantedAt: g.grantedAt,
		LockDelay: g.blockedAfter(lockcmd.RevokedByOperator), MinHold: g.minHoldLeft(),
		Principal: s.principal, SessionMetadata: s.metadata,
	}
}

// waiterViews describes the front of the queue in a single pass. A waiter's position counts only
// the conflicting entries ahead of it on this lock.
func (l *lock) waiterViews() (views []WaiterView) {
	count := min(l.queued, maxViewEntries)
	views = slices.Grow(views, count)
	var ahead modeCounts
	aheadOf := make(map[*owner]modeCounts, count)
	for qe := l.first; qe != nil && len(views) < count; qe = qe.next {
		v := qe.request.view()
		v.Mode, v.Position = qe.wanted, 1+qe.permitWaitersAhead()
		if !qe.satisfied {
			own := aheadOf[qe.request.owner]
			v.Position += int(ahead.conflicting(qe.mode) - own.conflicting(qe.mode))
			ahead[qe.mode]++
			own[qe.mode]++
			aheadOf[qe.request.owner] = own
		}
		views = append(views, v)
	}
	return views
}

func (r *request) view() WaiterView {
	return WaiterView{
		Arrival: r.arrival, Session: r.session.id, Owner: r.ownerKey, Request: r.id, Claims: r.named,
		Frozen: r.suspension == byFreeze || r.suspension == byMove, Deferred: r.isDeferred(),
		Priority: r.priority, ArrivedAt: r.arrivedAt, Until: r.deadline, Metadata: r.Metadata, Converts: r.converts,
		Principal: r.session.principal, SessionMetadata: r.session.metadata, Mode: r.named[0].Mode, Parents: r.entered,
	}
}

// SessionView describes a live session.
type SessionView struct {
	ID        lockcmd.SessionID
	Principal string
	Namespace string
	Metadata  string
	TTL       lockcmd.Millis
	Deadline  lockcmd.Millis
	OpenedAt  lockcmd.Millis
	Implicit  bool
	Grants    int
	Waiting   int
}

// Session describes a session. ok is false if it is unknown or has ended.
func (t *Table) Session(id lockcmd.SessionID) (v SessionView, ok bool) {
	s := t.sessions[id]
	if s == nil || !s.alive() {
		return SessionView{}, false
	}
	return s.view(), true
}

// SessionEnd returns why a session ended, or lockcmd.NotEnded if it is alive. known is false if the session
// never existed or is no longer retained.
func (t *Table) SessionEnd(id lockcmd.SessionID) (reason lockcmd.EndReason, detail string, known bool) {
	s := t.sessions[id]
	if s == nil {
		return lockcmd.NotEnded, "", false
	}
	return s.ended, s.detail, true
}

// SessionOwner returns the principal and namespace of a live or ended session. known is as in
// SessionEnd.
func (t *Table) SessionOwner(id lockcmd.SessionID) (principal, namespace string, known bool) {
	s := t.sessions[id]
	if s == nil {
		return "", "", false
	}
	return s.principal, s.namespace, true
}

// Sessions returns up to limit live sessions of a namespace with IDs greater than after, in ID
// order. more reports whether another page follows.
func (t *Table) Sessions(namespace string, after lockcmd.SessionID, limit int) (sessions []SessionView, more bool) {
	return t.SessionsOf("", namespace, after, limit)
}

// SessionsOf is like Sessions for the sessions of one principal. The empty principal matches all,
// as does the namespace policy.Wildcard.
func (t *Table) SessionsOf(principal, namespace string, after lockcmd.SessionID, limit int) (sessions []SessionView, more bool) {
	var first []*session
	last := lockcmd.SessionID(math.MaxUint64) // exclusive upper bound on the IDs in this page
	keepFirst := func() {
		slices.SortFunc(first, func(a, b *session) int { return cmp.Compare(a.id, b.id) })
		if len(first) > limit {
			first, last, more = first[:limit], first[limit].id, true
		}
	}
	for id, s := range t.sessions { // keeps at most about 2*limit candidates
		if id > after && id < last && s.alive() && (s.namespace == namespace || namespace == policy.Wildcard) &&
			(principal == "" || s.principal == principal) {
			first = append(first, s)
			if len(first)/2 > limit {
				keepFirst()
			}
		}
	}
	keepFirst()
	for _, s := range first {
		sessions = append(sessions, s.view())
	}
	return sessions, more
}

func (s *session) view() SessionView {
	return SessionView{
		ID: s.id, Principal: s.principal, Namespace: s.namespace, Metadata: s.metadata, TTL: s.ttl,
		Deadline: s.deadline, OpenedAt: s.openedAt, Implicit: s.implicit, Grants: int(s.grants.Len),
		Waiting: s.waits.Len,
	}
}

// DeadlockView describes a resolved deadlock.
type DeadlockView struct {
	At     lockcmd.Index
	Time   lockcmd.Millis
	Cycle  []lockcmd.CycleStep
	Victim lockcmd.Index // the victim's arrival; zero if the queue was reordered
}

// Deadlocks returns up to limit recent deadlocks of a namespace, newest first (HF-8.5).
func (t *Table) Deadlocks(namespace string, limit int) []DeadlockView {
	var views []DeadlockView
	all := t.reports.all()
	for i := len(all) - 1; i >= 0 && len(views) < limit; i-- {
		if d := all[i]; d.namespace == namespace {
			views = append(views, DeadlockView{At: d.at, Time: d.time, Cycle: d.cycle, Victim: d.victim})
		}
	}
	return views
}
