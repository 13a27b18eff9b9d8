package view

import (
	"slices"

	"github.com/holdfast-dev/holdfast/server/internal/locktable"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/conflict"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/internal/state"
	"github.com/holdfast-dev/holdfast/server/internal/locktable/lockcmd"
)

// maxWaitScan limits the claims that a list of waits examines, and the blockers that it counts.
const maxWaitScan = 1 << 15

// WaitView describes a queued request and its direct blockers.
type WaitView struct {
	Waiter        WaiterView
	Blockers      []WaitStep // the first conflict.MaxBlockers
	BlockersTotal int
	GroupSize     int // see SampleWaits
}

// WaitList is some of the requests with a claim that matches (HF-9.7).
type WaitList struct {
	Waits      []WaitView
	Total      int  // of all matching requests
	More       bool // later requests follow on another page
	Incomplete bool // only the front of the wait order was examined
}

// LongestWaits lists up to limit of the oldest matching requests that arrived after a position.
func LongestWaits(t locktable.Table, namespace string, match func(lockcmd.Claim) bool, after lockcmd.Index, limit int) WaitList {
	st := locktable.StateOf(t)
	oldest := smallest[*state.Request]{limit: limit, less: func(a, b *state.Request) bool { return a.Arrival.Before(b.Arrival) }}
	remaining := 0
	list := visitWaits(st, namespace, match, func(r *state.Request) {
		if after.Before(r.Arrival) {
			oldest.add(r)
			remaining++
		}
	})
	list.Waits = waitViews(st, oldest.sorted())
	list.More = len(list.Waits) < remaining
	return list
}

// SampleWaits groups the matching requests by where they wait, and takes the oldest from each group in turn.
// The first of a group has its size.
func SampleWaits(t locktable.Table, namespace string, match func(lockcmd.Claim) bool, limit int) WaitList {
	st := locktable.StateOf(t)
	type member struct {
		*state.Request
		group waitGroup
		rank  int
	}
	var members []member
	list := visitWaits(st, namespace, match, func(r *state.Request) { members = append(members, member{Request: r, group: waitGroupOf(r)}) })
	slices.SortFunc(members, func(a, b member) int { return a.Arrival.Compare(b.Arrival) })
	sizes := map[waitGroup]int{}
	first := smallest[member]{limit: limit, less: func(a, b member) bool {
		return a.rank < b.rank || a.rank == b.rank && a.Arrival.Before(b.Arrival)
	}}
	for _, m := range members {
		m.rank = sizes[m.group]
		sizes[m.group]++
		first.add(m)
	}
	members = first.sorted()
	requests := make([]*state.Request, len(members))
	for i, m := range members {
		requests[i] = m.Request
	}
	list.Waits = waitViews(st, requests)
	for i, m := range members[:len(list.Waits)] {
		if m.rank == 0 {
			list.Waits[i].GroupSize = sizes[m.group]
		}
	}
	return list
}

func visitWaits(st *state.State, namespace string, match func(lockcmd.Claim) bool, visit func(*state.Request)) (list WaitList) {
	ns := st.Namespaces[namespace]
	if ns == nil {
		return list
	}
	r := ns.Order.First
	for work := 0; r != nil && work < maxWaitScan; r = r.Order.Next {
		work += len(r.Named)
		if slices.ContainsFunc(r.Named, match) {
			visit(r)
			list.Total++
		}
	}
	list.Incomplete = r != nil
	return list
}

// waitGroup is where a request is held up. Requests with the same one wait for the same holders there.
type waitGroup struct {
	name string
	mode lockcmd.Mode
}

// waitViews describes as many of the requests as the limits on a view allow, and at least one.
func waitViews(st *state.State, requests []*state.Request) (views []WaitView) {
	entries, work, scanned := 0, 0, 0
	for _, r := range requests {
		if entries >= maxPageEntries || work >= maxWaitScan || scanned > maxExplainScan {
			break
		}
		scanned += conflict.BlockerScanBound(r)
		position, blockers, total := conflict.Blockers(r)
		v := WaitView{Waiter: waiterView(r), BlockersTotal: total}
		v.Waiter.Position = position
		for _, b := range blockers {
			step, _ := explainBlocker(st, b, 1)
			v.Blockers, entries = append(v.Blockers, step), entries+len(step.Claims)
		}
		views, entries, work = append(views, v), entries+len(r.Named), work+position*len(r.Entries)
	}
	return views
}

// SessionDetails describes a live or ended session with its oldest grants and waits (HF-9.8).
type SessionDetails struct {
	Session SessionView
	Ended   lockcmd.EndReason
	Detail  string
	Grants  []HolderView
	Waits   []WaitView
}

func grantViews(s *state.Session, limit int) (views []HolderView) {
	entries := 0
	for g := range s.EachGrant() {
		if len(views) == limit || entries >= maxPageEntries {
			break
		}
		v := grantView(g)
		views, entries = append(views, v), entries+len(v.Grant.Claims)
	}
	return views
}

// maxSearchedRequests is how many of a session's grants, and of its waits, MatchSession examines.
const maxSearchedRequests = 16

// MatchSession reports whether a live session has a match in its description or, failing that, in the metadata
// of a grant or wait, which it then returns (HF-9.1).
func MatchSession(t locktable.Table, id lockcmd.SessionID, match func(text string) bool) (metadata string, ok bool) {
	s := locktable.StateOf(t).Sessions[id]
	if v := sessionView(s); match(v.Metadata) || match(v.Principal) {
		return "", true
	}
	for _, g := range grantViews(s, maxSearchedRequests) {
		if match(g.Metadata) {
			return g.Metadata, true
		}
	}
	for r, n := s.Waits.First, 0; r != nil && n < maxSearchedRequests; r, n = r.SessionLinks.Next, n+1 {
		if r.IsQueued() && match(r.Metadata) {
			return r.Metadata, true
		}
	}
	return "", false
}

// SessionClient returns the principal and metadata of a session, which may have ended.
func SessionClient(t locktable.Table, id lockcmd.SessionID) (principal, metadata string, known bool) {
	s := locktable.StateOf(t).Sessions[id]
	if s == nil {
		return "", "", false
	}
	v := sessionView(s)
	return v.Principal, v.Metadata, true
}

// DescribeSession lists up to limit grants and limit waits. It returns zero for an unknown session.
func DescribeSession(t locktable.Table, id lockcmd.SessionID, limit int) SessionDetails {
	st := locktable.StateOf(t)
	s := st.Sessions[id]
	if s == nil {
		return SessionDetails{}
	}
	var queued []*state.Request
	for r := s.Waits.First; r != nil && s.Alive() && len(queued) < limit; r = r.SessionLinks.Next {
		if r.IsQueued() {
			queued = append(queued, r)
		}
	}
	return SessionDetails{Session: sessionView(s), Ended: s.Ended, Detail: s.Detail, Grants: grantViews(s, limit), Waits: waitViews(st, queued)}
}

// waitGroupOf returns the first lock whose holders or tombstones conflict with r, or else its first claim. It
// reads only counts, because finding the blockers of every request would take quadratic time.
func waitGroupOf(r *state.Request) waitGroup {
	for i := range r.Entries {
		if qe := &r.Entries[i]; !qe.Satisfied && qe.Lock.ConflictingHolds(qe.Mode)+qe.Lock.Delayed.Conflicting(qe.Mode) > 0 {
			return waitGroup{qe.Lock.Name, qe.Mode}
		}
	}
	return waitGroup{r.Named[0].Name, r.Named[0].Mode}
}
