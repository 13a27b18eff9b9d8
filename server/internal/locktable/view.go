package locktable

import (
	"cmp"
	"math"
	"slices"
)

// Views for those who look (HF-9.1, HF-9.2). They change nothing, but the log waits while they are taken.

const (
	// shownMax is how many holders, waiters or tombstones of one lock a view lists.
	shownMax = 1000
	// pageEntriesMax is after how many of these, each counted once for every claim, a page of locks ends early.
	pageEntriesMax = 5_000
)

// Status is the state in numbers.
type Status struct {
	ClusterID        string
	Index            uint64
	Time             Millis
	Epoch            uint32
	SemanticsVersion uint32
	Sessions         int
	Grants           int
	Waiting          int
	Limits           Limits
	MemoryFull       bool
}

// Status gives the state in numbers.
func (t *Table) Status() Status {
	sessions := 0
	for _, n := range t.principals {
		sessions += int(n)
	}
	return Status{
		ClusterID: t.g.clusterID, Index: t.g.index, Time: t.g.time, Epoch: t.g.epoch,
		SemanticsVersion: t.g.version, Sessions: sessions, Grants: t.live, Waiting: t.waits,
		Limits: t.g.limits, MemoryFull: t.g.memoryFull,
	}
}

// MustWait tells whether an acquire that may wait would certainly do so now: another owner holds what
// keeps it out. False may also mean that it is not known.
func (t *Table) MustWait(c *Acquire) bool {
	sp := t.spaces[c.Namespace]
	if s := t.sessions[c.Session]; s != nil {
		sp = s.space
	}
	if sp == nil || c.WaitLimit == 0 || len(c.Parents) > 0 {
		return false
	}
	for _, claim := range c.Claims {
		l := sp.find(claim.Name)
		if l == nil || l.holders() == 0 || l.overlapped {
			continue
		}
		h := t.holds.at(l.firstHold())
		g := t.grantOf(h)
		other := g.session().id != c.Session || g.owner.key != c.Owner
		if other && !compatible[claim.Mode][h.mode] {
			return true
		}
	}
	return false
}

// LockView shows one lock.
type LockView struct {
	Name         string
	Holders      []HolderView // by grant id, the first 1,000
	HoldersTotal int
	Waiters      []WaiterView // in order, the first 1,000
	WaitersTotal int
	Tombstones   []TombstoneView // by the grant that left them, the first 1,000
}

// entries counts what is shown, for pageEntriesMax.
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

// HolderView shows a grant on one name.
type HolderView struct {
	Grant     GrantInfo
	Session   SessionID
	Owner     string
	Mode      Mode
	Implied   bool // no named claim of the grant
	Ending    bool // its end is decided
	Metadata  string
	GrantedAt Millis

	SessionMetadata string
}

// WaiterView shows a waiting request on one name.
type WaiterView struct {
	Arrival   Index
	Session   SessionID
	Owner     string
	Request   uint64
	Mode      Mode
	Claims    []Claim
	Position  int
	Priority  int32
	ArrivedAt Millis
	Until     Millis
	Metadata  string
	Converts  GrantID
}

// TombstoneView shows a tombstone on one name.
type TombstoneView struct {
	Grant GrantID
	Mode  Mode
	Until Millis
}

// Lock shows the lock of a name; an empty one if nothing stands there.
func (t *Table) Lock(namespace, name string) LockView {
	if sp := t.spaces[namespace]; sp != nil {
		if l := sp.find(name); l != nil {
			return l.view()
		}
	}
	return LockView{Name: name}
}

// Locks shows the locks at and below prefix with names after the given one, in byte order of
// their names; more tells whether there are others.
func (t *Table) Locks(namespace, prefix, after string, limit int) (locks []LockView, more bool) {
	sp := t.spaces[namespace]
	if sp == nil {
		return nil, false
	}
	entries := 0
	show := func(l *lock) {
		v := l.view()
		locks, entries = append(locks, v), entries+v.entries()
	}
	below := ""
	if prefix != "" {
		below = prefix + "/"
		if l := sp.find(prefix); l != nil && after < prefix {
			show(l)
		}
	}
	for l := range sp.sorted.from(max(below, after), prefix) {
		switch {
		case !isBelow(l.name, prefix):
			return locks, false
		case l.name <= after:
		case len(locks) == limit || entries >= pageEntriesMax:
			return locks, true
		default:
			show(l)
		}
	}
	return locks, false
}

func (l *lock) view() LockView {
	v := LockView{Name: l.name, HoldersTotal: l.holders(), Waiters: l.waiterViews(), WaitersTotal: l.queued}
	for h := range l.eachHold() {
		if len(v.Holders) == shownMax {
			break
		}
		g := l.space.t.grantOf(h)
		s := g.session()
		v.Holders = append(v.Holders, HolderView{
			Grant: g.info(g.named(nil)), Session: s.id, Owner: g.owner.key, Mode: h.mode, Implied: h.named == None,
			Ending: g.isEnding(), Metadata: g.Metadata, GrantedAt: g.grantedAt,
			SessionMetadata: s.metadata,
		})
	}
	for h := range l.eachTombstone() {
		if len(v.Tombstones) == shownMax {
			break
		}
		for _, c := range h.claims {
			if c.Name == l.name {
				v.Tombstones = append(v.Tombstones, TombstoneView{Grant: h.grant, Mode: c.Mode, Until: h.until})
			}
		}
	}
	return v
}

// waiterViews shows the first waiters. A position counts those ahead on this name that conflict (see place.conflicts), in
// one pass: Apply waits meanwhile.
func (l *lock) waiterViews() (views []WaiterView) {
	shown := min(l.queued, shownMax)
	views = slices.Grow(views, shown)
	var ahead modeCounts
	aheadOf := make(map[*owner]modeCounts, shown)
	for p := l.first; p != nil && len(views) < shown; p = p.next {
		v := p.request.view()
		v.Mode, v.Position = p.mode, 1
		if !p.satisfied {
			own := aheadOf[p.request.owner]
			v.Position += int(ahead.against(p.mode) - own.against(p.mode))
			ahead[p.mode]++
			own[p.mode]++
			aheadOf[p.request.owner] = own
		}
		views = append(views, v)
	}
	return views
}

func (r *request) view() WaiterView {
	return WaiterView{
		Arrival: r.arrival, Session: r.session.id, Owner: r.ownerKey, Request: r.id, Claims: r.named,
		Priority: r.priority, ArrivedAt: r.arrivedAt, Until: r.until, Metadata: r.Metadata, Converts: r.converts,
	}
}

// SessionView shows a session that lives.
type SessionView struct {
	ID        SessionID
	Principal string
	Namespace string
	Metadata  string
	TTL       Millis
	Deadline  Millis
	OpenedAt  Millis
	Implicit  bool
	Grants    int
	Waiting   int
}

// Session shows a session that lives.
func (t *Table) Session(id SessionID) (v SessionView, ok bool) {
	s := t.sessions[id]
	if s == nil || !s.alive() {
		return SessionView{}, false
	}
	return s.view(), true
}

// SessionEnd tells why a session ended, while that is remembered.
func (t *Table) SessionEnd(id SessionID) (why EndReason, detail string, known bool) {
	s := t.sessions[id]
	if s == nil {
		return NotEnded, "", false
	}
	return s.ended, s.detail, true
}

// Sessions shows the sessions of a namespace that live, by id, from the one after the given one.
func (t *Table) Sessions(namespace string, after SessionID, limit int) (sessions []SessionView, more bool) {
	var first []*session
	last := SessionID(math.MaxUint64) // none after it is on the page
	keepFirst := func() {
		slices.SortFunc(first, func(a, b *session) int { return cmp.Compare(a.id, b.id) })
		if len(first) > limit {
			first, last, more = first[:limit], first[limit].id, true
		}
	}
	for id, s := range t.sessions { // without sorting them all
		if id > after && id < last && s.alive() && s.namespace == namespace {
			if first = append(first, s); len(first)/2 > limit {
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
		Deadline: s.deadline, OpenedAt: s.openedAt, Implicit: s.implicit, Grants: int(s.grants.size),
		Waiting: s.waits.size,
	}
}

// DeadlockView shows a resolved deadlock.
type DeadlockView struct {
	At     Index
	Time   Millis
	Cycle  []CycleStep
	Victim Index // arrival; zero if an edge was turned
}

// Deadlocks shows the resolved deadlocks of a namespace, the newest first (HF-8.5).
func (t *Table) Deadlocks(namespace string, limit int) []DeadlockView {
	var shown []DeadlockView
	all := t.reports.all()
	for i := len(all) - 1; i >= 0 && len(shown) < limit; i-- {
		if d := all[i]; d.namespace == namespace {
			shown = append(shown, DeadlockView{At: d.at, Time: d.time, Cycle: d.cycle, Victim: d.victim})
		}
	}
	return shown
}
