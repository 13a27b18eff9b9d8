// Package view answers read-only queries about a lock table (HF-9). Views may run concurrently with each other, but not
// with Apply, so the work and the output of each are bounded.
package view

import (
	"cmp"
	"math"
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
	"github.com/holdfast-dev/holdfast/server/internal/policy"
)

// Views are read-only queries (HF-9.1, HF-9.2). They may run concurrently with each other. Apply is
// blocked while they run, so their output is bounded.

const (
	// MaxViewEntries limits each list in a LockView.
	MaxViewEntries = 1000
	// maxPageEntries ends a page of locks once it contains this many claims and tombstones.
	maxPageEntries = 5_000
)

// LockView describes one lock.
type LockView struct {
	Name         string
	Holders      []HolderView // the first 1,000 by grant ID
	HoldersTotal int
	Semaphore    PermitUsage
	Waiters      []WaiterView // the first 1,000 in queue order
	WaitersTotal int
	Tombstones   []TombstoneView     // the first 1,000 by grant ID
	Freeze       *lockcmd.FreezeView // nil unless an exclusive request would be frozen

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
	Slots   lockcmd.Slots
	Until   lockcmd.Millis
	MinHold bool // Until is the end of a minimum hold, not of a lock delay

	Principal string // of the grant
}

// Lock describes one lock. The view of an unused name has only Name and Freeze set.
func Lock(t locktable.Table, namespace, name string) LockView {
	st := locktable.StateOf(t)
	if l := findLock(st, namespace, name); l != nil {
		return lockView(l)
	}
	return LockView{Name: name, Freeze: freezeOn(st, namespace, name)}
}

// findLock returns the lock with the given name, or nil if the name is not in use.
func findLock(st *state.State, namespace, name string) *state.Lock {
	if ns := st.Namespaces[namespace]; ns != nil {
		return ns.Find(name)
	}
	return nil
}

func holderView(st *state.State, h *state.Hold) HolderView {
	v := grantView(st.GrantOf(h))
	v.Mode, v.Implied = h.Mode, h.Named == lockcmd.None
	return v
}

// waiterViews describes the front of the queue in a single pass. A waiter's position counts only
// the conflicting entries ahead of it on this lock.
func waiterViews(l *state.Lock) (views []WaiterView) {
	count := min(l.Queued, MaxViewEntries)
	views = slices.Grow(views, count)
	var ahead state.ModeCounts
	aheadOf := make(map[*state.Owner]state.ModeCounts, count)
	for qe := l.First; qe != nil && len(views) < count; qe = qe.Next {
		v := waiterView(qe.Request)
		v.Mode, v.Position = qe.Wanted, 1+conflict.PermitWaitersAhead(qe)
		if !qe.Satisfied {
			own := aheadOf[qe.Request.Owner]
			v.Position += int(ahead.Conflicting(qe.Mode) - own.Conflicting(qe.Mode))
			ahead[qe.Mode]++
			own[qe.Mode]++
			aheadOf[qe.Request.Owner] = own
		}
		views = append(views, v)
	}
	return views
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
func Session(t locktable.Table, id lockcmd.SessionID) (v SessionView, ok bool) {
	s := locktable.StateOf(t).Sessions[id]
	if s == nil || !s.Alive() {
		return SessionView{}, false
	}
	return sessionView(s), true
}

// SessionEnd returns why a session ended, or lockcmd.NotEnded if it is alive. known is false if the session
// never existed or is no longer retained.
func SessionEnd(t locktable.Table, id lockcmd.SessionID) (reason lockcmd.EndReason, detail string, known bool) {
	s := locktable.StateOf(t).Sessions[id]
	if s == nil {
		return lockcmd.NotEnded, "", false
	}
	return s.Ended, s.Detail, true
}

// SessionOwner returns the principal and namespace of a live or ended session. known is as in
// SessionEnd.
func SessionOwner(t locktable.Table, id lockcmd.SessionID) (principal, namespace string, known bool) {
	s := locktable.StateOf(t).Sessions[id]
	if s == nil {
		return "", "", false
	}
	return s.Principal, s.Namespace, true
}

// WasCached reports whether a grant of a session is or was marked (HF-32.1). known is false if the answer could
// differ in a later state, which it cannot for an implicit session.
func WasCached(t locktable.Table, session lockcmd.SessionID, grant lockcmd.GrantID) (cached, known bool) {
	st := locktable.StateOf(t)
	s := st.Sessions[session]
	if s == nil {
		return false, false
	}
	if g := st.Grant(grant); g != nil && g.Session() == s {
		return g.WasCached(), true
	}
	return false, s.Implicit
}

// SessionsOf returns up to limit live sessions of a principal in a namespace with IDs greater than after,
// in ID order. The empty principal matches all, as does the namespace policy.Wildcard. more reports
// whether another page follows.
func SessionsOf(t locktable.Table, principal, namespace string, after lockcmd.SessionID, limit int) (sessions []SessionView, more bool) {
	var first []*state.Session
	last := lockcmd.SessionID(math.MaxUint64) // exclusive upper bound on the IDs in this page
	keepFirst := func() {
		slices.SortFunc(first, func(a, b *state.Session) int { return cmp.Compare(a.ID, b.ID) })
		if len(first) > limit {
			first, last, more = first[:limit], first[limit].ID, true
		}
	}
	for id, s := range locktable.StateOf(t).Sessions { // keeps at most about 2*limit candidates
		if id > after && id < last && s.Alive() && (s.Namespace == namespace || namespace == policy.Wildcard) &&
			(principal == "" || s.Principal == principal) {
			first = append(first, s)
			if len(first)/2 > limit {
				keepFirst()
			}
		}
	}
	keepFirst()
	for _, s := range first {
		sessions = append(sessions, sessionView(s))
	}
	return sessions, more
}

// DeadlockView describes a resolved deadlock.
type DeadlockView struct {
	At     lockcmd.Index
	Time   lockcmd.Millis
	Cycle  []lockcmd.CycleStep
	Victim lockcmd.Index // the victim's arrival; zero if the queue was reordered
}

// Deadlocks returns up to limit recent deadlocks of a namespace, newest first (HF-8.5).
func Deadlocks(t locktable.Table, namespace string, limit int) []DeadlockView {
	var views []DeadlockView
	all := locktable.StateOf(t).Reports.All()
	for i := len(all) - 1; i >= 0 && len(views) < limit; i-- {
		if d := all[i]; d.Namespace == namespace {
			views = append(views, DeadlockView{At: d.At, Time: d.Time, Cycle: d.Cycle, Victim: d.Victim})
		}
	}
	return views
}

// freezeOn returns the first freeze that would stop an exclusive claim on a name, or nil.
func freezeOn(st *state.State, namespace, name string) *lockcmd.FreezeView {
	if _, f := st.FirstFreeze(namespace, lockcmd.Claim{Name: name, Mode: lockcmd.X}); f != nil {
		return new(f.FreezeView)
	}
	return nil
}

// Freezes returns the freezes of a namespace, sorted by prefix.
func Freezes(t locktable.Table, namespace string) (views []lockcmd.FreezeView) {
	for _, f := range locktable.StateOf(t).Freezes[namespace] {
		views = append(views, f.FreezeView)
	}
	return views
}

// PermitUsage describes a semaphore. It is zero for a name that is not in use as one (HF-27.8).
type PermitUsage struct {
	Permits uint32
	Taken   uint32 // by holders and tombstones; can exceed Permits after a resize or a recovery
}

func permitUsage(l *state.Lock) PermitUsage {
	if s := l.Semaphore; s != nil {
		return PermitUsage{Permits: s.Permits, Taken: uint32(min(s.Taken, math.MaxInt32))} // Java reads it as an int
	}
	return PermitUsage{}
}

func lockView(l *state.Lock) LockView {
	v := LockView{Name: l.Name, HoldersTotal: l.Holders(), Waiters: waiterViews(l), WaitersTotal: l.Queued, Semaphore: permitUsage(l)}
	v.Freeze = freezeOn(l.NS.State, l.NS.Name, l.Name)
	v.TombstonesTotal, v.SubtreeLocks = int(l.Delayed.Conflicting(lockcmd.X)), int(l.ConflictingHolds(lockcmd.IX)+l.Delayed.Conflicting(lockcmd.IX))
	for h := range l.EachHold() {
		if len(v.Holders) == MaxViewEntries {
			break
		}
		v.Holders = append(v.Holders, holderView(l.NS.State, h))
	}
	for h := range l.EachTombstone() {
		if len(v.Tombstones) == MaxViewEntries {
			break
		}
		for _, c := range h.Claims {
			if c.Name == l.Name {
				v.Tombstones = append(v.Tombstones, TombstoneView{
					Grant: h.Grant, Mode: c.Mode, Take: c.Take, Slots: c.Slots, Until: h.Deadline, MinHold: h.MinHold, Principal: h.Principal,
				})
			}
		}
	}
	return v
}

// grantView describes the grant as the holder of its first claim.
func grantView(g *state.Grant) HolderView {
	s, claims := g.Session(), g.NamedClaims(nil)
	return HolderView{
		Grant: g.Info(claims), Session: s.ID, Owner: g.Owner.Key, Mode: claims[0].Mode,
		Ending: g.IsEnding(), Metadata: g.Metadata, GrantedAt: g.GrantedAt,
		LockDelay: g.BlockedAfter(lockcmd.RevokedByOperator), MinHold: g.MinHoldLeft(),
		Principal: s.Principal, SessionMetadata: s.Metadata,
	}
}

func waiterView(r *state.Request) WaiterView {
	return WaiterView{
		Arrival: r.Arrival, Session: r.Session.ID, Owner: r.OwnerKey, Request: r.ID, Claims: r.Named,
		Frozen: r.Suspension == state.ByFreeze || r.Suspension == state.ByMove, Deferred: r.IsDeferred(),
		Priority: r.Priority, ArrivedAt: r.ArrivedAt, Until: r.Deadline, Metadata: r.Metadata, Converts: r.Converts,
		Principal: r.Session.Principal, SessionMetadata: r.Session.Metadata, Mode: r.Named[0].Mode, Parents: r.Entered,
	}
}

func sessionView(s *state.Session) SessionView {
	return SessionView{
		ID: s.ID, Principal: s.Principal, Namespace: s.Namespace, Metadata: s.Metadata, TTL: s.TTL,
		Deadline: s.Deadline, OpenedAt: s.OpenedAt, Implicit: s.Implicit, Grants: int(s.Grants.Len),
		Waiting: s.Waits.Len,
	}
}

// ReleaseRequests returns a page of a session's live grants that have a release request and an ID greater
// than after, in ID order. The page is empty if there are no more.
func ReleaseRequests(t locktable.Table, id lockcmd.SessionID, after lockcmd.GrantID) (grants []lockcmd.GrantInfo) {
	st := locktable.StateOf(t)
	s := st.Sessions[id]
	if s == nil {
		return nil
	}
	next := s.Grants.First
	if g := st.LiveGrant(s, after); g != nil {
		next = g.Links.Next
	}
	for holds := 0; next != 0 && holds < MaxReleaseRequestHolds; {
		g := st.Store.Grants.At(next)
		next = g.Links.Next
		if g.ID <= after || g.Notice == nil || g.IsEnding() {
			continue
		}
		grants = append(grants, g.Info(g.NamedClaims(nil)))
		for range g.EachHold() {
			holds++
		}
	}
	return grants
}

// MaxReleaseRequestHolds ends a page of release requests. It is small because every Events stream keeps a
// page in memory for as long as its client does not read.
const MaxReleaseRequestHolds = 256
